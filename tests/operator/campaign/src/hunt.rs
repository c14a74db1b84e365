//! Injects bugs into the operator one at a time, and runs the plans that should detect each.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use bizra_operator::planted::{Bug, plant_in_process};
use futures::future::join_all;

use crate::{
    bed::Outcome,
    campaign::{execute, plans_of, references, workloads},
    plan::Plan,
};

/// A plan fails after this long without progress. A bug shows up as a final state that is never reached.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the name prefixes of the plans that should detect a bug.
fn plans_for(bug: Bug) -> &'static [&'static str] {
    match bug {
        Bug::DeletionUnbound => &["pool-scale-down/calm"],
        Bug::EvictionUnbound | Bug::PermitIgnored => &["network-upgrade/calm"],
        Bug::StatusUnbound | Bug::BudgetUnowned | Bug::PodFirst => &["network-creation/calm"],
        Bug::VolumeOwned => &["node-deletion/calm"],
        Bug::FinalizerKept => &["network-deletion-of-data/seen/delete:configmaps"],
        Bug::StatusFirst => &["pool-scale-up/seen/update:nodepools"],
        Bug::NoRetry => &["node-growth/refused", "network-services/refused", "pool-scale-up/refused"],
        Bug::LostReport => &["node-creation/refused/update:bizranodes/extra"],
        Bug::CertificatesOnce => &["network-creation/seen/create:configmaps"],
        Bug::AuthorityKept => &["network-rotation/refused/delete:secrets"],
        Bug::GoneKept => &["network-pod-loss/missed/DELETED"],
        Bug::OwnWritesUnread => &["node-creation/held/create:pods", "network-creation/held/create:pods"],
        Bug::FenceOverwritten => &["node-fence/calm"],
        Bug::VolumeShrinks => &["network-fill/calm"],
        Bug::ServiceOnce => &["network-services/calm"],
        Bug::HibernationTold => &["network-hibernation/refused/delete:pods"],
        Bug::LossUnnoticed => &["network-pod-loss/calm"],
        // The lifecycle test or the model check detects these.
        Bug::GoodTemplateForgotten
        | Bug::ServiceOpenUntilGateway
        | Bug::FullHostBlocksReplacement
        | Bug::PoolReusesLostVolume
        | Bug::DeletedValidatorLeaves
        | Bug::NoDeadline
        | Bug::OutageIgnored
        | Bug::SlowStartUpdated
        | Bug::PowerlessCounted
        | Bug::VolumesUnread
        | Bug::RetiredEarly
        | Bug::OrphansRefused => &[],
    }
}

/// The plan that detected a bug, and the problem that it reported.
struct Finding {
    plan: Plan,
    how: String,
}

fn is_for(plan: &Plan, bug: Bug) -> bool {
    plans_for(bug).iter().any(|begin| plan.name().starts_with(begin))
}

/// Injects the named bugs, or all bugs if `names` is empty, and runs `jobs` plans concurrently. Returns `true` if every
/// bug was detected and the detecting plans pass without the bug.
pub async fn hunt(names: &[String], jobs: usize) -> bool {
    let bugs: Vec<Bug> = Bug::ALL
        .iter()
        .copied()
        .filter(|bug| !plans_for(*bug).is_empty())
        .filter(|bug| names.is_empty() || names.iter().any(|name| name == bug.name()))
        .collect();
    if bugs.is_empty() {
        return true;
    }
    let begins = bugs.iter().flat_map(|bug| plans_for(*bug));
    let needed: Vec<String> = begins.filter_map(|begin| begin.split('/').next()).map(str::to_owned).collect();
    let workloads = workloads(&needed);
    let (references, failures) = references(workloads, jobs, std::collections::HashMap::new()).await;
    assert!(failures.is_empty(), "without a bug: {failures:?}");
    let plans = plans_of(workloads, &references);
    let execute_all = async |some: &[Plan]| {
        let attempts = some.iter().map(|plan| {
            let workload = workloads.iter().find(|workload| workload.name == plan.workload).unwrap();
            execute(plan.clone(), workload, references[plan.workload].clone(), TIMEOUT)
        });
        let failed = join_all(attempts).await.into_iter().filter_map(|(plan, outcome)| match outcome {
            Outcome::Failed(found, _) => Some(Finding { plan, how: found.into_iter().next().unwrap_or_default() }),
            _ => None,
        });
        failed.collect::<Vec<_>>()
    };

    println!("{:<20} {:>6} {:>8}  found by", "planted bug", "plans", "seconds");
    let (mut found, mut suspects) = (0, BTreeSet::new());
    for bug in &bugs {
        let started = Instant::now();
        let mine: Vec<Plan> = plans.iter().filter(|plan| is_for(plan, *bug)).cloned().collect();
        let mut tried = 0;
        let mut finding = None;
        plant_in_process(Some(*bug));
        for some in mine.chunks(jobs) {
            tried += some.len();
            finding = execute_all(some).await.into_iter().next();
            if finding.is_some() {
                break;
            }
        }
        plant_in_process(None);
        let by = match &finding {
            Some(Finding { plan, how }) => format!("{}: {}", plan.name(), how.chars().take(110).collect::<String>()),
            None => "NOT FOUND".to_owned(),
        };
        println!("{:<20} {tried:>6} {:>8.1}  {by}", bug.name(), started.elapsed().as_secs_f64());
        found += usize::from(finding.is_some());
        suspects.extend(finding.map(|finding| finding.plan.name()));
    }
    let control: Vec<Plan> = plans.into_iter().filter(|plan| suspects.contains(&plan.name())).collect();
    let mut alarms = Vec::new();
    for some in control.chunks(jobs) {
        alarms.extend(execute_all(some).await);
    }
    for Finding { plan, how } in &alarms {
        println!("FALSE ALARM {}: {how}", plan.name());
    }
    println!(
        "found {found} of {} planted bugs; without them {} of {} plans fail",
        bugs.len(),
        alarms.len(),
        control.len()
    );
    found == bugs.len() && alarms.is_empty()
}
