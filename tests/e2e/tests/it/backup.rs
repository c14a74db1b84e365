//! Destroys the cluster of a busy chain twice, and restores the chain each time with the commands of `docs/backup.md`.
//! It replaces the cluster, so only `make e2e-restore` runs it.

use std::fs;
use std::time::{Duration, Instant};

use bizra_e2e::{
    scenario::{Scenario, ScenarioError, from_root, sample, small_network},
    shell::{Shell, commands},
    testbed::NETWORK,
};
use bizra_operator::api::{Network, NodePool};
use bizra_test_support::s3::{BUCKET, S3};
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret};
use kube::{
    Api,
    api::{ListParams, PostParams},
};
use serde_json::{Value, json};

use crate::read_models::own_address;

/// The most that a restore may lose, and the longest that it may take from a working cluster.
const LOSS_MAX: Duration = Duration::from_secs(10);
const RECOVERY_MAX: Duration = Duration::from_mins(5);

/// An administrator's terminal, and the directory with the files that survive the cluster.
struct Terminal {
    shell: Shell,
    directory: tempfile::TempDir,
}

impl Terminal {
    fn open() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut shell = Shell::open(directory.path(), "shell");
        let programs = bizra_test_support::program("");
        shell.run(&format!("export PATH={}:$PATH ROOT=$PWD; cd {}", programs.display(), directory.path().display()));
        shell.run("install -m 600 $ROOT/config/samples/demo-account.key account.key; ln -s $ROOT/charts charts");
        Self { shell, directory }
    }

    /// Prepares a namespace in the current cluster, and selects both.
    async fn enter_cluster(&mut self) -> Result<Scenario, ScenarioError> {
        let scenario = Scenario::start("backup").await?;
        self.shell.run(&format!("cp {} kubeconfig", bizra_e2e::kubeconfig::path()));
        self.shell
            .run("export KUBECONFIG=$PWD/kubeconfig; kubectl config set-context --current --namespace e2e-backup");
        Ok(scenario)
    }

    fn run_all(&mut self, block: &[String]) -> String {
        block.iter().map(|command| self.shell.run(command)).last().unwrap()
    }

    fn write_network(&self, network: &Value) {
        fs::write(self.directory.path().join("network.yaml"), network.to_string()).unwrap();
    }

    /// The receipts that a node serves from this height on, each with its height.
    fn receipts(&mut self, pod: &str, from: u64) -> Vec<(u64, String)> {
        let events = format!("v1/events?from={from}:0&types=TransactionApplied,TransactionFailed&follow=false");
        self.shell
            .run(&format!("kubectl get --raw '/api/v1/namespaces/e2e-backup/pods/{pod}:7300/proxy/{events}' >events"));
        let text = fs::read_to_string(self.directory.path().join("events")).unwrap();
        let height = |event: &str| serde_json::from_str::<Value>(event).unwrap()["height"].as_u64().unwrap();
        text.lines()
            .filter_map(|line| line.strip_prefix("data: "))
            .map(|event| (height(event), event.to_owned()))
            .collect()
    }
}

/// The text between two markers.
fn between<'a>(text: &'a str, start: &str, end: char) -> &'a str {
    text.split_once(start).unwrap().1.split(end).next().unwrap()
}

/// Asserts that the Network alone does not start a new chain.
async fn assert_no_new_chain(scenario: &Scenario, network: &Value) -> Result<(), ScenarioError> {
    scenario.apply(network).await?;
    scenario.wait_condition(NETWORK, "Stalled", "GenesisMissing", 60).await?;
    assert!(scenario.names::<Pod>().await?.is_empty());
    assert!(scenario.api::<ConfigMap>().get_opt("demo-genesis").await?.is_none());
    let seeds =
        Api::<Secret>::all(scenario.client.clone()).list(&ListParams::default().labels("bizra.io/owners")).await?;
    assert!(seeds.items.is_empty());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "replaces the cluster twice; make test-all runs it"]
async fn a_chain_whose_cluster_is_destroyed_twice_is_restored_by_the_commands_of_the_manual()
-> Result<(), ScenarioError> {
    let blocks = commands(&fs::read_to_string(from_root("docs/backup.md")).unwrap());
    let [key, prepare, import, recover, sign, start] = blocks.as_slice() else { panic!("{blocks:#?}") };
    let seconds = std::env::var("BIZRA_LOAD_SECONDS").map_or(300, |seconds| seconds.parse().unwrap());
    let mut terminal = Terminal::open();
    let mut scenario = terminal.enter_cluster().await?;
    let node = terminal.shell.run("kubectl get nodes --output 'jsonpath=<{.items[0].status.addresses[0].address}>'");
    let mut s3 = S3::start_at(own_address(&format!("{}:1", between(&node, "<", '>'))));
    for (name, value) in s3.settings("writer", "writer") {
        terminal.shell.run(&format!("export {name}={value}"));
    }
    terminal.run_all(key);
    terminal.run_all(prepare);

    let (mut network, url) = (small_network("backup-1")?, format!("{BUCKET}/prod"));
    network["spec"]["genesis"] = sample("network-demo")?["spec"]["genesis"].take();
    network["spec"]["genesis"]["parameters"] = json!({"epochBlocks": 256});
    network["spec"]["service"] = json!({"type": "NodePort"});
    network["spec"]["backup"] = json!({"url": url, "secret": {"name": "bucket"}});
    scenario.apply(&network).await?;
    scenario.wait_ready(NETWORK, 120).await?;
    let genesis_hash = scenario.api::<Network>().get(NETWORK).await?.status.unwrap().genesis_hash.unwrap();
    network["spec"]["genesisHash"] = json!(genesis_hash);
    terminal.shell.run(&format!("GENESIS_HASH={genesis_hash} RESTARTS="));

    let (mut kept, mut first) = (Vec::new(), 1);
    for round in 1..=2 {
        let target = scenario.service_url(NETWORK, "grpc").await?;
        let load = format!("bizra-node load --target {target} --rate 1000 --accounts 200 --sponsor-key account.key");
        terminal.shell.run(&format!("{{ {load} --duration 3600 >load.log 2>&1 & }}"));
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        scenario.wait_condition(NETWORK, "BackupCurrent", "BackupWritten", 120).await?;

        // This is the moment of the loss. The bucket gets nothing from the pods that terminate afterward.
        s3.kill();
        let head = scenario.height("demo-v0").await?;
        terminal.shell.run("kill $!");
        let (made, receipts) = (scenario.blocks("demo-v0", first, head).await?, terminal.receipts("demo-v0", first));
        terminal.shell.run("$ROOT/scripts/cluster.sh down && (cd $ROOT && scripts/install.sh)");
        s3.resume();

        let started = Instant::now();
        scenario = terminal.enter_cluster().await?;
        terminal.run_all(prepare);
        network["spec"]["activity"] = json!("Hibernated");
        terminal.write_network(&network);
        assert_no_new_chain(&scenario, &network).await?;
        terminal.shell.run("rm -rf bundle bizra-recover-demo");
        terminal.run_all(import);
        let printed = terminal.run_all(recover);
        let height: u64 = between(&printed, "will resume after height ", '.').parse().unwrap();
        let draft = printed[printed.find("bizra-node recover draft").unwrap()..].lines();
        let draft: Vec<&str> = draft.take_while(|line| !line.is_empty() && !line.starts_with('[')).collect();
        let drafted = terminal.shell.run(&format!("{} --output json", draft.join("\n")));
        terminal.shell.run(&format!("HASH={}", between(&drafted, "\"hash\": \"", '"')));
        terminal.run_all(sign);
        // The page says to use the next number and to append it.
        let restarts: Vec<String> = (1..=round).map(|number| format!("demo-restart-{number}")).collect();
        let numbered = |command: &String| {
            let listed = command.replace(r#"["demo-restart-1"]"#, &json!(restarts).to_string());
            listed.replace("configmap demo-restart-1", &format!("configmap demo-restart-{round}"))
        };
        terminal.run_all(&start.iter().map(numbered).collect::<Vec<_>>());
        let (target, recipient) = (scenario.service_url(NETWORK, "grpc").await?, "07".repeat(32));
        terminal
            .shell
            .run(&format!("bizra-node tx send --node {target} --key account.key --to {recipient} --amount 1 --wait"));
        let recovery = started.elapsed();

        let last = made.iter().find(|block| block.height == height).unwrap();
        assert_eq!(scenario.block_hash("demo-v0", height).await?, last.hash);
        let loss = made.last().unwrap().time.saturating_sub(last.time);
        kept.extend(receipts.into_iter().filter(|(at, _)| *at <= height));
        println!(
            "restore {round}: lost {loss:?} after height {height}; paid after {recovery:?}; {} receipts",
            kept.len()
        );
        assert!(loss <= LOSS_MAX && recovery <= RECOVERY_MAX);
        (network["spec"]["restarts"], first) = (json!(restarts), height + 1);
        terminal.shell.run("RESTARTS=\"$RESTARTS --restart-hash $HASH\"");
    }

    // An archive gets the whole history from the bucket, because no node has it any more.
    scenario.wait_condition(NETWORK, "BackupCurrent", "BackupWritten", 180).await?;
    let spec = json!({
        "networkRef": {"name": NETWORK}, "archive": true, "restore": {"url": url, "secret": {"name": "bucket"}},
        "storage": network["spec"]["storage"], "resources": network["spec"]["resources"],
    });
    let archive = NodePool::new("archive", serde_json::from_value(spec).unwrap());
    scenario.api().create(&PostParams::default(), &archive).await?;
    scenario.wait_node_ready("archive-0", 300).await?;
    let restored = terminal.receipts("archive-0", 1);
    assert!(kept.len() > 10_000 && restored.starts_with(&kept), "{} receipts of {}", restored.len(), kept.len());
    scenario.remove().await
}
