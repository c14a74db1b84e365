//! Tests the light client against a real network: several epochs with changing validators, a transaction proven from
//! the genesis alone, and Byzantine nodes that forge responses.

use std::time::Duration;

use bizra_chain::light::{Headers, Link};
use bizra_node::identity::SignerDirectory;
use bizra_node::light::{Fault, LightClient, LightClientError, Source, Trust, shortest_unbonding};
use bizra_proto::v1;
use bizra_proto::v1::ledger_client::LedgerClient;
use bizra_proto::v1::ledger_server::{Ledger, LedgerServer};
use bizra_transaction::TransactionId;
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::{Channel, Server};
use tonic::{Request, Response, Status, Streaming};

use crate::common::devnet::Devnet;
use crate::common::process::{self, Process};
use crate::common::waiting::wait;

fn light(devnet: &Devnet, more: &[&str]) -> Result<serde_json::Value, String> {
    let genesis = devnet.path("genesis.json");
    let output = process::run(&[&["light", "--genesis", &genesis, "--output", "json"], more].concat())?;
    Ok(serde_json::from_str(&output).unwrap())
}

/// Queues a new key for v3's validator. The node keeps running without a vote.
fn rotate(devnet: &Devnet) -> String {
    let owner = devnet.genesis().genesis.validators[3].owner.clone().unwrap();
    SignerDirectory::open_or_create(devnet.path("spare").as_ref(), "spare").unwrap();
    let (spare, node) = (devnet.path("spare"), devnet.url(0));
    let proof = ["prove-key", "--data-dir", &spare, "--volume-id", "spare", "--owner", &owner, "--node", &node];
    let proof = process::run(&[&["validator"], &proof[..]].concat()).unwrap();
    let (file, key) = (devnet.path("proof.json"), devnet.path("v3/owner.key"));
    std::fs::write(&file, proof).unwrap();
    let sent = process::json(&["validator", "rotate-key", "--proof", &file, "--key", &key, "--wait", "--node", &node]);
    assert_eq!(sent["status"], "Applied", "{sent}");
    sent["id"].as_str().unwrap().to_owned()
}

/// Checks that the REST API serves epoch links and headers in their canonical encoding.
fn rest_serves_the_same_bytes(devnet: &Devnet) {
    let get = |path: &str| -> (u16, serde_json::Value) {
        let (status, body) = devnet.get(0, path).unwrap();
        (status, serde_json::from_str(&body).unwrap())
    };
    let (status, link) = get("/v1/epochs/1");
    assert_eq!(status, 200, "{link}");
    let decoded = Link::decode(hex::decode(link["link"].as_str().unwrap()).unwrap().into()).unwrap();
    assert_eq!(
        (decoded.block.epoch.0, decoded.block.digest().to_string()),
        (1, link["hash"].as_str().unwrap().to_owned())
    );
    let (_, page) = get("/v1/epochs?from=1&limit=2");
    assert_eq!(page["epochs"][0], link);
    assert_eq!(page["epochs"].as_array().unwrap().len(), 2);
    let (status, problem) = get("/v1/epochs/1000000");
    assert_eq!((status, &problem["title"]), (404, &"NotFound".into()));
    assert_eq!(get("/v1/epochs?limit=33").0, 400);
    for path in ["/v1/headers/latest", "/v1/headers/40", "/v1/checkpoints/32/headers"] {
        let (status, headers) = get(path);
        assert_eq!(status, 200, "{path}: {headers}");
        let decoded = Headers::decode(hex::decode(headers["headers"].as_str().unwrap()).unwrap().into()).unwrap();
        assert_eq!(decoded.blocks[0].digest().to_string(), headers["hash"].as_str().unwrap());
    }
}

fn now() -> u64 {
    std::time::UNIX_EPOCH.elapsed().unwrap().as_millis().try_into().unwrap()
}

/// How a Byzantine proxy alters the responses of the real node behind it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Forgery {
    /// Replaces a validator in the first link.
    Validators,
    /// Replaces a validator and updates the epoch boundary to match.
    Boundary,
    /// Truncates a certificate to less than a quorum.
    FewSigners,
    /// Serves a notarization in place of a finalization, as honest nodes do if a restart continues from that block.
    Notarized,
    /// Omits the first link.
    SkippedEpoch,
    /// Changes the state root in the latest header.
    State,
    /// Reports an applied transaction as failed.
    Outcome,
    /// Changes the receipts root in the header that contains the checkpoint, so that no proof matches it.
    Receipts,
    /// Returns bytes that cannot be decoded.
    Garbage,
}

struct ByzantineProxy {
    lie: Forgery,
    real: LedgerClient<Channel>,
}

impl ByzantineProxy {
    /// Starts the proxy on a free port and returns its URL. It stops with the runtime.
    async fn start(devnet: &Devnet, lie: Forgery) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let real = LedgerClient::connect(devnet.url(0)).await.unwrap();
        let service = LedgerServer::new(Self { lie, real });
        tokio::spawn(Server::builder().add_service(service).serve_with_incoming(TcpListenerStream::new(listener)));
        format!("http://{address}")
    }

    fn forge_links(&self, links: &mut Vec<Vec<u8>>) {
        if self.lie == Forgery::SkippedEpoch {
            links.remove(0);
            return;
        }
        let Some(first) = links.first_mut() else { return };
        let mut link = Link::decode(first.clone().into()).unwrap();
        match self.lie {
            Forgery::Validators => link.next[0].key.0[0] ^= 1,
            Forgery::Boundary => {
                link.next[0].key.0[0] ^= 1;
                let validators = bizra_chain::validators_hash(link.block.epoch.next(), &link.next);
                link.block.boundary.as_mut().unwrap().validators = validators;
                link.finalization.vote.digest = link.block.digest();
            }
            Forgery::FewSigners => link.finalization.signatures.truncate(1),
            Forgery::Notarized => link.finalization.vote.kind = bizra_simplex::VoteKind::Notarize,
            _ => {}
        }
        *first = link.encode().into();
        if self.lie == Forgery::Garbage {
            first.truncate(17);
        }
    }
}

type Answer<T> = Result<Response<T>, Status>;

fn not_served<T>() -> Answer<T> {
    Err(Status::unimplemented("this proxy only serves light clients"))
}

#[tonic::async_trait]
impl Ledger for ByzantineProxy {
    type SubmitStreamStream = tokio_stream::Empty<Result<v1::SubmitEvent, Status>>;

    async fn get_chain(&self, request: Request<v1::GetChainRequest>) -> Answer<v1::GetChainResponse> {
        self.real.clone().get_chain(request.into_inner()).await
    }

    async fn get_epoch_links(&self, request: Request<v1::GetEpochLinksRequest>) -> Answer<v1::GetEpochLinksResponse> {
        let mut answer = self.real.clone().get_epoch_links(request.into_inner()).await?.into_inner();
        self.forge_links(&mut answer.links);
        Ok(Response::new(answer))
    }

    async fn get_headers(&self, request: Request<v1::GetHeadersRequest>) -> Answer<v1::GetHeadersResponse> {
        let request = request.into_inner();
        let naming = request.wanted.is_some();
        let mut answer = self.real.clone().get_headers(request).await?.into_inner();
        let mut headers = Headers::decode(answer.headers.clone().into()).unwrap();
        match self.lie {
            Forgery::State if !naming => headers.blocks[0].checkpoint.state.0[0] ^= 1,
            Forgery::Receipts if naming => headers.blocks[0].checkpoint.receipts.0[0] ^= 1,
            _ => return Ok(Response::new(answer)),
        }
        answer.headers = headers.encode().into();
        Ok(Response::new(answer))
    }

    async fn get_proof(&self, request: Request<v1::GetProofRequest>) -> Answer<v1::GetProofResponse> {
        let mut answer = self.real.clone().get_proof(request.into_inner()).await?.into_inner();
        if self.lie == Forgery::Outcome {
            answer.outcome = 1;
        }
        Ok(Response::new(answer))
    }

    async fn submit(&self, _: Request<v1::SubmitRequest>) -> Answer<v1::SubmitResponse> {
        not_served()
    }

    async fn submit_stream(&self, _: Request<Streaming<v1::SubmitRequest>>) -> Answer<Self::SubmitStreamStream> {
        not_served()
    }

    async fn get_transaction(&self, _: Request<v1::GetTransactionRequest>) -> Answer<v1::GetTransactionResponse> {
        not_served()
    }

    async fn get_outcomes(&self, _: Request<v1::GetOutcomesRequest>) -> Answer<v1::GetOutcomesResponse> {
        not_served()
    }

    async fn get_genesis(&self, _: Request<v1::GetGenesisRequest>) -> Answer<v1::GetGenesisResponse> {
        not_served()
    }

    async fn get_account(&self, _: Request<v1::GetAccountRequest>) -> Answer<v1::GetAccountResponse> {
        not_served()
    }

    async fn get_block(&self, _: Request<v1::GetBlockRequest>) -> Answer<v1::GetBlockResponse> {
        not_served()
    }

    async fn get_checkpoint(&self, _: Request<v1::GetCheckpointRequest>) -> Answer<v1::GetCheckpointResponse> {
        not_served()
    }

    async fn get_validator(&self, _: Request<v1::GetValidatorRequest>) -> Answer<v1::GetValidatorResponse> {
        not_served()
    }

    async fn get_validator_set(&self, _: Request<v1::GetValidatorSetRequest>) -> Answer<v1::GetValidatorSetResponse> {
        not_served()
    }
}

/// Returns a client that starts from the genesis and queries these nodes in order.
fn client(devnet: &Devnet, urls: &[String]) -> LightClient {
    let genesis = devnet.genesis();
    let sources = urls.iter().map(|url| Source::new(url).unwrap()).collect();
    let period = Duration::from_hours(1);
    LightClient::new(genesis.clone(), Trust::genesis(&genesis).unwrap(), sources, period, now()).unwrap()
}

fn lied(client: &LightClient) -> bool {
    matches!(client.sources()[0].fault(), Some(Fault::Lied(_)))
}

/// Checks that the client detects each forgery, names its source and uses the next node. With only the Byzantine node,
/// the client must fail.
async fn byzantine_nodes_are_reported_and_skipped(devnet: &Devnet, id: TransactionId) {
    let about_links = [
        Forgery::Validators,
        Forgery::Boundary,
        Forgery::FewSigners,
        Forgery::Notarized,
        Forgery::SkippedEpoch,
        Forgery::Garbage,
        Forgery::State,
    ];
    for lie in about_links {
        let proxy = ByzantineProxy::start(devnet, lie).await;
        let mut both = client(devnet, &[proxy.clone(), devnet.url(1)]);
        let head = both.sync(now()).await.unwrap();
        assert!(lied(&both), "{lie:?}: {:?}", both.sources()[0].fault());
        assert_eq!(head.source, devnet.url(1));
        let alone = client(devnet, std::slice::from_ref(&proxy)).sync(now()).await.unwrap_err();
        let LightClientError::NoHelp(faults) = &alone else { panic!("{alone}") };
        assert!(faults[0].0 == proxy && alone.to_string().contains("LIED"), "{alone}");
        assert!(lie != Forgery::Notarized || alone.to_string().contains("--restart"), "{alone}");
    }
    for lie in [Forgery::Outcome, Forgery::Receipts] {
        let proxy = ByzantineProxy::start(devnet, lie).await;
        let mut both = client(devnet, &[proxy.clone(), devnet.url(1)]);
        both.sync(now()).await.unwrap();
        assert!(!lied(&both), "{lie:?}");
        let proven = both.prove(id).await.unwrap();
        assert!(lied(&both), "{lie:?}");
        assert_eq!((proven.source, proven.failure), (devnet.url(1), None));
        let mut alone = client(devnet, &[proxy]);
        alone.sync(now()).await.unwrap();
        assert!(alone.prove(id).await.is_err());
    }
}

#[test]
fn a_light_client_trusts_only_the_genesis() {
    let mut devnet = Devnet::make(4, &["--accounts", "50", "--epoch-blocks", "32"]);
    (0..4).for_each(|node| devnet.run(node));
    (0..4).for_each(|node| {
        devnet.wait_height(node, 0);
    });
    let id = rotate(&devnet);
    // Keeps the chain busy, so that epochs are short.
    let load = Process::quiet(&mut devnet.load(1, &["--duration", "180", "--rate", "40", "--accounts", "50"]));
    wait("the end of four epochs", || devnet.get(0, "/v1/validator-sets/5").filter(|(status, _)| *status == 200));
    let keys = |epoch: u64| {
        let set = process::json(&["validator", "set", "--node", &devnet.url(0), "--epoch", &epoch.to_string()]);
        set["members"].as_array().unwrap().iter().map(|member| member["consensusKey"].clone()).collect::<Vec<_>>()
    };
    assert_ne!(keys(0), keys(5), "the rotation changed the validators");

    // Sync from the genesis and prove a transaction, then resume from the saved trust file.
    let trust = devnet.path("trust.json");
    let found =
        light(&devnet, &["--node", &devnet.url(1), "--trust", &trust, "--trust-period", "3600", "--transaction", &id])
            .unwrap();
    assert!(found["epoch"].as_u64().unwrap() >= 4, "{found}");
    assert_eq!(found["transaction"]["status"], "Applied", "{found}");
    let anchor = found["anchor"].as_str().unwrap().to_owned();
    let again = light(&devnet, &["--node", &devnet.url(2), "--trust", &trust, "--trust-period", "3600"]).unwrap();
    assert!(again["height"].as_u64() >= found["height"].as_u64(), "{again} after {found}");
    // The verified block matches the block that the nodes store.
    let height = found["height"].to_string();
    let block = process::json(&["blocks", "--from", &height, "--limit", "1", "--node", &devnet.url(3)]);
    assert_eq!((&block[0]["hash"], &block[0]["checkpoint"]), (&found["hash"], &found["checkpoint"]));

    // A correct anchor is accepted, and a wrong one is rejected.
    assert!(light(&devnet, &["--node", &devnet.url(0), "--anchor", &anchor]).is_ok());
    let (epoch, _) = anchor.split_once(':').unwrap();
    let refused =
        light(&devnet, &["--node", &devnet.url(0), "--anchor", &format!("{epoch}:{}", "00".repeat(32))]).unwrap_err();
    assert!(refused.contains("the trusted one is 0000"), "{refused}");
    // An expired trust period is rejected.
    let refused = light(&devnet, &["--node", &devnet.url(0), "--trust-period", "0"]).unwrap_err();
    assert!(refused.contains("--anchor EPOCH:DIGEST"), "{refused}");
    let genesis = devnet.genesis();
    assert_eq!(shortest_unbonding(&genesis.genesis.parameters), Duration::from_millis(64 * 32 * 25));

    // Verify a standalone proof from the genesis.
    let proof = process::run(&["proof", "get", &id, "--node", &devnet.url(0)]).unwrap();
    std::fs::write(devnet.path("inclusion.json"), &proof).unwrap();
    let genesis = devnet.path("genesis.json");
    let check = |file: &str| {
        let file = devnet.path(file);
        let period = ["--trust-period", "3600"];
        process::run(
            &[&["proof", "check", &file, "--genesis", &genesis, "--node", &devnet.url(1)], &period[..]].concat(),
        )
    };
    assert!(check("inclusion.json").unwrap().contains("Applied"));
    let forged = proof.replace("\"outcome\": 0", "\"outcome\": 1");
    assert_ne!(forged, proof);
    std::fs::write(devnet.path("forged.json"), forged).unwrap();
    let refused = check("forged.json").unwrap_err();
    assert!(refused.contains("leads to receipts root"), "{refused}");

    rest_serves_the_same_bytes(&devnet);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let id = TransactionId(bizra_proto::ceremony::decode_hex(&id).unwrap());
    runtime.block_on(byzantine_nodes_are_reported_and_skipped(&devnet, id));
    drop(runtime);

    // Verify the whole chain on disk, across all validator sets.
    drop(load);
    (0..4).for_each(|node| devnet.stop(node));
    let arguments = ["verify", "--data-dir", &devnet.path("v0"), "--genesis", &devnet.path("genesis.json")];
    let report = process::json(&arguments);
    assert!(report["blocks"].as_u64().unwrap() > 4 * 32, "{report}");
}
