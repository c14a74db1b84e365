//! Publishes Kubernetes Events on a best-effort basis. A failure is logged and not retried, no cleanup path waits for
//! an event, and the newest events are dropped when the queue is full.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};

use futures::{StreamExt as _, stream};
use k8s_openapi::{
    api::{
        core::v1::ObjectReference,
        events::v1::{Event, EventSeries},
    },
    apimachinery::pkg::apis::meta::v1::MicroTime,
    jiff::Timestamp,
};
use kube::{
    Api, Client,
    api::{ObjectMeta, Patch, PatchParams, PostParams},
};
use parking_lot::Mutex;
use serde_json::json;
use tokio::sync::mpsc;

use super::stamp::MANAGER;

/// Maximum length of a note that the API server accepts, in bytes.
const NOTE_MAX_BYTES: usize = 1000;
/// Maximum number of queued events.
const WAITING_MAX: usize = 4096;
/// Maximum number of events that are published concurrently.
const PUBLISHED_AT_ONCE: usize = 4;
/// Timeout for publishing one event.
const TIME_LIMIT: Duration = Duration::from_secs(10);
/// An identical event for an object within this interval is counted in the series of the first one.
const SERIES_TIME: Duration = Duration::from_mins(6);
/// Maximum number of events that are remembered for series.
const REMEMBERED_MAX: usize = 1024;

/// How important an event is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Severity {
    /// Normal operation.
    Normal,
    /// May need attention.
    Warning,
}

/// An event to publish for an object.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NewEvent {
    /// The event type.
    pub severity: Severity,
    /// The reason, in `CamelCase`.
    pub reason: String,
    /// The human-readable message.
    pub note: String,
}

/// Publishes events.
#[derive(Clone)]
pub struct EventRecorder {
    waiting: mpsc::Sender<(ObjectReference, NewEvent)>,
}

impl EventRecorder {
    /// Spawns a task that publishes as this operator instance until the last clone is dropped. Must be called within a
    /// Tokio runtime.
    pub fn new(client: Client, instance: &str) -> Self {
        let (waiting, receiver) = mpsc::channel(WAITING_MAX);
        let publisher = Arc::new(Publisher { client, instance: instance.to_owned(), recent: Mutex::default() });
        let incoming = stream::unfold(receiver, |mut receiver| async move { Some((receiver.recv().await?, receiver)) });
        tokio::spawn(incoming.for_each_concurrent(PUBLISHED_AT_ONCE, move |(regarding, new_event)| {
            let publisher = Arc::clone(&publisher);
            async move {
                match tokio::time::timeout(TIME_LIMIT, publisher.publish(regarding, new_event)).await {
                    Ok(Ok(())) => {}
                    Ok(Err(error)) => tracing::debug!(%error, "event not published"),
                    Err(_) => tracing::debug!("event not published: timed out"),
                }
            }
        }));
        Self { waiting }
    }

    /// Publishes in the background.
    pub fn emit(&self, regarding: ObjectReference, new_event: NewEvent) {
        if self.waiting.try_send((regarding, new_event)).is_err() {
            tracing::debug!("event dropped: the queue is full");
        }
    }
}

struct Publisher {
    client: Client,
    instance: String,
    recent: Mutex<Recent>,
}

impl Publisher {
    async fn publish(&self, regarding: ObjectReference, new_event: NewEvent) -> Result<(), kube::Error> {
        let now = MicroTime(Timestamp::now());
        let namespace = regarding.namespace.clone().unwrap_or_else(|| "default".to_owned());
        let events: Api<Event> = Api::namespaced(self.client.clone(), &namespace);

        let series_key = (regarding.uid.clone().unwrap_or_default(), new_event.clone());
        let name = format!("{}.{:x}", regarding.name.as_deref().unwrap_or(MANAGER), now.0.as_nanosecond());
        let again = {
            let mut recent = self.recent.lock();
            recent.count(series_key, &name, Instant::now())
        };
        if let Some((name, count)) = again {
            let series = EventSeries { count, last_observed_time: now };
            let patch = json!({"series": series});
            return events.patch(&name, &PatchParams::default(), &Patch::Merge(patch)).await.map(drop);
        }

        let event = Event {
            metadata: ObjectMeta { namespace: Some(namespace), name: Some(name), ..ObjectMeta::default() },
            action: Some(new_event.reason.clone()),
            reason: Some(new_event.reason),
            note: Some(shorten(&new_event.note, NOTE_MAX_BYTES)),
            type_: Some(
                match new_event.severity {
                    Severity::Normal => "Normal",
                    Severity::Warning => "Warning",
                }
                .to_owned(),
            ),
            event_time: Some(now),
            regarding: Some(regarding),
            reporting_controller: Some(MANAGER.to_owned()),
            reporting_instance: Some(self.instance.clone()),
            ..Event::default()
        };
        events.create(&PostParams::default(), &event).await.map(drop)
    }
}

/// The UID of an object and a whole event. A stored Event's type and note are immutable, so a series cannot update them.
type SeriesKey = (String, NewEvent);

/// The repetitions of one event.
struct Series {
    /// Name of the first event.
    name: String,
    count: i32,
    last_at: Instant,
}

/// Recently published events.
#[derive(Default)]
struct Recent {
    events: HashMap<SeriesKey, Series>,
    order: VecDeque<SeriesKey>,
}

impl Recent {
    /// Returns the name and new count of the series that this event continues. Returns `None` for a new event, which is
    /// remembered under `name`.
    fn count(&mut self, series_key: SeriesKey, name: &str, now: Instant) -> Option<(String, i32)> {
        if let Some(series) = self.events.get_mut(&series_key)
            && now.saturating_duration_since(series.last_at) < SERIES_TIME
        {
            series.count = series.count.saturating_add(1);
            series.last_at = now;
            return Some((series.name.clone(), series.count));
        }

        let series = Series { name: name.to_owned(), count: 1, last_at: now };
        if self.events.insert(series_key.clone(), series).is_none() {
            self.order.push_back(series_key);
        }
        while self.order.len() > REMEMBERED_MAX {
            if let Some(oldest) = self.order.pop_front() {
                self.events.remove(&oldest);
            }
        }
        None
    }
}

/// Truncates `text` to at most `max` bytes, at a character boundary.
pub fn shorten(text: &str, max: usize) -> String {
    let end = (0..=max.min(text.len())).rev().find(|&index| text.is_char_boundary(index)).unwrap_or(0);
    text.get(..end).unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_events_form_a_series_and_memory_is_bounded() {
        let (mut recent, now) = (Recent::default(), Instant::now());
        let event = NewEvent { severity: Severity::Normal, reason: "PodCreated".to_owned(), note: String::new() };
        let series_key = |number: usize| (number.to_string(), event.clone());
        assert_eq!(recent.count(series_key(0), "first", now), None);
        assert_eq!(recent.count(series_key(0), "second", now), Some(("first".to_owned(), 2)));
        assert_eq!(recent.count(series_key(0), "third", now + SERIES_TIME), None);
        for number in 1..=REMEMBERED_MAX {
            assert_eq!(recent.count(series_key(number), "other", now), None);
        }
        assert_eq!((recent.events.len(), recent.order.len()), (REMEMBERED_MAX, REMEMBERED_MAX));
        assert_eq!(recent.count(series_key(0), "again", now), None);
    }
}
