//! T3, T4, R3: when a leader proposes, when a follower times out, and what is resent in the meantime.

use crate::cluster::isolated::{
    Isolated, block, broadcasts, builds, built, fetches, nullification, proposal, signed, signs, timer, vote,
};
use crate::cluster::{certificate, config, genesis};
use bizra_simplex::types::{Digest, Height, Millis, View};
use bizra_simplex::{Block, Config, Effect, Event, Message, Record, Safety, State, VoteKind, WALK_BLOCKS_MAX, Want};

fn first() -> Block {
    block(&genesis().block, 1)
}

fn nullify(view: u64) -> bizra_simplex::Vote {
    vote(VoteKind::Nullify, view, Digest::default())
}

fn notarization(view: u64) -> bizra_simplex::Certificate {
    certificate(VoteKind::Notarize, view, Digest([view as u8; 32]))
}

/// T4.
#[test]
fn a_leader_proposes_a_min_view_after_the_last_proposal_with_work_and_a_heartbeat_without() {
    for (work, due) in [(true, 25), (false, 1_000)] {
        let mut leader = Isolated::signing(1);
        let armed = timer(&leader.step(Event::Work(work))).unwrap_or(1_000);
        assert_eq!(armed, due);
        assert_eq!(builds(&leader.tick(due - 1)), []);
        assert_eq!(builds(&leader.tick(due)), [(View(1), genesis().digest, Vec::new())]);
        assert_eq!(builds(&leader.tick(due + 1)), [], "asked once");
    }
    // Work that has been ordered in the meantime no longer hurries the leader.
    let mut leader = Isolated::signing(1);
    leader.step(Event::Work(true));
    leader.step(Event::Work(false));
    assert_eq!(builds(&leader.tick(999)), []);
    // The end of the work cancels an unanswered request, which is repeated when a proposal is due.
    let mut leader = Isolated::signing(1);
    leader.step(Event::Work(true));
    assert_eq!(builds(&leader.tick(25)).len(), 1);
    assert_eq!(builds(&leader.step(Event::Work(false))), []);
    assert_eq!(builds(&leader.step(Event::Work(true))).len(), 1);
    // Only the current leader proposes.
    for other in [0, 2, 3] {
        assert_eq!(builds(&Isolated::signing(other).tick(1_000)), []);
    }
}

/// T4.
#[test]
fn a_leader_counts_from_the_proposal_before_not_from_when_it_entered_the_view() {
    let mut leader = Isolated::signing(2);
    leader.step(Event::Work(true));
    leader.now = 100;
    leader.receive(proposal(&first(), 0));
    leader.now = 110;
    let effects = leader.receive(certificate(VoteKind::Notarize, 1, first().digest()));
    assert_eq!((builds(&effects).len(), timer(&effects)), (0, Some(125)));
    assert_eq!(builds(&leader.tick(124)), []);
    assert_eq!(builds(&leader.tick(125)), [(View(2), first().digest(), vec![first()])]);
}

/// T4: a follower's timer starts when there is work, and at the latest one heartbeat after it enters the view.
#[test]
fn a_followers_timeout_starts_when_it_first_has_work_in_the_view() {
    for (work_since, due) in [(None, 2_000), (Some(0), 1_000), (Some(300), 1_300), (Some(1_500), 2_000)] {
        let mut follower = Isolated::signing(0);
        if let Some(since) = work_since {
            follower.now = since;
            follower.feed(Event::Work(true));
            follower.now = since + 1;
            follower.feed(Event::Work(true));
        }
        assert_eq!(signs(&follower.tick(due - 1)), [], "{work_since:?}");
        assert_eq!(signs(&follower.tick(due)), [nullify(1)], "{work_since:?}");
        assert_eq!(signs(&follower.tick(due + 1)), [], "once");
    }
    // If the work predates the view, the timer starts when the view is entered.
    let mut follower = Isolated::signing(0);
    follower.feed(Event::Work(true));
    follower.now = 500;
    follower.receive(notarization(1));
    assert_eq!(signs(&follower.tick(1_499)), []);
    assert_eq!(signs(&follower.tick(1_500)), [nullify(2)]);
}

/// T3: returns the timeout of `view`, which is entered at 10 s.
fn view_timeout(node: &mut Isolated, view: u64) -> u64 {
    assert_eq!(node.state.view(), View(view));
    let idle = 10_000 + node.state.config().timing.heartbeat_milliseconds;
    let waits = |timeout: &u64| {
        let mut node = Isolated { state: node.state.clone(), now: 0 };
        signs(&node.tick(idle + timeout)).contains(&nullify(view))
    };
    let timeout = [62, 1_000, 2_000, 4_000, 8_000].into_iter().find(waits).unwrap();
    assert!(!waits(&(timeout - 1)));
    timeout
}

#[test]
fn failed_views_lengthen_the_timeout_until_a_block_is_final() {
    let mut node = Isolated::signing(0);
    node.now = 10_000;
    node.receive(nullification(1));
    assert_eq!(view_timeout(&mut node, 2), 2_000);
    node.receive(nullification(2));
    assert_eq!(view_timeout(&mut node, 3), 4_000);
    node.receive(notarization(3));
    assert_eq!(view_timeout(&mut node, 4), 4_000, "nothing is final yet");
    node.finalize(&[block(&genesis().block, 4)], 4);
    // Leader 1's last view failed, and leader 3's did not. Views take no time in this test.
    assert_eq!(view_timeout(&mut node, 5), 62);
    node.receive(notarization(5));
    node.receive(notarization(6));
    assert_eq!(view_timeout(&mut node, 7), 1_000);
    node.receive(notarization(7));
    node.receive(notarization(8));
    assert_eq!(view_timeout(&mut node, 9), 1_000, "leader 1 has come up with a block since");
}

#[test]
fn a_notarized_view_counts_as_failed_if_this_node_timed_out() {
    let mut node = Isolated::signing(0);
    assert_eq!(signs(&node.tick(2_000)), [nullify(1)]);
    node.now = 10_000;
    node.receive(notarization(1));
    assert_eq!(view_timeout(&mut node, 2), 2_000);
    node.receive(notarization(2));
    assert_eq!(view_timeout(&mut node, 3), 2_000, "the node did not time out in that view");
}

/// T1: a lagging node accounts for every view that it skips.
#[test]
fn a_node_enters_the_view_after_the_highest_certificate() {
    let mut node = Isolated::signing(0);
    node.now = 10_000;
    node.receive(notarization(2));
    assert_eq!(node.state.view(), View(3));
    node.receive(nullification(1));
    assert_eq!(node.state.view(), View(3), "never back");
    node.receive(nullification(7));
    assert_eq!(view_timeout(&mut node, 8), 2_000);
}

/// R3: at start, and then every resend interval.
#[test]
fn own_votes_the_highest_certificate_and_the_last_finalization_are_resent() {
    let mut node = Isolated::signing(0);
    node.finalize(&[first()], 1);
    node.receive(nullification(2));
    let finalization = certificate(VoteKind::Finalize, 1, first().digest());
    let (second, leader) = (block(&first(), 3), 3);
    assert_eq!(second.proposer.0, leader);
    let notarize = vote(VoteKind::Notarize, 3, second.digest());
    assert_eq!(signs(&node.receive(proposal(&second, 1))), [notarize]);
    let expected = [
        Message::Vote(signed(notarize, 0)),
        Message::Certificate(nullification(2)),
        Message::Certificate(finalization.clone()),
    ];
    assert_eq!(broadcasts(&node.tick(999)), Vec::<&Message>::new());
    assert_eq!(broadcasts(&node.tick(1_000)), expected.iter().collect::<Vec<_>>());
    assert_eq!(broadcasts(&node.tick(1_999)), Vec::<&Message>::new());
    assert_eq!(broadcasts(&node.tick(2_000)), expected.iter().collect::<Vec<_>>());
    // Votes for finalized views are no longer resent.
    node.finalize(std::slice::from_ref(&second), 3);
    let finalization = Message::Certificate(certificate(VoteKind::Finalize, 3, second.digest()));
    assert_eq!(broadcasts(&node.tick(3_000)), [&finalization]);
}

#[test]
fn a_leader_resends_its_proposal() {
    let mut leader = Isolated::signing(1);
    leader.tick(1_000);
    let effects = leader.feed(built(1, genesis().digest));
    let [proposed, notarized] = signs(&effects)[..] else { panic!("{effects:?}") };
    assert_eq!((proposed.kind, notarized.kind), (VoteKind::Propose, VoteKind::Notarize));
    let sent: Vec<Message> = broadcasts(&effects).into_iter().cloned().collect();
    assert!(matches!(&sent[0], Message::Proposal(proposal) if proposal.vote() == proposed));
    let again = leader.tick(2_000);
    assert!(sent.iter().all(|message| broadcasts(&again).contains(&message)), "{again:?}");
}

/// V5: a proposal that is signed with the leader's key but differs from its record came from a copy of the key.
#[test]
fn a_leader_resends_only_its_recorded_proposal() {
    let propose = vote(VoteKind::Propose, 1, first().digest());
    let mut leader = Isolated::restarted(config(1), vec![Record::Block(first())], vec![propose]);
    assert_eq!(signs(&leader.feed(Event::SigningAllowed)), [propose]);
    let rival = Block { time_milliseconds: 1, ..first() };
    leader.receive(proposal(&rival, 0));
    assert!(!broadcasts(&leader.tick(1_000)).iter().any(|message| matches!(message, Message::Proposal(_))));
}

#[test]
fn timers_count_from_startup() {
    let mut leader = State::recover(config(1), genesis(), None, Vec::new(), Safety::default());
    let mut effects = leader.step(Millis(50_000), Event::Started);
    effects.extend(leader.step(Millis(50_000), Event::SigningAllowed));
    assert_eq!((signs(&effects), builds(&effects)), (Vec::new(), Vec::new()));
    assert_eq!(builds(&leader.step(Millis(51_000), Event::Tick)).len(), 1);
}

/// V1, R3: a view that was nullified since, and one that is final.
#[test]
fn obsolete_votes_are_neither_examined_nor_resent() {
    let notarize = vote(VoteKind::Notarize, 1, first().digest());
    let mut node = Isolated::restarted(config(0), vec![Record::Block(first())], vec![notarize, nullify(1)]);
    node.receive(nullification(1));
    let effects = node.feed(Event::SigningAllowed);
    assert_eq!((signs(&effects), fetches(&effects)), (vec![nullify(1)], Vec::new()));
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::Check { .. })), "{effects:?}");
    // The block was checked before the view was nullified.
    let mut node = Isolated::restarted(config(0), Vec::new(), vec![notarize, nullify(1)]);
    node.feed(Event::SigningAllowed);
    assert_eq!(signs(&node.receive(proposal(&first(), 0))), []);

    let propose = vote(VoteKind::Propose, 1, first().digest());
    let mut leader = Isolated::restarted(config(1), Vec::new(), vec![propose]);
    assert_eq!(signs(&leader.feed(Event::SigningAllowed)), []);
    assert_eq!(signs(&leader.finalize(&[first()], 1)), []);
}

#[test]
fn a_full_node_resends_only_requests() {
    let mut full = Isolated::with(Config { me: None, ..config(0) }, Vec::new());
    full.receive(certificate(VoteKind::Finalize, 1, first().digest()));
    let effects = full.tick(1_000);
    assert_eq!(broadcasts(&effects), Vec::<&Message>::new());
    assert_eq!(fetches(&effects), [Want::Block(first().digest())]);
}

/// R4: the resend is bounded however long nothing becomes final.
#[test]
fn votes_of_the_latest_sixteen_views_are_resent() {
    let mut node = Isolated::signing(0);
    for view in 1..=20 {
        let now = view * 10_000;
        assert_eq!(signs(&node.tick(now)), [nullify(view)]);
        if view < 20 {
            node.receive(nullification(view));
        }
    }
    let effects = node.tick(300_000);
    let mut views: Vec<u64> = broadcasts(&effects)
        .into_iter()
        .filter_map(|message| if let Message::Vote(signed) = message { Some(signed.vote.view.0) } else { None })
        .collect();
    views.sort_unstable();
    assert_eq!(views, (5..=20).collect::<Vec<_>>());
}

/// R1, R4.
#[test]
fn missing_data_is_requested_at_every_resend_until_it_arrives() {
    let mut node = Isolated::signing(0);
    node.receive(notarization(2));
    // The block of view 2 has an unknown ancestor, and the proposal skips view 2 without a nullification.
    let third = block(&first(), 3);
    let effects = node.receive(proposal(&third, 1));
    let gap = Want::View(View(2));
    assert!(fetches(&effects).contains(&gap), "{effects:?}");
    assert!(fetches(&effects).contains(&Want::Block(first().digest())));
    assert_eq!(fetches(&node.tick(999)), []);
    let again = fetches(&node.tick(1_000));
    assert!(again.contains(&Want::Block(first().digest())));
    node.step(Event::Fetched(first()));
    assert!(!fetches(&node.tick(2_000)).contains(&Want::Block(first().digest())));
    node.receive(nullification(2));
    assert_eq!(fetches(&node.tick(3_000)), [Want::Block(Digest([2; 32]))], "the gap is closed");
}

/// R4: a few missing blocks are fetched one by one, more as a range.
#[test]
fn a_distant_finalization_is_caught_up_with_in_ranges() {
    for (distance, ranges) in [(WALK_BLOCKS_MAX, false), (WALK_BLOCKS_MAX + 1, true)] {
        let mut chain = vec![genesis().block];
        for view in 1..=distance {
            chain.push(block(chain.last().unwrap(), view));
        }
        let last = chain.last().unwrap();
        let mut node = Isolated::signing(0);
        let effects = node.receive(certificate(VoteKind::Finalize, distance, last.digest()));
        assert_eq!(fetches(&effects), [Want::Block(last.digest())]);
        let effects = node.step(Event::Fetched(last.clone()));
        assert_eq!(effects.contains(&Effect::CatchUp(Height(distance))), ranges);
        assert_eq!(fetches(&effects).contains(&Want::Block(last.parent)), !ranges);
    }
}

/// R4: a node that is thousands of blocks behind keeps receiving new ones, and must not revisit all the others each
/// time.
#[test]
fn the_cost_of_a_message_does_not_depend_on_how_far_a_node_is_behind() {
    const BLOCKS: u64 = 2_000;
    let mut chain = vec![genesis().block];
    for view in 1..=BLOCKS {
        // Only empty blocks may follow without a new checkpoint.
        chain.push(Block { batches: Vec::new(), ..block(chain.last().unwrap(), view) });
    }
    let mut node = Isolated::signing(0);
    // The first blocks never came.
    for block in &chain[4..] {
        node.receive(proposal(block, block.view.0 - 1));
        node.receive(certificate(VoteKind::Notarize, block.view.0, block.digest()));
        node.receive(certificate(VoteKind::Finalize, block.view.0, block.digest()));
    }
    let walked = node.state.blocks_walked();
    assert!(walked < 40 * BLOCKS, "{walked} blocks were visited");

    let range = Event::Range(chain[1..=3].to_vec(), certificate(VoteKind::Finalize, 3, chain[3].digest()));
    let effects = node.feed(range);
    let committed =
        effects.iter().find_map(|effect| if let Effect::Commit(blocks, _) = effect { Some(blocks) } else { None });
    assert!(committed.is_some_and(|blocks| *blocks == chain[1..]));
}

/// The timer drives all of the above. It is never set to a past time or set unnecessarily.
#[test]
fn the_timer_is_set_to_the_next_deadline() {
    let mut follower = Isolated::new(0);
    assert_eq!(timer(&follower.step(Event::Tick)), Some(1_000), "before it may sign, only the resend");
    assert_eq!(follower.step(Event::Work(false)), [], "nothing changed");

    let mut follower = Isolated::signing(0);
    follower.now = 500;
    assert_eq!(timer(&follower.feed(Event::Work(true))), None, "the resend comes first");
    assert_eq!(timer(&follower.tick(1_000)), Some(1_500), "the view times out");
    let effects = follower.tick(1_500);
    assert_eq!((signs(&effects), timer(&effects)), (vec![nullify(1)], Some(2_000)));

    let mut leader = Isolated::signing(1);
    leader.now = 990;
    assert_eq!(timer(&leader.step(Event::Tick)), Some(1_000));
    assert_eq!(timer(&leader.tick(1_000)), Some(2_000), "not what is due now: that waits for an event");

    let mut over = Isolated::signing(0);
    over.finalize(&[Block { boundary: Some(crate::cluster::NEXT_EPOCH), ..first() }], 1);
    assert_eq!(timer(&over.tick(1_999)), Some(2_999), "nothing but the resend");
}
