//! Cursors and filters.
#![allow(clippy::unwrap_used, clippy::panic)]

use bizra_proto::v1;
use bizra_simplex::types::Digest;

use super::tests::{all, collect, from, log};
use super::{Cursor, Event, EventError, Filter, Lineage, SubscriptionRequest};
use crate::api::event_json;
use crate::testing::chain::{TestChain, address};

fn after(cursor: &str) -> SubscriptionRequest {
    SubscriptionRequest { after: Some(cursor.parse().unwrap()), ..SubscriptionRequest::default() }
}

fn lineage(genesis: u8, restarts: &[(u64, u8)]) -> Lineage {
    Lineage::new(Digest([genesis; 32]), restarts.iter().map(|&(height, tag)| (height, Digest([tag; 32]))))
}

#[tokio::test]
async fn a_changed_history_is_told_from_a_node_that_is_behind() {
    let mut chain = TestChain::new();
    chain.run_to(40);
    let ours = lineage(0, &[(10, 1), (20, 2)]);
    let log = log(&chain).1.with_lineage(ours.clone());
    let (hash, lost) = (|height| log.hash(height).unwrap().unwrap(), Digest([9; 32]));
    let (original, restarted_once) = (lineage(0, &[]), lineage(0, &[(10, 1)]));
    for (cursor, expected) in [
        ("30:0".to_owned(), "resumes"),
        (format!("30:0:{}", hash(30)), "resumes"),
        (format!("30:0:{}:{ours}", hash(30)), "resumes"),
        (format!("10:0:{}:{original}", hash(10)), "resumes"),
        (format!("11:0:{lost}:{original}"), "parts after 10"),
        (format!("21:0:{lost}:{restarted_once}"), "parts after 20"),
        // Above the head.
        (format!("99:0:{lost}:{ours}"), "waits"),
        (format!("99:0:{lost}:{restarted_once}"), "parts after 20"),
        (format!("99:0:{lost}:{}", lineage(7, &[])), "parts after 0"),
        // A restart that a later restore has discarded.
        (format!("99:0:{lost}:{}", lineage(0, &[(10, 1), (20, 3)])), "parts after 20"),
        (format!("99:0:{lost}:{}", lineage(0, &[(10, 1), (15, 3)])), "parts after 15"),
        (format!("99:0:{lost}:{}", lineage(0, &[(10, 1), (25, 3)])), "parts after 20"),
        // A restart that the node has not applied yet.
        (format!("35:0:{lost}:{}", lineage(0, &[(10, 1), (20, 2), (30, 3)])), "waits"),
        // Only the hash differs. The lost block may have had more events.
        (format!("30:999:{lost}"), "parts after 10"),
        (format!("10:0:{lost}:{ours}"), "parts after 0"),
    ] {
        assert_eq!(cursor.parse::<Cursor>().unwrap().to_string(), cursor);
        let found = match collect(&log, after(&cursor)).await {
            Ok(_) => "resumes".to_owned(),
            Err(EventError::HistoryChanged { common_height, .. }) => format!("parts after {common_height}"),
            Err(EventError::Future { .. } | EventError::MissingRestart { .. }) => "waits".to_owned(),
            Err(error) => panic!("{cursor}: {error}"),
        };
        assert_eq!(found, expected, "{cursor}");
    }
    for tail in [":", "0", ":0", ":0-00", ":0-00000000.", ":0-00000000:", ":é-00000000"] {
        assert!(format!("1:0:{lost}{tail}").parse::<Cursor>().is_err(), "{tail}");
    }
}

#[tokio::test]
async fn a_subscriptions_cursor_always_resumes_with_exactly_the_undelivered_events() {
    let mut chain = TestChain::new();
    chain.run_to(70);
    let (_writer, log) = log(&chain);
    let end = log.lineage().cursor(all(&chain).last().unwrap());
    for types in [&[][..], &["Transferred"], &["KeysUpdated"]] {
        for start in [from(1, 0), from(5, 0), from(5, 9)] {
            let filter = Filter::parse(types.iter().copied(), None, None).unwrap();
            let request = SubscriptionRequest { filter, cursors: true, ..start };
            let mut rest = collect(&log, request.clone()).await.unwrap();
            let mut subscription = log.subscribe(request.clone(), |events| events.len()).await.unwrap();
            loop {
                let after = Some(subscription.cursor().unwrap().clone());
                assert_eq!(collect(&log, SubscriptionRequest { after, ..request.clone() }).await.unwrap(), rest);
                let Some(count) = subscription.next().await else { break };
                rest.drain(..count.unwrap());
            }
            assert_eq!(subscription.cursor(), Some(&end), "{types:?}");
        }
    }
}

#[test]
fn filters_agree_with_the_fields_that_clients_see() {
    let mut chain = TestChain::new();
    chain.run_to(220);
    let accounts = (1..=6).map(|number| address(number).to_string());
    let filters: Vec<_> = accounts.map(|account| (Filter::parse([], Some(&account), None).unwrap(), account)).collect();
    let coin = Filter::parse([], None, Some("0")).unwrap();
    for event in all(&chain) {
        let Event { data, .. } = event.clone();
        let json = event_json(&v1::Event::from(event)).to_string();
        for (filter, account) in &filters {
            assert_eq!(filter.wants(&data), json.contains(account), "{account}: {json}");
        }
        let has_coin = [r#""fee""#, r#""amount""#, "TransactionFailed"].iter().any(|text| json.contains(text));
        assert_eq!(coin.wants(&data), has_coin, "{json}");
    }
}

#[test]
fn an_invalid_or_long_filter_is_rejected() {
    let accounts = |count| Filter::parse([], Some(&vec![address(1).to_bech32m(); count].join(",")), None);
    assert_eq!([0, 1, 100, 101].map(|count| accounts(count).is_ok()), [false, true, true, false]);
    assert!(Filter::parse([], None, Some("1,EUR")).unwrap_err().starts_with("entry 2 of assets"));
}
