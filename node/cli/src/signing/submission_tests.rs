//! Commands that send to a node through a proxy that lies.
#![allow(clippy::unwrap_used)]

use std::sync::atomic::{AtomicU32, Ordering};

use bizra_proto::v1;
use bizra_proto::v1::ledger_server::{Ledger, LedgerServer};
use bizra_transaction::{Address, TransactionId};
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status, Streaming};

use super::tests::{node_and_key, run_at};
use super::*;

/// Forwards every request. It reports the first submissions as rejected after they were applied.
struct Liar {
    node: Client,
    rejection: &'static str,
    lies_left: AtomicU32,
}

macro_rules! liar {
    ($($method:ident: $request:ident -> $response:ident,)*) => {
        #[tonic::async_trait]
        impl Ledger for Liar {
            type SubmitStreamStream = tokio_stream::Empty<Result<v1::SubmitEvent, Status>>;

            async fn submit(
                &self,
                request: Request<v1::SubmitRequest>,
            ) -> Result<Response<v1::SubmitResponse>, Status> {
                let request = request.into_inner();
                let id = TransactionId::of(&request.transactions[0]);
                let mut response = self.node.ledger().submit(request).await?;
                let count_down = |left: u32| left.checked_sub(1);
                if self.lies_left.try_update(Ordering::Relaxed, Ordering::Relaxed, count_down).is_ok() {
                    self.node.receipt(id, Duration::from_mins(1)).await.unwrap();
                    response.get_mut().admissions[0].rejection = self.rejection.to_owned();
                }
                Ok(response)
            }

            async fn submit_stream(
                &self,
                _: Request<Streaming<v1::SubmitRequest>>,
            ) -> Result<Response<Self::SubmitStreamStream>, Status> {
                Ok(Response::new(tokio_stream::empty()))
            }

            $(async fn $method(&self, request: Request<v1::$request>) -> Result<Response<v1::$response>, Status> {
                self.node.ledger().$method(request.into_inner()).await
            })*
        }
    };
}

liar! {
    get_transaction: GetTransactionRequest -> GetTransactionResponse,
    get_account: GetAccountRequest -> GetAccountResponse,
    get_block: GetBlockRequest -> GetBlockResponse,
    get_chain: GetChainRequest -> GetChainResponse,
    get_proof: GetProofRequest -> GetProofResponse,
    get_outcomes: GetOutcomesRequest -> GetOutcomesResponse,
    get_genesis: GetGenesisRequest -> GetGenesisResponse,
    get_epoch_links: GetEpochLinksRequest -> GetEpochLinksResponse,
    get_headers: GetHeadersRequest -> GetHeadersResponse,
    get_checkpoint: GetCheckpointRequest -> GetCheckpointResponse,
    get_validator: GetValidatorRequest -> GetValidatorResponse,
    get_validator_set: GetValidatorSetRequest -> GetValidatorSetResponse,
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lying_node_cannot_make_a_command_pay_twice() {
    let folder = tempfile::tempdir().unwrap();
    let (node, key) = node_and_key(folder.path()).await;
    let client = Client::connect(&node.grpc).await.unwrap();
    let others = format!(",{},{}", node.grpc, node.ledger_only);
    let cases =
        [("NonceTaken", "", true), ("NonceTooLow", "", false), ("Expired", "", true), ("NonceTooLow", &*others, true)];
    for (paid, (rejection, others, succeeds)) in (1..).zip(cases) {
        let incoming = TcpIncoming::bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let nodes = format!("{}{others}", incoming.local_addr().unwrap());
        let liar = LedgerServer::new(Liar { node: client.clone(), rejection, lies_left: AtomicU32::new(3) });
        let server = tokio::spawn(tonic::transport::Server::builder().add_service(liar).serve_with_incoming(incoming));
        let result = run_at(
            &nodes,
            &format!("tx send --to {} --amount 1 --key {}", bizra_test_support::RECIPIENT, key.display()),
        )
        .await;
        server.abort();
        assert_eq!(client.account(Address([9; 32])).await.unwrap().balance, paid, "{rejection}");
        assert_eq!(result.is_ok(), succeeds, "{rejection}: {result:?}");
    }
}
