//! Tests what a wallet reads from real nodes: an account's tags (A10), and the proofs of outcomes (H5).

use std::fs;

use bizra_client::{Client, Receipt, Unproven, Validators, Verifier, v1};
use bizra_proto::v1::get_outcomes_response::Proof;
use bizra_simplex::types::Digest;
use bizra_test_support::HANG_TIMEOUT;
use bizra_transaction::{Address, AnyTransaction, TagHead, TransactionId};
use serde_json::Value;
use tokio::runtime::Runtime;

use super::assets::Terminal;
use crate::common::devnet::Devnet;
use crate::common::process::json;
use crate::common::waiting::wait;

const FULL_NODE: usize = 4;

/// A node's response, and the request for it.
#[derive(Clone)]
struct Answer {
    request: v1::GetOutcomesRequest,
    response: v1::GetOutcomesResponse,
}

struct Customer {
    runtime: Runtime,
    client: Client,
    verifier: Verifier,
}

impl Customer {
    fn of(devnet: &Devnet, node: usize) -> Self {
        let runtime = Runtime::new().unwrap();
        let client = runtime.block_on(Client::connect(&devnet.url(node))).unwrap();
        let verifier = runtime.block_on(Verifier::from_genesis_hash(client.clone(), devnet.genesis().hash)).unwrap();
        Self { runtime, client, verifier }
    }

    fn confirm(&self, id: TransactionId) -> Receipt {
        self.runtime.block_on(self.verifier.confirm(id, HANG_TIMEOUT)).unwrap()
    }

    fn ask(&self, receipt: &Receipt) -> Option<Answer> {
        let request = v1::GetOutcomesRequest { indices: vec![receipt.index], height: receipt.height };
        let response = self.runtime.block_on(self.client.ledger().get_outcomes(request.clone())).ok()?.into_inner();
        Some(Answer { request, response })
    }

    fn check(&self, Answer { request, response }: Answer) -> Result<Vec<Receipt>, Unproven> {
        self.runtime.block_on(self.verifier.check(&request, response))
    }

    /// Changes a true answer in each way, none of which may pass.
    fn assert_detects(&self, answer: &Answer, forgeries: &[fn(&mut Answer)]) {
        let common: [fn(&mut Answer); 7] = [
            |answer| answer.response.outcomes[0].outcome = 3,
            |answer| answer.response.outcomes[0].transaction_id[0] ^= 1,
            |answer| answer.response.outcomes.clear(),
            |answer| answer.response.transactions_root[0] ^= 1,
            |answer| answer.response.proof = None,
            |answer| answer.request.height += 16,
            |answer| answer.request.indices[0] += 1,
        ];
        assert_eq!(self.check(answer.clone()).unwrap()[0].failure, None);
        for (number, forge) in common.iter().chain(forgeries).enumerate() {
            let mut forged = answer.clone();
            forge(&mut forged);
            assert!(matches!(self.check(forged), Err(Unproven::Invalid(_))), "forgery {number}");
        }
    }
}

fn attestations(answer: &mut Answer) -> &mut v1::Attestations {
    let Some(Proof::Attestations(attestations)) = &mut answer.response.proof else { unreachable!("a header") };
    attestations
}

fn headers(answer: &mut Answer) -> &mut v1::CoveringHeaders {
    let Some(Proof::Headers(headers)) = &mut answer.response.proof else { unreachable!("attestations") };
    headers
}

fn is_attested(answer: &Answer) -> bool {
    matches!(answer.response.proof, Some(Proof::Attestations(_)))
}

fn id_in(output: &Value) -> TransactionId {
    TransactionId(hex::decode(output["id"].as_str().unwrap()).unwrap().try_into().unwrap())
}

fn pay(devnet: &Devnet, node: usize) -> TransactionId {
    let key = devnet.path("account.key");
    let to = json(&["address", "--key", &key])["bech32m"].as_str().unwrap().to_owned();
    id_in(&json(&[
        "tx",
        "send",
        "--key",
        &key,
        "--to",
        &to,
        "--amount",
        "1",
        "--wait",
        "120",
        "--node",
        &devnet.url(node),
    ]))
}

#[test]
fn a_full_node_proves_an_outcome_by_attestations_and_later_by_a_header_and_no_forgery_passes() {
    let mut devnet = Devnet::with_full_nodes(4, 1);
    // Three validators are a quorum.
    for node in [0, 1, 2, FULL_NODE] {
        devnet.run(node);
    }
    devnet.wait_ready(FULL_NODE);
    let customer = Customer::of(&devnet, FULL_NODE);

    // A header can cover a block before the test asks for it.
    let (receipt, attested) = wait("an attested block", || {
        let receipt = customer.confirm(pay(&devnet, FULL_NODE));
        customer.ask(&receipt).filter(is_attested).map(|answer| (receipt, answer))
    });
    customer.assert_detects(
        &attested,
        &[
            |answer| attestations(answer).epoch += 1,
            |answer| attestations(answer).signatures.truncate(2),
            |answer| attestations(answer).signatures[2].signer = 3,
            |answer| attestations(answer).signatures[2] = attestations(answer).signatures[1].clone(),
        ],
    );

    devnet.load_until_height(3, receipt.height + 48);
    let covered = wait("a header", || customer.ask(&receipt).filter(|answer| !is_attested(answer)));
    customer.assert_detects(
        &covered,
        &[|answer| headers(answer).block_path[0][0] ^= 1, |answer| *headers(answer).headers.last_mut().unwrap() ^= 1],
    );
    assert_eq!(customer.confirm(receipt.id), receipt);

    let body = devnet.json(0, &format!("/v1/blocks/{}/outcomes?indices={}", receipt.height, receipt.index)).unwrap();
    assert_eq!(body["outcomes"][0]["transactionId"], receipt.id.to_string());
    assert!(body["headers"]["blockPath"].is_array() && body.get("attestations").is_none(), "{body}");

    let other_chain = Verifier::from_genesis_hash(customer.client.clone(), Digest([1; 32]));
    assert!(matches!(customer.runtime.block_on(other_chain), Err(Unproven::Invalid(_))));
    let served = devnet.json(0, "/v1/genesis").unwrap();
    assert_eq!(served["content"], hex::encode(fs::read(devnet.genesis_file()).unwrap()));
}

#[test]
fn a_chain_without_attestations_proves_an_outcome_by_its_header() {
    let terminal = Terminal::start(&["--protocol-version", "7"]);
    let genesis = Validators::from_genesis(&fs::read(terminal.devnet.genesis_file()).unwrap()).unwrap();
    let customer = Customer::of(&terminal.devnet, 0);
    let customer = Customer { verifier: Verifier::new(customer.client.clone(), genesis), ..customer };

    let id = pay(&terminal.devnet, 0);
    let receipt = customer.confirm(id);
    assert_eq!((receipt.id, receipt.failure.as_deref()), (id, None));
    assert!(!is_attested(&customer.ask(&receipt).unwrap()));
}

#[test]
fn a_node_lists_an_accounts_tags_and_the_transactions_that_have_appended_them() {
    let terminal = Terminal::start(&[]);
    let devnet = &terminal.devnet;
    // The second run continues the list.
    for _ in 0..2 {
        terminal
            .ok(&format!("load --tags --count 150 --rate 150 --accounts 1 --require-all --target {}", devnet.url(0)));
    }
    let account: Address = terminal.json("load accounts --count 1")[0]["address"].as_str().unwrap().parse().unwrap();
    let list = devnet.json(0, &format!("/v1/accounts/{account}/tags")).unwrap();
    assert_eq!(list["count"], 300);

    let mut head = TagHead::default();
    let mut tags = Vec::new();
    while tags.len() < 300 {
        let path = format!("/v1/accounts/{account}/tagged-transactions?from={}&limit=7", tags.len());
        for found in devnet.json(0, &path).unwrap()["transactions"].as_array().unwrap() {
            let bytes = hex::decode(found["transaction"].as_str().unwrap()).unwrap();
            let link = AnyTransaction::decode_any(&bytes).unwrap().tag().unwrap();
            assert_eq!((link.previous, &found["status"]), (head, &Value::from("Applied")));
            head = link.head();
            tags.push(link.tag.to_string());
        }
    }
    assert_eq!([&list["tags"], &list["head"]], [&tags.concat(), &head.to_string()]);

    assert_eq!(devnet.json(0, &format!("/v1/accounts/{account}/tags?from=299")).unwrap()["tags"], tags[299]);
    assert_eq!(devnet.get(0, &format!("/v1/accounts/{account}/tagged-transactions?from=300")).unwrap().0, 404);
}
