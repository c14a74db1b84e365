//! The admin port of a simulated node, which serves the requests that the operator sends.

use bizra_proto::v1::{self, NodeStatus, admin_server::Admin, ledger_server::Ledger};
use bizra_transaction::{Address, TransactionId};
use tonic::{Request, Response, Status, Streaming};

use super::{Process, Shared, Simulation, Volume, chain::Chain};
use crate::identity::prove_key;

type Reply<T> = Result<Response<T>, Status>;

/// Maximum number of links in a response.
const LINKS_MAX: usize = 64;

#[derive(Clone)]
pub(super) struct AdminPort {
    pub simulation: Shared,
    pub pod_uid: String,
    /// The status with which the node started.
    pub identity: NodeStatus,
}

impl AdminPort {
    /// Returns the node's process and volume.
    fn node<'a>(&self, simulation: &'a Simulation) -> Result<(&'a Process, &'a Volume), Status> {
        let stopped = || Status::unavailable("the process has stopped");
        let process = simulation.processes.get(&self.pod_uid).filter(|one| !one.is_out_of_memory());
        let process = process.ok_or_else(stopped)?;
        let volume = simulation.volumes.get(&process.volume).ok_or_else(stopped)?;
        Ok((process, volume))
    }

    /// Responds to a request of the Ledger service, which only nodes with a chain serve.
    fn reply<T>(&self, read: impl FnOnce(&mut Chain) -> Option<T>) -> Reply<T> {
        let mut simulation = self.simulation.lock();
        self.node(&simulation)?;
        read(simulation.chain.as_mut().unwrap()).map(Response::new).ok_or_else(|| Status::not_found("not found"))
    }
}

fn address(bytes: &[u8]) -> Address {
    Address(bytes.try_into().unwrap())
}

fn unused<T>() -> Reply<T> {
    Err(Status::unimplemented("simulated nodes serve only the operator's requests"))
}

#[tonic::async_trait]
impl Admin for AdminPort {
    async fn get_status(&self, _: Request<v1::GetStatusRequest>) -> Reply<v1::GetStatusResponse> {
        let simulation = self.simulation.lock();
        let (process, volume) = self.node(&simulation)?;
        if simulation.faults.silent.contains(&process.name) {
            return Err(Status::unavailable("the test silenced this node"));
        }
        let status = simulation.status_of(process, volume, self.identity.clone());
        Ok(Response::new(v1::GetStatusResponse { status: Some(status) }))
    }

    async fn prove_key(&self, request: Request<v1::ProveKeyRequest>) -> Reply<v1::ProveKeyResponse> {
        let simulation = self.simulation.lock();
        let (process, volume) = self.node(&simulation)?;
        if process.is_fenced() {
            return Err(Status::failed_precondition("the node signs nothing"));
        }
        if !process.is_synced {
            return Err(Status::not_found("the node has no recent block"));
        }
        Ok(Response::new(prove_key(&volume.keys.key, request.get_ref(), volume.height)))
    }
}

#[tonic::async_trait]
impl Ledger for AdminPort {
    type SubmitStreamStream = futures::stream::Empty<Result<v1::SubmitEvent, Status>>;

    async fn submit(&self, request: Request<v1::SubmitRequest>) -> Reply<v1::SubmitResponse> {
        let rejection = self.simulation.lock().faults.rejection;
        self.reply(|chain| {
            if let Some(rejection) = rejection {
                let admission = v1::Admission { rejection: rejection.to_owned(), ..Default::default() };
                return Some(v1::SubmitResponse { admissions: vec![admission] });
            }
            let transactions = request.get_ref().transactions.iter();
            chain.submitted.extend(transactions.map(|bytes| (TransactionId::of(bytes), bytes.to_vec())));
            Some(v1::SubmitResponse::default())
        })
    }

    async fn get_transaction(&self, request: Request<v1::GetTransactionRequest>) -> Reply<v1::GetTransactionResponse> {
        let id = TransactionId(request.into_inner().transaction_id.try_into().unwrap());
        self.reply(|chain| {
            Some(v1::GetTransactionResponse {
                receipt: Some((*chain.ledger.receipts().get(&id)?).into()),
                ..Default::default()
            })
        })
    }

    async fn get_account(&self, request: Request<v1::GetAccountRequest>) -> Reply<v1::GetAccountResponse> {
        self.reply(|chain| chain.account(address(&request.get_ref().address), request.get_ref().height))
    }

    async fn get_chain(&self, _: Request<v1::GetChainRequest>) -> Reply<v1::GetChainResponse> {
        self.reply(|chain| {
            let (genesis_hash, policy) =
                (self.identity.genesis_hash.clone(), Some(chain.ledger.registry().policy().into()));
            Some(v1::GetChainResponse { genesis_hash, policy, ..Default::default() })
        })
    }

    async fn get_epoch_links(&self, request: Request<v1::GetEpochLinksRequest>) -> Reply<v1::GetEpochLinksResponse> {
        self.reply(|chain| {
            let links = chain.links.iter().skip(request.get_ref().from as usize).take(LINKS_MAX);
            Some(v1::GetEpochLinksResponse { links: links.cloned().collect(), next: None })
        })
    }

    async fn get_validator(&self, request: Request<v1::GetValidatorRequest>) -> Reply<v1::GetValidatorResponse> {
        self.reply(|chain| chain.validator(address(&request.get_ref().owner), request.get_ref().height))
    }

    async fn get_validator_set(
        &self,
        request: Request<v1::GetValidatorSetRequest>,
    ) -> Reply<v1::GetValidatorSetResponse> {
        self.reply(|chain| chain.ledger.validator_set(request.get_ref().epoch.unwrap_or(chain.epoch())))
    }

    async fn submit_stream(&self, _: Request<Streaming<v1::SubmitRequest>>) -> Reply<Self::SubmitStreamStream> {
        unused()
    }

    async fn get_block(&self, _: Request<v1::GetBlockRequest>) -> Reply<v1::GetBlockResponse> {
        unused()
    }

    async fn get_outcomes(&self, _: Request<v1::GetOutcomesRequest>) -> Reply<v1::GetOutcomesResponse> {
        unused()
    }

    async fn get_genesis(&self, _: Request<v1::GetGenesisRequest>) -> Reply<v1::GetGenesisResponse> {
        unused()
    }

    async fn get_proof(&self, _: Request<v1::GetProofRequest>) -> Reply<v1::GetProofResponse> {
        unused()
    }

    async fn get_headers(&self, _: Request<v1::GetHeadersRequest>) -> Reply<v1::GetHeadersResponse> {
        unused()
    }

    async fn get_checkpoint(&self, _: Request<v1::GetCheckpointRequest>) -> Reply<v1::GetCheckpointResponse> {
        unused()
    }
}
