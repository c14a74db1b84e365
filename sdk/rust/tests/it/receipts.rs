//! The vectors for offline receipts, from a small chain that is built with the node's encoders.

use bizra_chain::light::{Headers, Link};
use bizra_chain::{Member, PublicKey, validators_hash};
use bizra_client::{InclusionProof, OfflineReceipt, Validators};
use bizra_ledger::{BlockSummary, Failure, Receipt, merkle};
use bizra_proto::ceremony::{Genesis, GenesisValidator, genesis_hash, prove_possession};
use bizra_proto::parameters::Parameters;
use bizra_simplex::types::{Digest, Epoch, Height, Power, Signature, ValidatorIndex, View};
use bizra_simplex::{
    Block, Boundary, Certificate, Checkpoint, ConflictingVotes, Reputation, SignedVote, Version, Vote, VoteKind,
};
use bizra_transaction::{AnyTransaction, ChainId, TraceId, TransactionId, Transfer};
use serde_json::{Value, json};

use crate::atomic;
use crate::transactions::{address, cofactored_signature, key};

/// The height of the block with the transactions, which checkpoint 32 covers.
const HEIGHT: u64 = 21;

/// The seeds of an epoch's validators. Each has power 1. Epoch 2 shares no validator with the genesis.
fn seeds(epoch: u64) -> &'static [u8] {
    match epoch {
        0 => &[11, 12, 13, 14],
        1 => &[13, 14, 15, 16],
        2..=500 => &[15, 16, 17],
        501..=300_000 => &[18, 19, 20],
        _ => &[21, 22, 23],
    }
}

fn genesis(chain: &str) -> String {
    let validator = |&seed: &u8| GenesisValidator {
        name: format!("v{seed}"),
        public_key: address(seed).to_string(),
        proof_of_possession: prove_possession(&key(seed), chain),
        power: "1".to_owned(),
        owner: None,
        stake: None,
    };
    let (validators, parameters) = (seeds(0).iter().map(validator).collect(), Parameters::default());
    let chain_id = chain.to_owned();
    serde_json::to_string(&Genesis {
        version: 1,
        chain_id,
        time_milliseconds: 0,
        validators,
        accounts: Vec::new(),
        parameters,
    })
    .unwrap()
}

fn hash() -> Digest {
    Digest(genesis_hash(genesis("demo-1").as_bytes()))
}

fn members(epoch: u64) -> Vec<Member> {
    let member = |&seed| Member { key: PublicKey(address(seed).0), power: Power(1), reputation: Reputation::FULL };
    seeds(epoch).iter().map(member).collect()
}

fn transfer(chain: &str, nonce: u32, amount: u64) -> bytes::Bytes {
    let (chain, recipient) = (ChainId::new(chain).unwrap(), address(2));
    let transfer = Transfer { chain, nonce: nonce.into(), fee: 0, expiry_height: 100, recipient, amount, memo: b"hi" };
    transfer.sign(&key(1)).unwrap()
}

/// How a receipt's certificate is made.
#[derive(Clone, Copy)]
struct Voting {
    epoch: u64,
    seeds: &'static [u8],
    domain: Digest,
    kind: VoteKind,
    signers: &'static [u16],
    sign: fn(u8, &[u8]) -> [u8; 64],
}

impl Voting {
    fn of(epoch: u64) -> Self {
        let sign = |seed, message: &[u8]| key(seed).sign(message).to_bytes();
        Self { epoch, seeds: seeds(epoch), domain: hash(), kind: VoteKind::Finalize, signers: &[0, 1, 2], sign }
    }

    fn seed(self, index: u16) -> u8 {
        self.seeds[usize::from(index)]
    }

    fn certificate(self, block: &Block) -> Certificate {
        let vote = Vote { epoch: Epoch(self.epoch), view: block.view, kind: self.kind, digest: block.digest() };
        let sign =
            |&index| (ValidatorIndex(index), Signature((self.sign)(self.seed(index), &vote.signed_bytes(self.domain))));
        Certificate { vote, signatures: self.signers.iter().map(sign).collect() }
    }

    fn block(self, height: u64) -> Block {
        Block {
            epoch: Epoch(self.epoch),
            height: Height(height),
            view: View(height),
            ..Block::genesis(Digest([3; 32]), 9)
        }
    }

    /// The link that ends this epoch, with the boundary of the true next validators.
    fn link(self, next: Vec<Member>) -> String {
        let validators = validators_hash(Epoch(self.epoch + 1), &members(self.epoch + 1));
        let boundary = Some(Boundary { validators, snapshot: Digest([4; 32]), version: Version(4) });
        let block = Block { boundary, ..self.block(self.epoch + 1) };
        hex::encode(Link { finalization: self.certificate(&block), block, next }.encode())
    }

    /// The receipt of one of five transactions in a block. The last one failed.
    fn receipt(self, index: usize) -> OfflineReceipt {
        self.receipt_of(index, &transfer("demo-1", index as u32, 5), Failure::InsufficientBalance)
    }

    /// Like [`Self::receipt`], with this transaction at `index`, and this failure of the last one.
    fn receipt_of(self, index: usize, transaction: &[u8], failure: Failure) -> OfflineReceipt {
        let receipt = |position: u32| {
            let other = transfer("demo-1", position, 5);
            let id = TransactionId::of(if position as usize == index { transaction } else { &other });
            let failure = (position == 4).then_some(failure);
            Receipt { id, height: HEIGHT, index: position, failure, failed_action: None, trace: TraceId::default() }
        };
        let receipts: Vec<_> = (0..5).map(receipt).collect();
        let block_leaf = |height| {
            let summary = BlockSummary::of(Digest::default(), if height == HEIGHT { &receipts } else { &[] });
            BlockSummary::leaf(height, summary.transactions_root, summary.receipts_root)
        };
        let blocks: Vec<_> = (17..=32).map(block_leaf).collect();
        let ids: Vec<_> = receipts.iter().map(|receipt| merkle::leaf(&receipt.id.0)).collect();
        let outcomes: Vec<_> = receipts.iter().map(|receipt| merkle::leaf(&receipt.encode())).collect();
        let path = |leaves: &[Digest], index| {
            merkle::Tree::new(leaves.to_vec()).path(index).unwrap().iter().map(ToString::to_string).collect()
        };
        let proof = InclusionProof {
            transaction_id: receipts[index].id.to_string(),
            height: HEIGHT,
            index: index as u32,
            outcome: receipts[index].failure.map_or(0, |failure| failure as u8),
            transactions: 5,
            transaction_path: path(&ids, index),
            receipt_path: path(&outcomes, index),
            checkpoint: 32,
            block_path: path(&blocks, 4),
        };
        // The two headers use every field of the encoding.
        let checkpoint = Checkpoint { height: Height(32), state: Digest([5; 32]), receipts: merkle::root(&blocks) };
        let vote = |digest| Vote { epoch: Epoch(self.epoch), view: View(2), kind: VoteKind::Notarize, digest };
        let signed = |byte| SignedVote {
            vote: vote(Digest([byte; 32])),
            signer: ValidatorIndex(1),
            signature: Signature([byte; 64]),
        };
        let equivocations = vec![ConflictingVotes { first: signed(6), second: signed(7) }];
        let first = Block { checkpoint, batches: vec![Digest([8; 32])], equivocations, ..self.block(33) };
        let last = Block { checkpoint, parent: first.digest(), ..self.block(34) };
        OfflineReceipt {
            version: 1,
            genesis_hash: hash().to_string(),
            transaction: hex::encode(transaction),
            proof,
            headers: hex::encode(Headers { finalization: self.certificate(&last), blocks: vec![first, last] }.encode()),
            signers: self.signers.iter().map(|&index| address(self.seed(index)).to_string()).collect(),
        }
    }
}

fn case(name: &str, receipt: &OfflineReceipt, links: &[&String]) -> Value {
    json!({"name": name, "receipt": receipt, "links": links, "genesis": genesis("demo-1")})
}

fn list(epoch: u64, domain: Digest) -> Validators {
    Validators::from_genesis(genesis("demo-1").as_bytes()).unwrap().with_epoch(Epoch(epoch), domain, &members(epoch))
}

/// Replaces the genesis of a case with a validator list.
fn with_list(mut case: Value, epoch: u64, domain: Digest) -> Value {
    case.as_object_mut().unwrap().remove("genesis");
    case["validators"] = json!(list(epoch, domain));
    case
}

/// A case for a swap in format 2, whose second signature is `replace(message, signature)`. The ID stays the same.
fn swap(name: &str, index: usize, genesis_hash: Digest, replace: fn(&[u8], [u8; 64]) -> [u8; 64]) -> Value {
    let mut bytes = atomic::signed("a swap", genesis_hash);
    let message = AnyTransaction::decode_any(&bytes).unwrap().signed_message().concat();
    let last = bytes.last_chunk_mut().unwrap();
    *last = replace(&message, *last);
    case(name, &Voting::of(0).receipt_of(index, &bytes, Failure::HolderFrozen), &[])
}

/// The links at which the validators change.
fn changes() -> [String; 4] {
    [0, 1, 500, 300_000].map(|epoch| Voting::of(epoch).link(members(epoch + 1)))
}

/// Cases that advance a list to the end of their links.
fn lists() -> Vec<Value> {
    let (changes, restart) = (changes(), Digest([7; 32]));
    let case = |name: &str, domain, from, links: &[String], to| json!({"name": name, "validators": list(from, domain), "links": links, "advanced": list(to, domain)});
    let restarted = Voting { domain: restart, ..Voting::of(500) }.link(members(501));
    vec![
        case("all changes", hash(), 0, &changes, 300_001),
        case("from a saved list", hash(), 700, &changes, 300_001),
        case("a withheld last change leaves the older list", hash(), 0, &changes[..3], 501),
        case("older links never move a list back", hash(), 300_001, &changes, 300_001),
        case("a link that changes nothing", hash(), 2, &[Voting::of(9).link(members(10))], 10),
        case("after a restart", restart, 100, &[restarted], 501),
    ]
}

#[test]
fn lists_advance_as_stated() {
    for case in lists() {
        let links = case["links"].as_array().unwrap().iter().map(|link| link.as_str().unwrap());
        let advanced = Validators::parse(&case["validators"].to_string()).unwrap().advance(links).unwrap();
        assert_eq!(json!(advanced), case["advanced"], "{}", case["name"]);
    }
}

/// Cases in which links that skip epochs must not convince a verifier.
fn invalid_changes() -> [(&'static str, Value); 7] {
    let (changes, voting, receipt) = (changes(), Voting::of(500), Voting::of(300_005).receipt(1));
    let from_epoch_2 =
        |name, receipt: &OfflineReceipt, links: &[&String]| with_list(case(name, receipt, links), 2, hash());
    let invalid = |name, links: &[&String]| ("InvalidLink", from_epoch_2(name, &receipt, links));
    let retired = |epoch| Voting { seeds: seeds(2), ..Voting::of(epoch) };
    let mut moved = Link::decode(hex::decode(Voting::of(499).link(members(500))).unwrap().into()).unwrap();
    moved.finalization.signatures =
        Link::decode(hex::decode(&changes[2]).unwrap().into()).unwrap().finalization.signatures;
    [
        invalid("an omitted change", &[&changes[3]]),
        invalid("a later link without a quorum", &[&Voting { signers: &[0, 1], ..voting }.link(members(501))]),
        invalid("a link from after a restart", &[&Voting { domain: Digest([7; 32]), ..voting }.link(members(501))]),
        invalid("a link with the signatures of another epoch", &[&hex::encode(moved.encode())]),
        invalid("a link of retired validators", &[&changes[2], &retired(300_000).link(members(300_001))]),
        ("NoQuorum", from_epoch_2("an omitted last change", &receipt, &[&changes[2]])),
        ("NoQuorum", from_epoch_2("a receipt of retired validators", &retired(501).receipt(1), &[&changes[2]])),
    ]
}

pub(crate) fn receipts() -> Value {
    let (first, last, restart) = (Voting::of(0), Voting::of(2), Digest([7; 32]));
    let links = changes();
    let (all_links, later) = ([&links[0], &links[1]], last.receipt(1));
    let restarted = Voting { domain: restart, ..last }.receipt(1);
    let valid = [
        case("applied", &first.receipt(1), &[]),
        case("failed, and last of an odd number", &first.receipt(4), &[]),
        case("signatures that only ZIP-215 accepts", &Voting { sign: cofactored_signature, ..first }.receipt(0), &[]),
        case("links to other validators", &later, &all_links),
        case("only the links that change the validators", &Voting::of(300_005).receipt(1), &links.each_ref()),
        case("a change after the receipt's epoch", &Voting::of(40).receipt(1), &links.each_ref()),
        case("a change at the end of the receipt's epoch", &Voting::of(500).receipt(1), &links.each_ref()),
        case("links beyond the receipt are not read", &first.receipt(1), &[&"zz".to_owned()]),
        with_list(case("a validator list", &later, &[]), 2, hash()),
        with_list(case("links before the list are skipped", &later, &all_links), 1, hash()),
        with_list(case("a list after a restart", &restarted, &[]), 2, restart),
        swap("format 2", 1, hash(), |_, same| same),
        swap("format 2, failed", 4, hash(), |_, same| same),
        swap("format 2, with a signature that only ZIP-215 accepts", 1, hash(), |message, _| {
            cofactored_signature(1, message)
        }),
    ];
    let valid = valid.map(|mut case| {
        let proof = case["receipt"]["proof"].clone();
        (case["id"], case["height"], case["index"]) =
            (proof["transactionId"].clone(), json!("21"), proof["index"].clone());
        case["failure"] = match proof["outcome"].as_u64() {
            Some(3) => json!("InsufficientBalance"),
            Some(36) => json!("HolderFrozen"),
            _ => Value::Null,
        };
        case
    });

    let changed = |name, change: &dyn Fn(&mut OfflineReceipt)| {
        let mut receipt = first.receipt(1);
        change(&mut receipt);
        case(name, &receipt, &[])
    };
    let with_headers = |name, change: &dyn Fn(&mut Headers)| {
        changed(name, &|receipt| {
            let mut headers = Headers::decode(hex::decode(&receipt.headers).unwrap().into()).unwrap();
            change(&mut headers);
            receipt.headers = hex::encode(headers.encode());
        })
    };
    let with_link = |name, link: String| case(name, &later, &[&link, &links[1]]);
    let richer = transfer("demo-1", 1, 500);
    let mut unknown_field = changed("an unknown field", &|_| ());
    unknown_field["receipt"]["amount"] = json!("500");
    let mut other_genesis = changed("another chain's genesis", &|_| ());
    other_genesis["genesis"] = json!(genesis("demo-1") + "\n");
    let invalid = [
        ("Malformed", unknown_field),
        ("Malformed", changed("version 2", &|receipt| receipt.version = 2)),
        ("Malformed", changed("truncated headers", &|receipt| receipt.headers.truncate(100))),
        ("Malformed", changed("bytes after the headers", &|receipt| receipt.headers.push_str("00"))),
        ("Malformed", with_headers("no header", &|headers| headers.blocks.clear())),
        ("Malformed", changed("a missing signer", &|receipt| receipt.signers.truncate(2))),
        ("Malformed", case("one signer three times", &Voting { signers: &[0, 0, 0], ..first }.receipt(1), &[])),
        ("WrongChain", other_genesis),
        ("WrongChain", changed("another genesis hash", &|receipt| receipt.genesis_hash = restart.to_string())),
        (
            "WrongChain",
            changed("another chain ID", &|receipt| receipt.transaction = hex::encode(transfer("demo-2", 1, 5))),
        ),
        ("InvalidProof", changed("another amount", &|receipt| receipt.transaction = hex::encode(&richer))),
        (
            "InvalidProof",
            changed("another amount and its ID", &|receipt| {
                (receipt.transaction, receipt.proof.transaction_id) =
                    (hex::encode(&richer), TransactionId::of(&richer).to_string());
            }),
        ),
        (
            "InvalidProof",
            changed("a failure shown as applied", &|receipt| {
                *receipt = first.receipt(4);
                receipt.proof.outcome = 0;
            }),
        ),
        ("InvalidProof", changed("an unknown outcome", &|receipt| receipt.proof.outcome = 200)),
        ("InvalidProof", changed("another height", &|receipt| receipt.proof.height = 22)),
        ("InvalidProof", changed("another index", &|receipt| receipt.proof.index = 0)),
        ("InvalidProof", changed("another checkpoint", &|receipt| receipt.proof.checkpoint = 48)),
        (
            "InvalidProof",
            changed("a path that is too long", &|receipt| receipt.proof.block_path.push(restart.to_string())),
        ),
        ("InvalidHeaders", with_headers("a changed first header", &|headers| headers.blocks[0].time_milliseconds += 1)),
        ("InvalidHeaders", with_headers("a changed last header", &|headers| headers.blocks[1].time_milliseconds += 1)),
        (
            "InvalidHeaders",
            with_headers("a vote of another epoch", &|headers| headers.finalization.vote.epoch = Epoch(1)),
        ),
        ("InvalidHeaders", case("a notarization", &Voting { kind: VoteKind::Notarize, ..first }.receipt(1), &[])),
        ("InvalidLink", case("a missing link", &later, &[&links[1]])),
        ("InvalidLink", with_link("a link that does not decode", links[0][..100].to_owned())),
        ("InvalidLink", with_link("a link with other members", first.link(members(2)))),
        ("InvalidLink", with_link("a link without a quorum", Voting { signers: &[0, 1], ..first }.link(members(1)))),
        (
            "InvalidLink",
            with_link("a link with one signer three times", Voting { signers: &[0, 0, 0], ..first }.link(members(1))),
        ),
        ("InvalidLink", with_link("a link of another domain", Voting { domain: restart, ..first }.link(members(1)))),
        (
            "InvalidSignature",
            with_headers("a changed signature", &|headers| headers.finalization.signatures[2].1.0[40] ^= 1),
        ),
        ("InvalidSignature", changed("swapped signers", &|receipt| receipt.signers.swap(0, 1))),
        ("InvalidSignature", with_list(case("a list from before a restart", &restarted, &[]), 2, hash())),
        ("WrongChain", swap("format 2, signed for another genesis", 1, restart, |_, same| same)),
        (
            "InvalidSignature",
            swap("format 2, with another key's signature", 1, hash(), |message, _| key(3).sign(message).to_bytes()),
        ),
        ("NoQuorum", case("half of the power", &Voting { signers: &[0, 3], ..first }.receipt(1), &[])),
        ("NoQuorum", case("exactly two thirds", &Voting { signers: &[0, 2], ..last }.receipt(1), &all_links)),
        ("NoQuorum", case("other validators without links", &later, &[])),
    ];
    let invalid = invalid.into_iter().chain(invalid_changes()).map(|(reason, mut case)| {
        case["reason"] = json!(reason);
        case
    });
    json!({"valid": valid.to_vec(), "invalid": invalid.collect::<Vec<_>>(), "lists": lists()})
}
