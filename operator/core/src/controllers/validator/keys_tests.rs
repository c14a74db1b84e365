#![allow(clippy::unwrap_used)]
use k8s_openapi::ByteString;
use serde_json::json;

use super::*;
use crate::{
    api::condition,
    controllers::{
        fixtures::network,
        validator::{
            act::{EXPIRY_BLOCKS, Outcome},
            plan::{
                Step, plan,
                tests::{held, observed, owner, validator},
            },
            report,
            test_chain::{self, TestChain, founder, key_of},
        },
    },
    domain::conditions::find,
    ledger::{LedgerError, OwnerQuery},
    probe::ReportedStatus,
};

const NODE: &str = "reader-0";

/// The content of a Secret with these keys for the account of key `account`.
fn secret(account: u8, keys: &[u8]) -> OwnerKey {
    let lines: Vec<String> = keys.iter().map(|seed| hex::encode([*seed; 32])).collect();
    let (keys, address) =
        (ByteString(lines.join("\n").into()), ByteString(owner(account).address().to_string().into()));
    let secret = serde_json::from_value(json!({"data": {"owner.key": keys, "owner.address": address}})).unwrap();
    OwnerKey::read(&secret, "owner.key").unwrap()
}

/// A ready founder with the account of key 7.
struct World {
    chain: TestChain,
    validator: Validator,
    secret: (u8, &'static [u8]),
    silence: Option<LedgerError>,
}

impl World {
    fn new() -> Self {
        let others = (20..24).map(|seed| founder(&owner(seed), &format!("other-{seed}"), 10_000));
        let founders = others.chain([founder(&owner(7), NODE, 600)]).collect();
        let funds = [7, 9].map(|seed| (owner(seed).address(), 1_000));
        let chain = TestChain::new(founders, &funds, test_chain::parameters(), network("demo-1").spec.genesis_policy());
        let mut world = Self { chain, validator: held(validator(&json!({}))), secret: (7, &[7]), silence: None };
        assert_eq!((world.reconcile(), world.reasons()), (None, ["Active", "OwnerCanRotate"]));
        world
    }

    /// Requires two of the keys 1, 2 and 3. A sponsor sends the change, so the owner's nonce stays unused.
    fn rotate(&mut self) {
        let keys = KeyList::new(2, secret(7, &[1, 2, 3]).signers()).unwrap();
        self.chain.set_keys(&secret(9, &[9, 7, 1, 2, 3]), owner(7).address(), keys);
    }

    /// Like the controller, it reads the Secret only on demand.
    fn reconcile(&mut self) -> Option<Step> {
        let pending = self.validator.status.as_ref().and_then(|status| status.transaction.as_ref());
        let transaction =
            pending.map(|pending| bizra_transaction::TransactionId::of(&hex::decode(&pending.bytes).unwrap()));
        let view = self.chain.query(OwnerQuery { owner: owner(7).address(), transaction, candidates: &[] });
        let polled = bizra_proto::v1::NodeStatus { public_key: hex::encode(key_of(NODE)), ..Default::default() };
        let mut seen = Observed { owner: None, reported: ReportedStatus::Status(Box::new(polled)), ..observed(0) };
        seen.view = Some(self.silence.clone().map_or(Ok(view.clone()), Err));
        seen.network.as_mut().unwrap().spec.peering = Some(serde_json::from_value(json!({})).unwrap());
        let keys = || secret(self.secret.0, self.secret.1);
        if plan(&self.validator, &seen).needs_key(&self.validator, &seen) {
            seen.owner = Some(Ok(keys()));
        }
        let plan = plan(&self.validator, &seen);
        let mut outcome = Outcome::Done;
        match &plan.step {
            Some(Step::Prepare(operation)) => {
                outcome = Outcome::Prepared(Box::new(test_chain::sign(
                    &self.validator,
                    &view,
                    &keys(),
                    (operation, key_of(NODE)),
                )));
            }
            Some(Step::Submit(pending)) => assert_eq!(self.chain.include(pending).unwrap().failure, ""),
            _ => {}
        }
        self.validator.status = Some(report::status(&self.validator, &seen, &plan, Ok(&outcome)));
        plan.step
    }

    fn reasons(&self) -> [&str; 2] {
        let conditions = &self.validator.status.as_ref().unwrap().conditions;
        [condition::READY, condition::KEY_REPLACEABLE].map(|type_| find(conditions, type_).unwrap().reason.as_str())
    }

    /// Completes one step, and returns the stake on the chain.
    fn stake_after_step(&mut self) -> u64 {
        assert!(matches!([(); 3].map(|()| self.reconcile()), [Some(Step::Prepare(_)), Some(Step::Submit(_)), None]));
        self.chain.owner(owner(7).address()).validator.reserved_stake
    }
}

#[test]
fn nothing_is_signed_until_the_secret_holds_enough_current_keys_and_the_address() {
    let mut world = World::new();
    world.rotate();
    assert_eq!((world.reconcile(), world.reasons()), (None, ["Active", "OwnerUnauthorized"]));
    world.validator.spec.stake = "700".to_owned();
    for (secret, reason) in [((7, &[7, 1][..]), "OwnerUnauthorized"), ((1, &[1][..]), "OwnerChanged")] {
        world.secret = secret;
        assert_eq!((world.reconcile(), world.reasons()), (None, [reason; 2]));
    }
    world.secret = (7, &[7, 1, 3]);
    assert_eq!((world.stake_after_step(), world.reasons()[1]), (700, "OwnerCanRotate"));
}

#[test]
fn a_revoked_key_stays_revoked_while_the_chain_cannot_be_read() {
    let mut world = World::new();
    world.rotate();
    for silence in [None, Some(LedgerError::NoAgreement), Some(LedgerError::TooFew)] {
        world.silence = silence;
        assert_eq!((world.reconcile(), world.reasons()[1]), (None, "OwnerUnauthorized"));
    }
}

#[test]
fn a_transaction_of_a_revoked_key_is_not_submitted_and_is_replaced_after_its_expiry() {
    let mut world = World::new();
    world.validator.spec.stake = "700".to_owned();
    assert!(matches!(world.reconcile(), Some(Step::Prepare(_))));
    world.rotate();
    world.secret = (7, &[1, 2]);
    assert_eq!((world.reconcile(), world.reasons()[0]), (None, "ReserveStake"));
    world.chain.ledger.skip_blocks(EXPIRY_BLOCKS);
    assert_eq!(world.stake_after_step(), 700);
}

#[test]
fn a_secret_cannot_claim_an_account_without_its_keys() {
    let mut world = World::new();
    (world.validator.status, world.secret) = (None, (7, &[1][..]));
    assert_eq!((world.reconcile(), world.reasons()), (None, ["OwnerUnauthorized"; 2]));
    assert_eq!(world.validator.status.unwrap().address, None);
}
