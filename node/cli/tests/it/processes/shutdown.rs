//! A node that stops releases the clients that wait for its chain, so that they can move to another node.

use bizra_proto::v1::ledger_client::LedgerClient;
use bizra_proto::v1::{GetChainRequest, GetTransactionRequest};
use tokio::runtime::Runtime;
use tonic::Code;

use crate::common::devnet::Devnet;

#[test]
fn a_stopping_node_answers_the_clients_that_wait_for_a_receipt() {
    let (mut devnet, runtime) = (Devnet::with_full_nodes(1, 1), Runtime::new().unwrap());
    (0..2).for_each(|node| devnet.run(node));
    // The full node stops first, because it is current only while the validator runs.
    for node in [1, 0] {
        devnet.wait_ready(node);
        let mut ledger = runtime.block_on(LedgerClient::connect(devnet.url(node))).unwrap();
        let mut same_connection = ledger.clone();
        let query = GetTransactionRequest { transaction_id: vec![7; 32], wait_milliseconds: 30_000 };
        let mut waiting = Box::pin(ledger.get_transaction(query));
        runtime.block_on(async {
            // The requests of one connection arrive in order, so the node has the first once it answers the second.
            assert!(futures::poll!(&mut waiting).is_pending());
            same_connection.get_chain(GetChainRequest {}).await.unwrap();
        });
        devnet.stop(node);
        let status = runtime.block_on(waiting).unwrap_err();
        assert_eq!((status.code(), status.message()), (Code::Unavailable, "the node is stopping"));
    }
}
