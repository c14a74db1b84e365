#![allow(clippy::unwrap_used)]

use std::future::pending;
use std::time::Duration;

use bizra_node::api::testing::OneNode;
use bizra_proto::ceremony::GenesisAccount;
use ed25519_zebra::SigningKey;
use futures::FutureExt as _;
use prometheus::proto::{Metric, MetricFamily};
use tokio::runtime::Builder;

use crate::CommandLine;
use crate::signing::owner_key;

/// More than the node reads at once for one client.
const RECIPIENTS: u8 = 32;
/// Longer than the node lets a read wait behind the same client's others.
const SLOW_READ: Duration = Duration::from_millis(700);

fn has_refused(node: &OneNode) -> bool {
    let families = node.registry.gather();
    let mut labels = families.iter().flat_map(MetricFamily::get_metric).flat_map(Metric::get_label);
    labels.any(|label| label.value() == "ResourceExhausted")
}

/// The node reads its database on blocking threads. If the runtime has only one, a task that sleeps there delays all.
async fn delay_reads_until_one_is_refused(node: &OneNode) {
    while !has_refused(node) {
        tokio::task::spawn_blocking(|| std::thread::sleep(SLOW_READ)).await.unwrap();
    }
}

#[test]
fn the_recipients_are_checked_although_a_busy_node_refuses_some_queries() {
    let folder = tempfile::tempdir().unwrap();
    let key = folder.path().join("owner.key");
    let address = owner_key::address(&owner_key::create(&key).unwrap()).to_string();

    // An address without a checksum is looked up.
    let recipient = |number: u8| owner_key::address(&SigningKey::from([number; 32])).to_string();
    let recipients: Vec<_> = (1..=RECIPIENTS).map(recipient).collect();
    let rows =
        recipients.iter().map(|recipient| format!("row-{recipient},{recipient},1")).collect::<Vec<_>>().join("\n");
    let sheet = folder.path().join("may.csv");
    std::fs::write(&sheet, format!("id,recipient,amount\n{rows}")).unwrap();

    let runtime = Builder::new_multi_thread().max_blocking_threads(1).enable_all().build().unwrap();
    runtime.block_on(async {
        let fund = |address| GenesisAccount { address, balance: "100".to_owned() };
        let node = OneNode::start(recipients.into_iter().chain([address]).map(fund).collect()).await;
        let options =
            format!("--asset 0 --batch may --unit base-units --dry-run --key {} --node {}", key.display(), node.grpc);
        let line = format!("bizra payout {} {options}", sheet.display());
        let command = CommandLine::read(line.split(' ').map(Into::into)).unwrap().command;

        tokio::select! {
            outcome = command.run() => outcome.unwrap(),
            () = delay_reads_until_one_is_refused(&node).then(|()| pending()) => {}
        }
        assert!(has_refused(&node), "the node was never too busy");
    });
}
