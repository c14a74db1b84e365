//! The initial states and goals that the model check explores.

use bizra_proto::parameters::Parameters;
use bizra_simplex::Protocol;

use super::*;

fn fresh() -> Validator {
    serde_json::from_value(json!({
        "apiVersion": "bizra.io/v1alpha1", "kind": "Validator",
        "metadata": {"name": "fifth", "namespace": "default", "uid": "v-1", "generation": 1},
        "spec": {
            "networkRef": {"name": "demo"}, "nodeRef": {"name": "reader-0"}, "owner": {"secretName": "owner"},
            "stake": "600", "fee": FEE.to_string(),
        },
    }))
    .unwrap()
}

fn check(without: &[Guard], goal: fn(&State) -> Result<(), String>) -> Check {
    Check { without: without.to_vec(), reconciles: HashMap::new(), known_good: HashSet::new(), goal }
}

fn start(owner_actions: &[OwnerAction]) -> State {
    start_beside(|_| {}, owner_actions)
}

/// The initial state, in which `adjust` has changed one of the other validators.
fn start_beside(adjust: fn(&mut Member), owner_actions: &[OwnerAction]) -> State {
    start_at(Protocol::LATEST, adjust, owner_actions)
}

fn start_at(protocol: Protocol, adjust: fn(&mut Member), owner_actions: &[OwnerAction]) -> State {
    let parameters = Parameters { protocol_version: protocol.version().0, ..test_chain::parameters() };
    let mut others: Vec<Member> =
        OTHERS.map(|seed| founder(&owner(seed), &format!("other-{seed}"), 1_000_000)).collect();
    adjust(&mut others[0]);
    let (funds, network) = ([(owner(OWNER_SEED).address(), BALANCE)], network("demo-1"));
    let chain = hashed_chain(TestChain::new(others, &funds, parameters, network.spec.genesis_policy()), network);
    State {
        earlier: Arc::clone(&chain),
        chain,
        pool: BTreeMap::new(),
        object: Some(hashed_validator(fresh())),
        previous: None,
        operators: [None, None],
        secret: OwnerSecret::Good,
        owner_actions: owner_actions.to_vec(),
        expiries: 1,
        epochs: epochs(),
        leaders: if owner_actions.is_empty() { 2 } else { 1 },
        max_stake: 600,
    }
}

/// A state in which the validator is active, with the owner's next requests.
fn joined(edits: &[&'static str], owner_actions: &[OwnerAction]) -> State {
    let mut state = check(&[], validates).settle(&start(&[])).unwrap();
    // Another test covers the path to this state.
    let mut object = state.object.clone().unwrap().value.clone();
    object.status.as_mut().unwrap().history.drain(..2);
    for what in edits {
        object = edit(&object, what);
        state.max_stake = state.max_stake.max(stake_of(&object));
    }
    state.object = Some(hashed_validator(object));
    state.previous = None;
    state.owner_actions = owner_actions.to_vec();
    state.leaders = if owner_actions.is_empty() { 2 } else { 1 };
    (state.expiries, state.epochs) = (1, epochs());
    state
}

/// The Validator is deleted, and all funds except fees are on the balance.
fn is_gone(state: &State) -> Result<(), String> {
    let ledger = state.ledger();
    let is_out = !ledger.view.may_vote(&ledger.owner) && ledger.view.validator.power_limit == 0;
    expect(state.object.is_none() && is_out && ledger.view.balance + ledger.ledger.fees() == BALANCE, state)
}

/// The chain rejected a step, everything is rolled back, and the status reports that.
fn is_rolled_back(state: &State) -> Result<(), String> {
    let ledger = state.ledger();
    let Some(status) = state.object.as_ref().and_then(|object| object.value.status.as_ref()) else {
        return expect(false, state);
    };
    let stalled = find(&status.conditions, condition::STALLED);
    let is_reported = stalled.is_some_and(|stalled| stalled.reason == "KeyInUse" || stalled.reason == "NameTaken");
    let is_back = ledger.view.balance + ledger.ledger.fees() == BALANCE && !ledger.view.validator.registered;
    expect(is_reported && is_back && status.transaction.is_none(), state)
}

fn assert_holds(what: &str, start: State, goal: fn(&State) -> Result<(), String>) {
    let mut check = check(&[], goal);
    match check.run(start) {
        Ok(states) => {
            println!("{what}: {states} states, {} reconciles by production code", check.reconciles.len());
            assert!(states > 100, "{what}: {states}");
        }
        Err(violation) => panic!("{what}: {violation}"),
    }
}

/// Asserts that disabling this safeguard causes a violation.
fn assert_violated(guard: Guard, start: State, goal: fn(&State) -> Result<(), String>, violation: &str) {
    let found = check(&[guard], goal).run(State { epochs: 1, leaders: 2, ..start });
    assert!(found.as_ref().is_err_and(|found| found.contains(violation)), "{found:?}");
}

#[test]
fn a_validator_joins_exactly_once_despite_operator_crashes() {
    assert_holds("join", start(&[]), validates);
}

#[test]
fn a_stake_change_completes_despite_operator_crashes() {
    assert_holds("more", joined(&["700"], &[]), validates);
    assert_holds("less", joined(&["200"], &[]), validates);
}

#[test]
fn a_validator_moves_with_its_stake_despite_operator_crashes() {
    assert_holds("move", joined(&["reader-1"], &[]), validates);
}

#[test]
fn deletion_at_any_point_returns_the_stake() {
    assert_holds("leave", joined(&[], &[OwnerAction::Delete]), is_gone);
    assert_holds("deleted while joining", start(&[OwnerAction::Delete]), is_gone);
}

#[test]
fn joining_and_leaving_do_not_depend_on_early_cutoffs() {
    assert_holds("version 6", start_at(Protocol::V6, |_| {}, &[OwnerAction::Delete]), is_gone);
}

#[test]
fn a_rejection_is_rolled_back_despite_operator_crashes() {
    assert_holds("NameTaken", start_beside(|other| other.name = "reader-0".to_owned(), &[]), is_rolled_back);
    assert_holds("KeyInUse", start_beside(|other| other.consensus_key = key_of("reader-0"), &[]), is_rolled_back);
}

/// A state in which the validator is active, and the Network asks for another minimum fee.
fn voting(owner_actions: &[OwnerAction]) -> State {
    let mut state = joined(&[], owner_actions);
    let Chain { ledger, mut network, .. } = state.chain.value.clone();
    network.spec.minimum_fee = Some("9".to_owned());
    state.chain = hashed_chain(ledger, network);
    state.earlier = Arc::clone(&state.chain);
    state
}

fn has_voted(state: &State) -> Result<(), String> {
    let vote = state.ledger().view.validator.policy_vote.clone();
    validates(state).and_then(|()| expect(vote.is_some_and(|vote| vote.minimum_fee == 9), state))
}

#[test]
fn a_vote_neither_repeats_nor_displaces_a_stake_transaction() {
    assert_holds("vote", voting(&[]), has_voted);
    assert_holds("more stake during a vote", voting(&[OwnerAction::Edit("700")]), has_voted);
}

#[test]
fn the_saga_resumes_after_a_spec_change_or_a_missing_secret() {
    assert_holds("another stake", start(&[OwnerAction::Edit("300")]), validates);
    assert_holds("another node", start(&[OwnerAction::Edit("reader-1")]), validates);
    for secret in [OwnerSecret::Missing, OwnerSecret::Another] {
        assert_holds("no Secret", start(&[OwnerAction::Take(secret)]), validates);
    }
    let both = [OwnerAction::Take(OwnerSecret::Missing), OwnerAction::Delete];
    assert_holds("no Secret, and deleted", start(&both), is_gone);
}

#[test]
fn disabling_any_safeguard_causes_a_violation() {
    let rivals = "two transactions of nonce";
    assert_violated(Guard::CompareAndSwap, start(&[]), validates, rivals);
    assert_violated(Guard::RecordedFirst, start(&[]), validates, rivals);
    assert_violated(Guard::Pending, start(&[]), validates, "it ends with");
    assert_violated(Guard::PendingVote, voting(&[OwnerAction::Edit("700")]), has_voted, rivals);
    assert_violated(Guard::AddFinalizer, start(&[OwnerAction::Delete]), is_gone, "it ends with");
    let stalled = [OwnerAction::Take(OwnerSecret::Missing), OwnerAction::Delete];
    assert_violated(Guard::FreshResponses, start(&stalled), is_gone, "the object is gone and left");
}
