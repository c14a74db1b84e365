//! Tests how the operator's Events are stored.

use bizra_operator::runtime::{EventRecorder, NewEvent, Severity};
use bizra_test_kubernetes::scenario::{Scenario, eventually};
use k8s_openapi::api::{core::v1::ObjectReference, events::v1::Event};
use kube::api::ListParams;

/// The type, the note and the count of each stored Event.
async fn stored(scenario: &Scenario) -> Vec<String> {
    let describe = |event: Event| {
        let count = event.series.map_or(1, |series| series.count);
        format!("{} {} x{count}", event.type_.unwrap(), event.note.unwrap())
    };

    let events = scenario.api::<Event>().list(&ListParams::default()).await.unwrap();
    let mut described: Vec<_> = events.into_iter().map(describe).collect();
    described.sort();
    described
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_identical_event_is_counted_as_a_repetition() {
    let scenario = Scenario::new("event-series").await;
    let recorder = EventRecorder::new(scenario.admin.clone(), "test");
    let network = ObjectReference {
        kind: Some("Network".to_owned()),
        namespace: Some(scenario.namespace.clone()),
        name: Some("demo".to_owned()),
        ..ObjectReference::default()
    };

    let steps: [(Severity, &str, &[&str]); 4] = [
        (Severity::Normal, "first", &["Normal first x1"]),
        (Severity::Normal, "first", &["Normal first x2"]),
        (Severity::Normal, "second", &["Normal first x2", "Normal second x1"]),
        (Severity::Warning, "second", &["Normal first x2", "Normal second x1", "Warning second x1"]),
    ];
    for (severity, note, expected) in steps {
        let before = stored(&scenario).await;
        recorder.emit(network.clone(), NewEvent { severity, reason: "RolledBack".to_owned(), note: note.to_owned() });

        let after = eventually("the Event is stored", || async {
            let now = stored(&scenario).await;
            if now == before { Err("not yet") } else { Ok(now) }
        });
        assert_eq!(after.await, expected);
    }
}
