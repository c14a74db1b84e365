//! Runs the sagas of all Validators of a network together, on the node's ledger.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bizra_proto::{
    ceremony::{Genesis, GenesisAccount, decode_hex},
    parameters::Parameters,
    policy::Policy,
    v1::{self, GetValidatorResponse},
};
use bizra_simplex::Protocol;
use bizra_transaction::{Address, TransactionId};
use serde_json::json;

use super::{
    act::{self, Outcome},
    ballots::candidates,
    funding::{self, Spare},
    observe::Observed,
    plan::{FINALIZER, Step, plan, tests as plans},
    report::status,
    saga::Operation,
    test_chain::{self, TestChain, founder, key_of},
};
use crate::{
    api::{self, Code, Network, PendingTransaction, SagaStep, Validator, ValidatorStatus, condition},
    chain,
    controllers::{
        fixtures::{deleting, network, seed},
        network::owners,
    },
    domain::conditions::{Reason, find},
    ledger::{OwnerKey, OwnerQuery, OwnerView},
    probe::ReportedStatus,
    resources::controlled_by,
};

/// The stake for one unit of power.
pub(super) const PRICE: u64 = 1_000;
/// The balance of every owner in the genesis.
pub(super) const BALANCE: u64 = 5_000;
/// An account that no Validator names.
pub(super) const OUTSIDER: usize = 9;

pub(super) fn name(ordinal: usize) -> String {
    format!("demo-v{ordinal}")
}

pub(super) fn address(ordinal: usize) -> Address {
    seed().owner(&name(ordinal)).address()
}

/// A genesis without accounts.
fn genesis(validators: usize, protocol: Protocol) -> Genesis {
    let protocol_version = protocol.version().0;
    let parameters = Parameters { stake_per_power: PRICE, protocol_version, ..test_chain::parameters() };
    chain::fixtures::genesis((0..validators).map(|ordinal| key_of(&name(ordinal))), 1, parameters)
}

/// What goes wrong in a reconcile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    /// The nodes respond with the state before the last change.
    StaleChain,
    /// The same, but with the current sets and policy, which nodes do not serve by height.
    StaleHeight,
    /// The operator crashes before it writes the status.
    Crash,
    /// No node receives the transaction.
    LostSubmission,
}

pub(super) struct World {
    pub chain: TestChain,
    earlier: TestChain,
    pub network: Network,
    pub validators: BTreeMap<usize, Validator>,
    genesis: Genesis,
    /// Submitted transactions, by Validator, sending spare owner and nonce.
    pool: BTreeMap<(usize, Option<String>, i64), PendingTransaction>,
    /// The reason with which the nodes reject every transaction.
    pub rejection: Option<&'static str>,
    /// Nodes that have a new volume, and thus another key.
    pub wiped: BTreeSet<usize>,
    /// Validators whose owner key the operator cannot read.
    pub keyless: BTreeSet<usize>,
    /// Nodes that miss their turns.
    pub silent: Vec<&'static str>,
    /// Every transaction of a Validator's owner that took effect.
    pub applied: BTreeMap<usize, Vec<SagaStep>>,
    /// Every submitted transaction.
    pub signed: Vec<Vec<u8>>,
}

impl World {
    /// A network of four whose genesis has the policy of this spec.
    pub(super) fn new(admission: api::Admission, minimum_fee: u64) -> Self {
        Self::at(Protocol::LATEST, admission, minimum_fee)
    }

    /// The same at this protocol version.
    pub(super) fn at(protocol: Protocol, admission: api::Admission, minimum_fee: u64) -> Self {
        let mut network = network("demo-1");
        network.spec.admission = admission;
        network.spec.minimum_fee = Some(minimum_fee.to_string());
        let policy = network.spec.genesis_policy();
        Self::start(network, protocol, policy)
    }

    pub(super) fn start(network: Network, protocol: Protocol, policy: Policy) -> Self {
        let account = |ordinal| GenesisAccount { address: address(ordinal).to_string(), balance: BALANCE.to_string() };
        let genesis = Genesis { accounts: (4..=OUTSIDER).map(account).collect(), ..genesis(4, protocol) };
        let mut world = Self::with_genesis(network, genesis, policy);
        (0..4).for_each(|ordinal| world.create(ordinal));
        world
    }

    /// A network with the accounts and the Validators that the operator creates for this spec.
    pub(super) fn endowed(network: Network, protocol: Protocol) -> Self {
        let count = usize::try_from(network.spec.validators).unwrap();
        let policy = network.spec.genesis_policy();
        let mut genesis = genesis(count, protocol);
        genesis.accounts = owners::endow(&mut genesis.validators, &network, &genesis.parameters, policy, &seed());

        let mut world = Self::with_genesis(network, genesis, policy);
        (0..count).for_each(|ordinal| world.create_own(ordinal));
        world.settle();
        world
    }

    fn with_genesis(network: Network, genesis: Genesis, policy: Policy) -> Self {
        let founders = genesis.validators.iter().map(|one| founder(&seed().owner(&one.name), &one.name, 1)).collect();
        let balance = |account: &GenesisAccount| (account.address.parse().unwrap(), account.balance().unwrap());
        let funds: Vec<_> = genesis.accounts.iter().map(balance).collect();
        let chain = TestChain::new(founders, &funds, genesis.parameters, policy);
        Self {
            earlier: chain.clone(),
            chain,
            network,
            genesis,
            validators: BTreeMap::new(),
            pool: BTreeMap::new(),
            rejection: None,
            wiped: BTreeSet::new(),
            keyless: BTreeSet::new(),
            silent: Vec::new(),
            applied: BTreeMap::new(),
            signed: Vec::new(),
        }
    }

    /// Creates a Validator that the Network controls.
    pub(super) fn create_own(&mut self, ordinal: usize) {
        self.create(ordinal);
        let metadata = &mut self.validators.get_mut(&ordinal).unwrap().metadata;
        metadata.name = Some(name(ordinal));
        metadata.owner_references = Some(vec![controlled_by(&self.network)]);
    }

    /// Creates a Validator as a user does.
    pub(super) fn create(&mut self, ordinal: usize) {
        let spec = json!({"nodeRef": {"name": name(ordinal)}, "owner": null, "stake": PRICE.to_string()});
        self.validators.insert(ordinal, plans::validator(&spec));
    }

    pub(super) fn delete(&mut self, ordinal: usize) {
        let validator = self.validators.remove(&ordinal).unwrap();
        self.validators.insert(ordinal, deleting(validator));
    }

    /// The key of a node.
    pub(super) fn key(&self, ordinal: usize) -> [u8; 32] {
        let volume = if self.wiped.contains(&ordinal) { "-wiped" } else { "" };
        key_of(&(name(ordinal) + volume))
    }

    fn observe(&self, ordinal: usize, fault: Option<Fault>) -> Observed {
        let validator = &self.validators[&ordinal];
        let peers: Vec<_> = self.validators.values().cloned().map(Arc::new).collect();
        let candidates: Vec<_> = candidates(&peers).map(|(owner, _)| owner).collect();
        let pending = validator.status.as_ref().and_then(|status| status.transaction.as_ref());
        let transaction = pending.map(|pending| TransactionId(decode_hex(&pending.id).unwrap()));
        let query = OwnerQuery { owner: address(ordinal), transaction, candidates: &candidates };

        let is_stale = matches!(fault, Some(Fault::StaleChain | Fault::StaleHeight));
        let chain = if is_stale { &self.earlier } else { &self.chain };
        let mut view = chain.query(query);
        if fault == Some(Fault::StaleHeight) {
            let OwnerView { set, before, policy, .. } = self.chain.query(query);
            view = OwnerView { set, before, policy, ..view };
        }

        let missing = Reason::new(Code::SecretMissing, "");
        let polled = v1::NodeStatus { public_key: hex::encode(self.key(ordinal)), ..Default::default() };
        let mut observed = Observed {
            network: Some(self.network.clone()),
            genesis: Some(self.genesis.clone()),
            reported: ReportedStatus::Status(Box::new(polled)),
            owner: Some(if self.keyless.contains(&ordinal) { Err(missing) } else { Ok(seed().owner(&name(ordinal))) }),
            peers,
            view: Some(Ok(view)),
            ..plans::observed(0)
        };

        if plan(validator, &observed).needs_spares {
            let keys = funding::spare_keys(validator, &self.genesis, &observed.peers, &seed());
            let spare = |key: OwnerKey| Spare { funds: chain.funds(key.address()), key };
            observed.spares = Some(keys.into_iter().map(spare).collect());
        }
        observed
    }

    pub(super) fn reconcile(&mut self, ordinal: usize, fault: Option<Fault>) {
        let Some(mut validator) = self.validators.get(&ordinal).cloned() else { return };
        let observed = self.observe(ordinal, fault);
        let plan = plan(&validator, &observed);

        let mut outcome = Outcome::Done;
        match &plan.step {
            Some(Step::AddFinalizer) => validator.metadata.finalizers = Some(vec![FINALIZER.to_owned()]),
            Some(Step::RemoveFinalizer) => return drop(self.validators.remove(&ordinal)),
            Some(Step::Prepare(operation)) => {
                let view = observed.view.clone().unwrap().unwrap();
                let owner = seed().owner(&name(ordinal));
                let pending = test_chain::sign(&validator, &view, &owner, (operation, self.key(ordinal)));
                outcome = Outcome::Prepared(Box::new(pending));
            }
            Some(Step::Fund(transfer)) => outcome = act::prepare_transfer(&validator, &observed, *transfer).unwrap(),
            Some(Step::Submit(pending)) if fault != Some(Fault::LostSubmission) => {
                outcome = self.submit(ordinal, pending);
            }
            Some(Step::Submit(_) | Step::Write(..)) | None => {}
        }

        if fault != Some(Fault::Crash) {
            validator.status = Some(status(&validator, &observed, &plan, Ok(&outcome)));
        }
        self.validators.insert(ordinal, validator);
    }

    fn submit(&mut self, ordinal: usize, pending: &PendingTransaction) -> Outcome {
        if let Some(rejection) = self.rejection {
            return Outcome::Rejected(rejection.to_owned());
        }
        self.signed.push(hex::decode(&pending.bytes).unwrap());
        let rival = self.pool.insert((ordinal, pending.spare_owner.clone(), pending.nonce), pending.clone());
        assert!(rival.as_ref().is_none_or(|rival| rival.id == pending.id), "{rival:?} has the nonce of {pending:?}");
        Outcome::Done
    }

    /// Executes the submitted transactions.
    pub(super) fn finalize(&mut self) {
        self.earlier = self.chain.clone();
        for ((ordinal, ..), pending) in std::mem::take(&mut self.pool) {
            let receipts = self.chain.ledger.receipts().len();
            let has_succeeded = self.chain.include(&pending).is_some_and(|receipt| receipt.failure.is_empty());
            if has_succeeded && pending.spare_owner.is_none() && self.chain.ledger.receipts().len() > receipts {
                self.applied.entry(ordinal).or_default().push(pending.step);
            }
        }
    }

    pub(super) fn end_epoch(&mut self) {
        self.earlier = self.chain.clone();
        self.chain.end_epoch(&self.silent);
    }

    /// Reconciles until nothing happens any more within this epoch.
    pub(super) fn settle(&mut self) {
        for _ in 0..200 {
            let before = self.validators.clone();
            for ordinal in before.keys() {
                self.reconcile(*ordinal, None);
            }
            if self.pool.is_empty() && self.validators == before {
                return;
            }
            self.finalize();
        }
        panic!("the sagas keep sending: {:?}", self.pool);
    }

    pub(super) fn run(&mut self, epochs: usize) {
        for _ in 0..epochs {
            self.settle();
            self.end_epoch();
        }
        self.settle();
    }

    /// Runs until this many eras have ended.
    pub(super) fn run_eras(&mut self, eras: u64) {
        let last = self.chain.era() + eras;
        while self.chain.era() < last {
            self.run(1);
        }
    }

    /// Applies these events, each of which is an ordinal and a number below 16.
    pub(super) fn disturb(&mut self, events: &[(usize, u8)]) {
        for &(ordinal, event) in events {
            match event {
                0 if ordinal == 0 => self.end_epoch(),
                0..=2 => self.finalize(),
                3 => self.reconcile(ordinal, Some(Fault::StaleChain)),
                4 => self.reconcile(ordinal, Some(Fault::StaleHeight)),
                5 => self.reconcile(ordinal, Some(Fault::Crash)),
                6 => self.reconcile(ordinal, Some(Fault::LostSubmission)),
                _ => self.reconcile(ordinal, None),
            }
        }
    }

    pub(super) fn status(&self, ordinal: usize) -> ValidatorStatus {
        self.validators[&ordinal].status.clone().unwrap()
    }

    pub(super) fn ready(&self, ordinal: usize) -> Reason {
        let ready = find(&self.status(ordinal).conditions, condition::READY).unwrap().clone();
        Reason::new(Code::of(&ready.reason), ready.message)
    }

    pub(super) fn powers(&self) -> Vec<u64> {
        self.chain.owner(address(0)).set.members.iter().map(|member| member.power).collect()
    }

    pub(super) fn record(&self, ordinal: usize) -> GetValidatorResponse {
        self.chain.owner(address(ordinal)).validator
    }

    /// Sends a transaction outside the operator.
    pub(super) fn send(&mut self, ordinal: usize, operation: &Operation) {
        self.chain.apply(&seed().owner(&name(ordinal)), operation, key_of(&name(ordinal)));
    }

    pub(super) fn steps(&self, ordinal: usize) -> Vec<SagaStep> {
        self.applied.get(&ordinal).cloned().unwrap_or_default()
    }
}
