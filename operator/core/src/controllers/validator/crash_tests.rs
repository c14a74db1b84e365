//! Model checks the saga. Between any two of its effects, an operator may crash or a second one may lead concurrently.
//!
//! Production code makes all decisions: [`plan`](super::plan::plan), which calls [`saga::next`](super::saga::next),
//! [`status`](super::report::status), and [`sign`](super::act::sign), whose bytes the node's ledger executes. The rest
//! is modeled:
//!
//! * Consensus ([`TestChain`]): blocks that include a submitted transaction or end an epoch, and transactions that
//!   expire. The chain admits by approval, and the other members vote just before an epoch ends.
//! * The API server: patches and status writes with compare-and-swap.
//! * Two operators. Each reads, acts and reports, and may stop permanently after any of these. Its reads of the
//!   Validator and of the ledger may each be one version old. A lost submission is modeled as a crash before
//!   submitting.
//! * The owner, who at any time deletes the Validator, edits its spec, or removes and restores the Secret.
//!
//! In every state, no two transactions with the same nonce are in flight, the stake never exceeds the most that was
//! requested, and a deleted object has left nothing on the chain. From every state, undisturbed operators reach the
//! owner's latest desired state, or the state that a rejection by the chain leaves. All states within the bounds are
//! visited. Scenarios in which the owner changes the spec midway use one operator at a time.

mod scenario_tests;

use std::{
    cell::RefCell,
    collections::{BTreeMap, HashMap, HashSet, VecDeque, hash_map::Entry},
    hash::{DefaultHasher, Hash as _, Hasher as _},
    sync::Arc,
};

use bizra_ledger::Member;
use bizra_proto::{ceremony::decode_hex, v1};
use bizra_transaction::TransactionId;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::json;

use super::{
    act::{EXPIRY_BLOCKS, Outcome},
    ballots,
    observe::Observed,
    plan::{FINALIZER, Step, plan, tests::owner},
    replacement::RelatedResources,
    report::status,
    test_chain::{self, TestChain, founder, key_of, total_funds},
};
use crate::{
    api::{Network, PendingTransaction, Validator, condition},
    controllers::fixtures::{network, now},
    domain::conditions::{Reason, find, is_true},
    ledger::{Ledger, OwnerQuery, OwnerView},
    probe::ReportedStatus,
};

const OWNER_SEED: u8 = 7;
/// The owners of the other validators, which have so much power that changes are never queued.
const OTHERS: std::ops::Range<u8> = 20..24;
const BALANCE: u64 = 1_000;
const FEE: u64 = 1;

/// Number of epochs that may end at arbitrary times, besides those that the saga waits for. `EPOCHS=1` visits many
/// times more states.
fn epochs() -> u8 {
    std::env::var("EPOCHS").ok().and_then(|epochs| epochs.parse().ok()).unwrap_or(0)
}

fn hash_of(text: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    hasher.finish()
}

/// A value with its hash, which is used to compare states.
#[derive(Debug)]
struct Hashed<T> {
    value: T,
    hash: u64,
}

fn hashed_validator(value: Validator) -> Arc<Hashed<Validator>> {
    let hash = hash_of(&serde_json::to_string(&value).unwrap());
    Arc::new(Hashed { value, hash })
}

/// The chain, and the Network that describes it.
#[derive(Clone, Debug)]
struct Chain {
    ledger: TestChain,
    network: Network,
    /// The owner's state.
    view: OwnerView,
    owner: [u8; 32],
}

fn hashed_chain(ledger: TestChain, network: Network) -> Arc<Hashed<Chain>> {
    let hash = hash_of(&(ledger.fingerprint() + network.spec.minimum_fee.as_deref().unwrap_or_default()));
    let owner = owner(OWNER_SEED).address();
    Arc::new(Hashed { value: Chain { view: ledger.owner(owner), ledger, network, owner: owner.0 }, hash })
}

/// The chain that follows from the hash of a chain and an event.
type Successors = HashMap<(u64, String), Arc<Hashed<Chain>>>;

thread_local! {
    /// Saves executing blocks again, because most states differ only in the operators.
    static SUCCESSORS: RefCell<Successors> = RefCell::default();
}

fn id_of(pending: &PendingTransaction) -> TransactionId {
    TransactionId(decode_hex(&pending.id).unwrap())
}

/// A safeguard for the funds. Each can be disabled to verify that the check detects its absence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Guard {
    /// A status write requires the resource version that it was computed from.
    CompareAndSwap,
    /// A transaction is recorded before it is submitted.
    RecordedFirst,
    /// The finalizer is set before the first transaction.
    AddFinalizer,
    /// A ledger response older than the last recorded step is ignored.
    FreshResponses,
    /// A pending transaction is awaited.
    Pending,
    /// The validator's own step waits for a pending vote.
    PendingVote,
}

/// What the owner may do, each once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OwnerAction {
    Delete,
    Edit(&'static str),
    /// The Secret is deleted or holds another account's key, and is restored at any later time.
    Take(OwnerSecret),
}

/// The state of the owner's Secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum OwnerSecret {
    Good,
    Missing,
    Another,
}

/// An operator in the middle of a reconciliation.
#[derive(Clone, Debug)]
struct InProgress {
    seen: Arc<Hashed<Validator>>,
    reconcile: Arc<Reconcile>,
    has_acted: bool,
}

/// The result of a reconcile.
#[derive(Debug)]
struct Reconcile {
    step: Option<Step>,
    prepared: Option<PendingTransaction>,
    written: Option<Arc<Hashed<Validator>>>,
    id: u64,
}

#[derive(Clone, Debug)]
struct State {
    chain: Arc<Hashed<Chain>>,
    earlier: Arc<Hashed<Chain>>,
    /// Transactions in flight, by ID.
    pool: BTreeMap<String, PendingTransaction>,
    object: Option<Arc<Hashed<Validator>>>,
    previous: Option<Arc<Hashed<Validator>>>,
    operators: [Option<InProgress>; 2],
    secret: OwnerSecret,
    owner_actions: Vec<OwnerAction>,
    expiries: u8,
    epochs: u8,
    /// Maximum number of concurrent operators: two, except when the owner changes the spec during a long saga. That
    /// would visit too many states, and each path is already checked separately with two operators.
    leaders: usize,
    /// The highest stake ever requested.
    max_stake: u64,
}

impl State {
    fn key(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        (self.chain.hash, self.earlier.hash).hash(&mut hasher);
        self.pool.keys().for_each(|id| id.hash(&mut hasher));
        let version = |object: &Option<Arc<Hashed<Validator>>>| object.as_ref().map(|object| object.hash);
        (version(&self.object), version(&self.previous)).hash(&mut hasher);
        for in_progress in &self.operators {
            in_progress
                .as_ref()
                .map(|in_progress| (in_progress.seen.hash, in_progress.reconcile.id, in_progress.has_acted))
                .hash(&mut hasher);
        }
        (self.secret, self.owner_actions.len(), self.expiries, self.epochs, self.max_stake).hash(&mut hasher);
        hasher.finish()
    }

    fn ledger(&self) -> &Chain {
        &self.chain.value
    }

    fn write(&mut self, object: Option<Arc<Hashed<Validator>>>) {
        self.previous = std::mem::replace(&mut self.object, object);
    }

    /// Changes the chain. Equal events must have equal effects.
    fn block(&mut self, event: String, change: impl FnOnce(&mut TestChain)) {
        let chain = SUCCESSORS.with_borrow_mut(|known| {
            Arc::clone(known.entry((self.chain.hash, event)).or_insert_with(|| {
                let Chain { mut ledger, network, .. } = self.chain.value.clone();
                change(&mut ledger);
                hashed_chain(ledger, network)
            }))
        });
        self.pool.retain(|_, pending| may_apply(&chain.value.view, pending));
        self.earlier = std::mem::replace(&mut self.chain, chain);
    }

    /// The other members vote on the Validator's request, and the epoch ends.
    fn end_epoch(&mut self) {
        let object = self.object.clone();
        let event = format!("{:?}", object.as_ref().map(|object| object.hash));
        self.block(event, |ledger| {
            let peers: Vec<Arc<Validator>> = object.iter().map(|object| Arc::new(object.value.clone())).collect();
            let candidates: Vec<_> = ballots::candidates(&peers).map(|(owner, _)| owner).collect();
            for voter in OTHERS.map(owner) {
                let view =
                    ledger.query(OwnerQuery { owner: voter.address(), transaction: None, candidates: &candidates });
                if let Some(ballot) = ballots::next(&view, &voter.address().0, &network("demo-1"), &peers) {
                    ledger.apply(&voter, &ballot, [0; 32]);
                }
            }
            ledger.end_epoch(&[]);
        });
    }

    /// Applies an action of the owner.
    fn apply_owner_action(&mut self, owner_action: OwnerAction) {
        match (owner_action, &self.object) {
            (OwnerAction::Delete, Some(object)) => {
                let mut deleted = object.value.clone();
                deleted.metadata.deletion_timestamp = Some(Time(now()));
                let is_held = deleted.metadata.finalizers.is_some();
                self.write(is_held.then(|| hashed_validator(deleted)));
            }
            (OwnerAction::Edit(what), Some(object)) => {
                let edited = edit(&object.value, what);
                self.max_stake = self.max_stake.max(stake_of(&edited));
                self.write(Some(hashed_validator(edited)));
            }
            (OwnerAction::Take(secret), _) => self.secret = secret,
            (OwnerAction::Delete | OwnerAction::Edit(_), None) => {}
        }
    }

    fn include(&mut self, id: &str) {
        let Some(pending) = self.pool.get(id).cloned() else { return };
        self.block(pending.id.clone(), |ledger| assert!(ledger.include(&pending).is_some(), "{pending:?} is skipped"));
    }
}

/// False if no later block can apply the transaction.
fn may_apply(view: &OwnerView, pending: &PendingTransaction) -> bool {
    pending.expiry_height > view.height.cast_signed() && pending.nonce >= view.nonce.cast_signed()
}

/// The model check of one scenario.
struct Check {
    without: Vec<Guard>,
    reconciles: HashMap<(u64, u64, OwnerSecret), Arc<Reconcile>>,
    known_good: HashSet<u64>,
    goal: fn(&State) -> Result<(), String>,
}

fn edit(validator: &Validator, what: &str) -> Validator {
    let mut edited = validator.clone();
    edited.metadata.generation = edited.metadata.generation.map(|generation| generation + 1);
    match what.parse::<u64>() {
        Ok(_) => what.clone_into(&mut edited.spec.stake),
        Err(_) => what.clone_into(&mut edited.spec.node_ref.name),
    }
    edited
}

fn stake_of(validator: &Validator) -> u64 {
    validator.spec.stake.parse().unwrap()
}

impl Check {
    fn has(&self, guard: Guard) -> bool {
        !self.without.contains(&guard)
    }

    /// Runs the production reconcile up to its first effect, and computes the status that it would write.
    fn reconcile(
        &mut self,
        seen: &Arc<Hashed<Validator>>,
        chain: &Arc<Hashed<Chain>>,
        secret: OwnerSecret,
    ) -> Arc<Reconcile> {
        let input = (seen.hash, chain.hash, secret);
        if let Some(known) = self.reconciles.get(&input) {
            return Arc::clone(known);
        }
        let mut validator = seen.value.clone();
        if !self.has(Guard::AddFinalizer) {
            validator.metadata.finalizers = Some(vec![FINALIZER.to_owned()]);
        }
        if let Some(status) = &mut validator.status {
            if !self.has(Guard::FreshResponses) {
                status.history.iter_mut().for_each(|record| (record.height, record.settled_height) = (None, None));
            }
            let is_vote = status.transaction.as_ref().is_some_and(|pending| pending.step.is_ballot());
            let has_own_step = chain.value.view.validator.reserved_stake != stake_of(&seen.value);
            if !self.has(Guard::Pending) || !self.has(Guard::PendingVote) && is_vote && has_own_step {
                status.transaction = None;
            }
        }
        let node = &validator.spec.node_ref.name;
        let polled = v1::NodeStatus { public_key: hex::encode(key_of(node)), ..Default::default() };
        let pending = validator.status.as_ref().and_then(|status| status.transaction.as_ref());
        let transaction = pending.map(id_of);
        let key = match secret {
            OwnerSecret::Good => Ok(owner(OWNER_SEED)),
            OwnerSecret::Another => Ok(owner(OWNER_SEED + 1)),
            OwnerSecret::Missing => Err(Reason::new(crate::api::Code::SecretMissing, "gone")),
        };
        let mut observed = Observed {
            now: now(),
            network: Some(chain.value.network.clone()),
            genesis: None,
            spares: None,
            reported: ReportedStatus::Status(Box::new(polled)),
            channel: None,
            owner: Some(key),
            older_duplicate: None,
            peers: Vec::new(),
            view: None,
            ledger: Ledger::new(Vec::new()),
            related: RelatedResources::default(),
            is_early: false,
        };
        let query = |owner| Ok(chain.value.ledger.query(OwnerQuery { owner, transaction, candidates: &[] }));
        observed.view = observed.address(&validator).map(query);
        let plan = plan(&validator, &observed);
        let prepared = match (&plan.step, &observed.owner, &observed.view) {
            (Some(Step::Prepare(wanted)), Some(Ok(owner)), Some(Ok(view))) => {
                Some(test_chain::sign(&validator, view, owner, (wanted, key_of(node))))
            }
            _ => None,
        };
        let outcome = prepared.clone().map_or(Outcome::Done, |prepared| Outcome::Prepared(Box::new(prepared)));
        let mut written = seen.value.clone();
        written.status = Some(status(&seen.value, &observed, &plan, Ok(&outcome)));
        let written = (written.status != seen.value.status).then(|| hashed_validator(written));
        let version = written.as_ref().map(|written| written.hash);
        let id = hash_of(&format!("{:?} {:?} {version:?}", plan.step, prepared));
        let reconcile = Arc::new(Reconcile { step: plan.step, prepared, written, id });
        self.reconciles.insert(input, Arc::clone(&reconcile));
        reconcile
    }

    fn submit(state: &mut State, pending: &PendingTransaction) -> Result<(), String> {
        if !may_apply(&state.ledger().view, pending) {
            return Ok(());
        }
        let rival = state.pool.values().find(|other| other.nonce == pending.nonce && other.id != pending.id);
        if let Some(rival) = rival {
            return Err(format!(
                "two transactions of nonce {}: {:?} and {:?}",
                pending.nonce, rival.step, pending.step
            ));
        }
        state.pool.insert(pending.id.clone(), pending.clone());
        Ok(())
    }

    /// The effect of a reconciliation's step, before its report.
    fn act(&self, state: &mut State, operator: usize) -> Result<(), String> {
        let Some(in_progress) = &mut state.operators[operator] else { return Ok(()) };
        if in_progress.has_acted {
            return Ok(());
        }
        in_progress.has_acted = true;
        let (seen, reconcile) = (Arc::clone(&in_progress.seen), Arc::clone(&in_progress.reconcile));
        let is_unchanged = state.object.as_ref().is_some_and(|object| object.hash == seen.hash);
        match &reconcile.step {
            Some(Step::AddFinalizer) if is_unchanged => {
                let mut held = seen.value.clone();
                held.metadata.finalizers = Some(vec![FINALIZER.to_owned()]);
                state.write(Some(hashed_validator(held)));
            }
            Some(Step::RemoveFinalizer) if is_unchanged => {
                let mut free = seen.value.clone();
                free.metadata.finalizers = None;
                let is_gone = free.metadata.deletion_timestamp.is_some();
                state.write((!is_gone).then(|| hashed_validator(free)));
            }
            Some(Step::AddFinalizer | Step::RemoveFinalizer) => state.operators[operator] = None,
            Some(Step::Submit(pending)) => Self::submit(state, pending)?,
            Some(Step::Prepare(_)) if !self.has(Guard::RecordedFirst) => {
                if let Some(prepared) = &reconcile.prepared {
                    Self::submit(state, prepared)?;
                }
            }
            // There is no node to be replaced here, and no spare owner.
            Some(Step::Prepare(_) | Step::Fund(_) | Step::Write(..)) | None => {}
        }
        if reconcile.step == Some(Step::RemoveFinalizer) || reconcile.written.is_none() {
            state.operators[operator] = None;
        }
        Ok(())
    }

    fn report(&self, state: &mut State, operator: usize) {
        let Some(in_progress) = state.operators[operator].take() else { return };
        let Some(written) = &in_progress.reconcile.written else { return };
        let version = state.object.as_ref().map(|object| object.hash);
        if version == Some(in_progress.seen.hash) || (version.is_some() && !self.has(Guard::CompareAndSwap)) {
            state.write(Some(Arc::clone(written)));
        }
    }

    fn begin(
        &mut self,
        state: &State,
        operator: usize,
        seen: &Arc<Hashed<Validator>>,
        chain: &Arc<Hashed<Chain>>,
    ) -> State {
        let reconcile = self.reconcile(seen, chain, state.secret);
        let mut next = state.clone();
        let has_acted = match &reconcile.step {
            Some(Step::AddFinalizer | Step::RemoveFinalizer | Step::Submit(_)) => false,
            Some(Step::Prepare(_)) => self.has(Guard::RecordedFirst),
            Some(Step::Fund(_) | Step::Write(..)) | None => true,
        };
        let is_idle = has_acted && reconcile.written.is_none();
        next.operators[operator] = (!is_idle).then(|| InProgress { seen: Arc::clone(seen), reconcile, has_acted });
        next
    }

    /// True if no actor can make progress until an epoch ends.
    fn waits(&mut self, state: &State) -> bool {
        let is_quiet = state.operators.iter().all(Option::is_none) && state.pool.is_empty();
        // While the owner may still change the spec, an active validator is not waiting for anything.
        let goal = if state.owner_actions.is_empty() { self.goal } else { validates };
        let Some(object) = state.object.as_ref().filter(|_| is_quiet && goal(state).is_err()) else {
            return false;
        };
        let reconcile = self.reconcile(object, &state.chain, state.secret);
        reconcile.step.is_none() && reconcile.written.is_none() && state.secret == OwnerSecret::Good
    }

    /// Every state that may come next.
    fn successors(&mut self, state: &State) -> Result<Vec<(String, State)>, String> {
        let mut next = Vec::new();
        let mut add = |what: String, state: State| next.push((what, state));
        for operator in 0..state.leaders {
            let Some(in_progress) = &state.operators[operator] else {
                // Both operators can read the same state, so it suffices to pair one active operator with an idle one.
                if operator == 1 && state.operators[0].is_none() {
                    continue;
                }
                for (age, seen) in [("", &state.object), ("former ", &state.previous)] {
                    let Some(seen) = seen else { continue };
                    for (old, chain) in [("", &state.chain), ("earlier ", &state.earlier)] {
                        if !old.is_empty() && state.earlier.hash == state.chain.hash {
                            continue;
                        }
                        let what = format!("{operator} reads the {age}object and the {old}chain");
                        let begun = self.begin(state, operator, seen, chain);
                        add(what, begun);
                    }
                }
                continue;
            };
            if in_progress.has_acted {
                // A crash before the first effect is unobservable.
                let mut crashed = state.clone();
                crashed.operators[operator] = None;
                add(format!("{operator} dies"), crashed);
                let mut reported = state.clone();
                self.report(&mut reported, operator);
                add(format!("{operator} reports"), reported);
            } else {
                let mut acted = state.clone();
                self.act(&mut acted, operator)?;
                add(format!("{operator} does {:?}", in_progress.reconcile.step), acted);
            }
        }
        for id in state.pool.keys() {
            let mut included = state.clone();
            included.include(id);
            add("a transaction is included".to_owned(), included);
        }
        if self.waits(state) {
            let mut later = state.clone();
            later.end_epoch();
            add("the epoch that is waited for ends".to_owned(), later);
        }
        if state.epochs > 0 {
            let mut later = state.clone();
            later.epochs -= 1;
            later.end_epoch();
            add("an epoch ends".to_owned(), later);
        }
        if state.expiries > 0 && !state.pool.is_empty() {
            let mut later = state.clone();
            later.expiries -= 1;
            later.block("expiry".to_owned(), |chain| chain.ledger.skip_blocks(EXPIRY_BLOCKS));
            add("the transactions in flight expire".to_owned(), later);
        }
        if state.secret != OwnerSecret::Good {
            let mut back = state.clone();
            back.secret = OwnerSecret::Good;
            add("the Secret is back".to_owned(), back);
        }
        if let [owner_action, rest @ ..] = &state.owner_actions[..] {
            let mut after = State { owner_actions: rest.to_vec(), ..state.clone() };
            after.apply_owner_action(*owner_action);
            add(format!("the owner: {owner_action:?}"), after);
        }
        Ok(next)
    }

    /// Checks the invariants.
    fn check_invariants(state: &State) -> Result<(), String> {
        let ledger = state.ledger();
        let funds = total_funds(&ledger.view) + ledger.ledger.fees();
        if funds != BALANCE {
            return Err(format!("{funds} of {BALANCE} are left"));
        }
        let validator = &ledger.view.validator;
        if validator.reserved_stake > state.max_stake {
            return Err(format!("{} are staked, but {} were requested", validator.reserved_stake, state.max_stake));
        }
        let is_left = validator.reserved_stake > 0 || !validator.unbonding.is_empty() || validator.registered;
        if state.object.is_none() && (is_left || !state.pool.is_empty()) {
            return Err(format!("the object is gone and left {validator:?}"));
        }
        Ok(())
    }

    /// Applies all remaining owner actions and restores the Secret, then runs one undisturbed operator and the chain
    /// until the state is stable.
    fn settle(&mut self, state: &State) -> Result<State, String> {
        let mut state = state.clone();
        let mut passed = Vec::new();
        for owner_action in std::mem::take(&mut state.owner_actions) {
            state.apply_owner_action(owner_action);
        }
        state.secret = OwnerSecret::Good;
        state.operators = [None, None];
        (state.expiries, state.epochs) = (0, 0);
        for _ in 0..96 {
            if self.known_good.contains(&state.key()) {
                break;
            }
            passed.push(state.key());
            let before = state.key();
            if let Some(object) = state.object.clone() {
                let chain = Arc::clone(&state.chain);
                state = self.begin(&state, 0, &object, &chain);
                self.act(&mut state, 0)?;
                self.report(&mut state, 0);
            }
            let waiting: Vec<String> = state.pool.keys().cloned().collect();
            for id in &waiting {
                state.include(id);
            }
            // The progress of an idle chain is not a distinct state here.
            state.earlier = Arc::clone(&state.chain);
            state.previous.clone_from(&state.object);
            if state.key() == before {
                if (self.goal)(&state).is_ok() {
                    break;
                }
                state.end_epoch();
                state.earlier = Arc::clone(&state.chain);
            }
        }
        if !self.known_good.contains(&state.key()) {
            (self.goal)(&state)?;
        }
        self.known_good.extend(passed);
        Ok(state)
    }

    /// Visits all states. Returns the first violation with its trace.
    fn run(&mut self, start: State) -> Result<usize, String> {
        let mut came_from: HashMap<u64, (u64, String)> = HashMap::new();
        came_from.insert(start.key(), (0, "begin".to_owned()));
        let mut waiting = VecDeque::from([start]);
        let trace_to = |came_from: &HashMap<u64, (u64, String)>, mut key: u64| {
            let mut trace = Vec::new();
            while let Some((from, what)) = came_from.get(&key) {
                trace.push(what.clone());
                key = *from;
            }
            trace.reverse();
            trace.join("\n  ")
        };
        while let Some(state) = waiting.pop_front() {
            let key = state.key();
            let checked = Self::check_invariants(&state).and_then(|()| self.settle(&state).map(|_| ()));
            let successors = checked.and_then(|()| self.successors(&state));
            let successors = successors.map_err(|violation| format!("{violation}\n  {}", trace_to(&came_from, key)))?;
            for (what, next) in successors {
                let next_key = next.key();
                if let Entry::Vacant(entry) = came_from.entry(next_key) {
                    entry.insert((key, what));
                    waiting.push_back(next);
                }
            }
            assert!(came_from.len() < 2_000_000, "the bounds are too wide");
        }
        Ok(came_from.len())
    }
}

fn expect(holds: bool, state: &State) -> Result<(), String> {
    let status = state.object.as_ref().map(|object| &object.value.status);
    if holds { Ok(()) } else { Err(format!("it ends with {:?} and {status:?}", state.ledger().view)) }
}

/// The validator is active with the spec's node and stake, and the status reports that.
fn validates(state: &State) -> Result<(), String> {
    let Some(object) = &state.object else { return expect(false, state) };
    let view = &state.ledger().view;
    let key = key_of(&object.value.spec.node_ref.name);
    let is_member = view.member(&state.ledger().owner).is_some_and(|member| member.consensus_key == key);
    let status = object.value.status.clone().unwrap_or_default();
    let is_staked = view.validator.reserved_stake == stake_of(&object.value) && view.validator.unbonding.is_empty();
    expect(is_member && is_staked && is_true(&status.conditions, condition::READY), state)
}
