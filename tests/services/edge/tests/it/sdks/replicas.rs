//! Three workers pay 10,000 IDs under faults, through a gateway with the default limits. Each ID goes to two workers.
//!
//! A batch can finish before a test reacts. Most faults therefore begin while the chain is halted with payments in
//! flight, and last until their effect is observed. The remaining kills and pauses hit workers at arbitrary points.

use std::time::Instant;

use bizra_test_gateway::Sdk::{self, Python, Rust, TypeScript};
use bizra_test_services::kill;
use bizra_test_support::{suspend, wait};

use super::oracle::{Verdict, amount};
use super::service::{GROUP, Service, WORKERS};
use super::{admitted, busiest_node};

const IDS: u64 = 10_000;
/// The first ID of the last fault, in which the funds run out.
const LOW_FUNDS_ID: u64 = IDS - 3 * GROUP;

type Fault = fn(&mut Service) -> Verdict;

const FAULTS: [(&str, Fault); 10] = [
    ("simultaneous inserts", race),
    ("a killed worker", |service| kill_workers(service, &[0])),
    ("a paused worker", |service| pause_in_flight(service, 1)),
    ("a database restart", restart_database),
    ("a replaced node", replace_node),
    ("an expired token", expire_token),
    ("simultaneous inserts", race),
    ("a paused worker", |service| pause_in_flight(service, 2)),
    ("all workers killed", |service| kill_workers(service, &[0, 1, 2])),
    ("a replaced node", replace_node),
];

/// Runs the scenario. `change_schema` runs after the workers have created the tables.
fn run(sdks: [Sdk; WORKERS], change_schema: &str) -> Verdict {
    let started = Instant::now();
    let report = |step: &str| println!("{:3} s: {step}", started.elapsed().as_secs());
    let cost = |id| amount(id) + bizra_proto::policy::DEFAULT_MINIMUM_FEE;
    let mut service = Service::start(sdks, (0..LOW_FUNDS_ID + GROUP + GROUP / 2).map(cost).sum());
    service.request();
    service.settle()?;
    service.execute(change_schema);
    for (name, fault) in FAULTS {
        report(name);
        fault(&mut service)?;
        service.settle()?;
    }
    report("kills and pauses on a running chain");
    interrupt_workers(&mut service)?;
    report("no funds");
    exhaust_funds(&mut service)?;
    assert_eq!(service.next_id, IDS);
    report("all IDs again");
    let applied = service.repeat_all(LOW_FUNDS_ID..IDS - GROUP)?;
    println!(
        "found {sdks:?}: {applied} of {IDS} IDs applied once and the others refused, in {:.0?}",
        started.elapsed()
    );

    // The SDKs' workers are not exclusive.
    if sdks == [Sdk::Service; WORKERS] {
        report("a restored store");
        println!("found after the restore: {} IDs refused, and none paid", service.repeat_all_after_restore()?);
    }
    service.finish();
    Ok(())
}

/// Halts the chain, and requests two groups: a full node has admitted payments of the first, and the second is just
/// entering the wallets. Returns that node.
fn halt_in_flight(service: &mut Service) -> Verdict<u16> {
    service.edge.stack.halt_chain();
    let before = admitted(&service.edge.stack);
    service.request();
    service.until("open payments at a node", |service| {
        busiest_node(&service.edge.stack, before).is_some() && service.count("bizra_payments WHERE open = 1") > 0
    })?;
    assert!(service.unanswered.iter().all(|ids| !ids.is_empty()), "a worker finished while the chain was halted");
    service.request();
    Ok(busiest_node(&service.edge.stack, before).unwrap())
}

/// Resumes the chain, and waits until it applies a payment that was in flight.
fn resume_chain(service: &mut Service) -> Verdict {
    let applied = service.oracle.transfers.len();
    service.edge.stack.resume_chain();
    service.until("a payment to be applied", |service| service.oracle.transfers.len() > applied)
}

/// Delays writes until all workers have read the same next nonce, have signed, and want to insert.
fn race(service: &mut Service) -> Verdict {
    service.execute("BEGIN; LOCK TABLE bizra_payments IN SHARE MODE");
    service.request();
    service.until("three blocked writes", |service| {
        service.count("pg_locks WHERE relation = 'bizra_payments'::regclass AND NOT granted") >= 3
    })?;
    service.execute("COMMIT");
    Ok(())
}

fn kill_workers(service: &mut Service, workers: &[usize]) -> Verdict {
    halt_in_flight(service)?;
    for index in workers {
        assert!(service.replace_worker(*index)? > 0, "the killed worker was idle");
    }
    resume_chain(service)
}

fn pause_in_flight(service: &mut Service, index: usize) -> Verdict {
    halt_in_flight(service)?;
    suspend(service.workers[index].pid()).unwrap();
    resume_chain(service)?;
    outlast_pause(service, index)
}

/// Continues a suspended worker after the others have answered all IDs, including a new group.
fn outlast_pause(service: &mut Service, paused: usize) -> Verdict {
    service.request();
    service.until("the other workers to finish during a pause", |service| {
        (0..WORKERS).all(|index| index == paused || service.unanswered[index].is_empty())
    })?;
    assert!(!service.unanswered[paused].is_empty(), "the paused worker has answered");
    kill("-CONT", &service.workers[paused].pid().to_string());
    Ok(())
}

/// The chain applies payments while no wallet can store their outcomes.
fn restart_database(service: &mut Service) -> Verdict {
    halt_in_flight(service)?;
    // This copy has finished and open payments, and lacks all later ones.
    service.dump_store();
    let pid_file = service.postgres.folder().join("data/postmaster.pid");
    // This is the immediate shutdown mode, which writes no checkpoint.
    kill("-QUIT", std::fs::read_to_string(&pid_file).unwrap().lines().next().unwrap());
    wait("PostgreSQL to exit", || (!pid_file.exists()).then_some(()));
    let answered = service.oracle.answers.len();
    resume_chain(service)?;
    assert_eq!(service.oracle.answers.len(), answered, "a worker answered without the store");
    service.resume_database();
    let log = std::fs::read_to_string(service.postgres.folder().join("server.log")).unwrap();
    assert!(log.contains("automatic recovery in progress"), "{log}");
    Ok(())
}

/// Kills the node that has the payments. They must finish without it.
fn replace_node(service: &mut Service) -> Verdict {
    let node = halt_in_flight(service)?;
    service.edge.stack.kill_full_node(node);
    resume_chain(service)?;
    service.settle()?;
    assert_eq!(service.edge.stack.full_node_count(node, "bizra_finalized_height"), None, "the killed node responds");
    service.edge.stack.replace_full_node(node);
    Ok(())
}

/// The chain applies payments while the gateway rejects the wallets.
fn expire_token(service: &mut Service) -> Verdict {
    halt_in_flight(service)?;
    // The gateway allows for 30 seconds of clock skew.
    service.issue_token(-60);
    service.until("the gateway to reject the token", |service| {
        let log = service.edge.stack.log(0);
        log.iter().filter(|request| request["why"].to_string().contains("Jwt_is_expired")).count() >= 3 * WORKERS
    })?;
    resume_chain(service)?;
    service.issue_token(3_600);
    Ok(())
}

/// Kills and pauses each worker in turn, as soon as a group begins to reach the store.
fn interrupt_workers(service: &mut Service) -> Verdict {
    let (mut turn, mut redelivered) = (0, 0);
    while service.next_id < LOW_FUNDS_ID {
        let (index, stored) = (turn % WORKERS, service.count("bizra_payments"));
        service.request();
        service.until("an insert", |service| service.count("bizra_payments") > stored)?;
        if turn % 2 == 1 && service.next_id < LOW_FUNDS_ID {
            suspend(service.workers[index].pid()).unwrap();
            outlast_pause(service, index)?;
        } else {
            redelivered += service.replace_worker(index)?;
        }
        service.settle()?;
        turn += 1;
    }
    assert!(redelivered > 0, "all killed workers were idle");
    Ok(())
}

/// The balance covers one and a half of the two groups in flight. The third group follows a deposit.
fn exhaust_funds(service: &mut Service) -> Verdict {
    const DEPOSIT: u64 = 1_000_000_000;
    let answered = service.oracle.answers.len();
    halt_in_flight(service)?;
    // Only a refusal is possible on a halted chain.
    service.until("a refusal", |service| service.oracle.answers.len() > answered)?;
    service.deposit(DEPOSIT);
    resume_chain(service)?;
    service.wait_for_balance(DEPOSIT / 2);
    service.settle()?;
    service.request();
    service.settle()?;
    assert!(service.oracle.transfers.len() < service.oracle.answers.len(), "no payment was refused");
    Ok(())
}

#[test]
#[ignore = "makes 10,000 payments; make test-all runs it"]
fn rust_workers_pay_exactly_once() -> Verdict {
    run([Rust; WORKERS], "")
}

#[test]
#[ignore = "makes 10,000 payments; make test-all runs it"]
fn python_workers_pay_exactly_once() -> Verdict {
    run([Python; WORKERS], "")
}

#[test]
#[ignore = "makes 10,000 payments; make test-all runs it"]
fn typescript_workers_pay_exactly_once() -> Verdict {
    run([TypeScript; WORKERS], "")
}

#[test]
#[ignore = "makes 10,000 payments; make test-all runs it"]
fn mixed_workers_pay_exactly_once() -> Verdict {
    run([Rust, Python, TypeScript], "")
}

#[test]
#[ignore = "makes 10,000 payments; make test-all runs it"]
fn replicas_of_the_payment_service_pay_exactly_once_and_not_again_after_a_restore() -> Verdict {
    run([Sdk::Service; WORKERS], "")
}

#[test]
#[ignore = "makes up to 10,000 payments; make test-all runs it"]
fn rust_workers_violate_safety_without_the_unique_constraints() {
    let change = "ALTER TABLE bizra_payments DROP CONSTRAINT bizra_payments_id, DROP CONSTRAINT bizra_payments_nonce;
        CREATE INDEX ON bizra_payments (id, account);
        CREATE INDEX ON bizra_payments (sender, nonce)";
    println!("found without unique constraints: {}", run([Rust; WORKERS], change).unwrap_err());
}
