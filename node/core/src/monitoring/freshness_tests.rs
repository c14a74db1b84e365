use Freshness::{Behind, Current, Unconfirmed, Unspecified};
use SyncState::{CatchingUp, InSync, Starting};

use super::*;

/// One of four validators, to which the others have reported these heights.
fn validator(executed: u64, others: &[u64]) -> Observation {
    let reports = others.iter().map(|height| (*height, 1_u64));
    Observation {
        executed,
        network_height: Thresholds::of(4_u64).reached(reports.clone()).unwrap_or(0).max(executed),
        knows_network: !others.is_empty(),
        reports: reports.chain([(executed, 1)]).collect(),
        total_power: 4,
        ..Observation::default()
    }
}

/// Returns a function that assesses an observation at a second after `start`.
fn tracker(start: Instant) -> impl FnMut(u64, Observation) -> (Freshness, SyncState) {
    let mut tracker = FreshnessTracker::default();
    move |second, seen| {
        let assessment = tracker.assess(seen, start + Duration::from_secs(second));
        (assessment.freshness, assessment.sync_state)
    }
}

#[test]
fn a_node_that_loses_its_peers_is_stale_until_it_has_caught_up() {
    let mut at = tracker(Instant::now());
    assert_eq!(at(0, validator(9, &[])), (Unspecified, Starting));
    assert_eq!(at(1, validator(9, &[9, 9, 9])), (Current, InSync));
    assert_eq!(at(20, validator(9, &[])), (Unconfirmed, Starting));
    assert_eq!(at(21, validator(9, &[50])), (Unconfirmed, Starting), "one peer that is ahead confirms nothing");
    assert_eq!(at(22, validator(9, &[50, 50])), (Behind, CatchingUp));
    assert_eq!(at(23, validator(50, &[51, 51])), (Current, InSync));
}

/// S7.
#[test]
fn a_node_that_is_behind_its_signing_record_is_stale_whatever_its_peers_report() {
    let reset = |others| Observation { is_behind_record: true, ..validator(0, others) };
    assert_eq!(tracker(Instant::now())(0, reset(&[])), (Unconfirmed, CatchingUp));

    let mut at = tracker(Instant::now());
    assert_eq!(at(0, reset(&[0, 0, 0])), (Behind, CatchingUp));
    assert_eq!(at(1, validator(50, &[50, 50, 50])), (Current, InSync));
}

#[test]
fn heartbeats_show_that_a_node_with_outdated_reports_is_behind() {
    let mut at = tracker(Instant::now());
    let signals = Signals { heartbeat_height: 50, ..Signals::default() };
    at(0, validator(9, &[9, 9, 9]));
    assert_eq!(at(1, Observation { signals, ..validator(9, &[9, 9, 9]) }), (Current, InSync));
    assert_eq!(at(6, Observation { signals, ..validator(9, &[9, 9, 9]) }), (Behind, CatchingUp));
}

#[test]
fn a_busy_node_that_lags_by_two_seconds_stays_current() {
    let mut at = tracker(Instant::now());
    at(0, validator(0, &[0; 3]));
    for second in 1..60 {
        assert_eq!(at(second, validator(40 * second, &[40 * (second + 2); 3])), (Current, CatchingUp));
    }
}

#[test]
fn neither_a_false_height_nor_a_halt_with_half_of_the_power_makes_a_node_unready() {
    for others in [&[u64::MAX, 9, 9][..], &[0, 9, 9], &[u64::MAX, 9], &[9]] {
        let mut at = tracker(Instant::now());
        at(0, validator(9, &others[..1]));
        for second in 1..60 {
            assert_eq!(at(second, validator(9, others)), (Current, InSync), "{others:?}");
        }
    }
}

#[test]
fn a_full_node_is_current_only_while_an_upstream_peer_is() {
    let start = Instant::now();
    let mut at = tracker(start);
    let full_node = |upstream_current_at| Observation {
        reports: vec![(9, 1)],
        signals: Signals { upstream_current_at, ..Signals::default() },
        ..validator(9, &[9])
    };
    assert_eq!(at(0, full_node(None)), (Unconfirmed, Starting));
    assert_eq!(at(4, full_node(Some(start))), (Current, InSync));
    assert_eq!(at(5, full_node(Some(start))), (Unconfirmed, Starting));
}
