//! Builds Kafka records from the events of a block.

use bizra_ledger::events::{Event, EventKind, WholeBlock};
use bizra_proto::v1;
use prost::Message as _;
use rdkafka::message::{Header, OwnedHeaders};

use crate::sink::{self, SinkError, Tip};

/// Schema version. It increases when consumers must change, and the new version then uses new topics.
const SCHEMA: &str = "1";

/// One message, without its topic.
pub(super) struct Record {
    pub(super) key: Vec<u8>,
    pub(super) payload: Vec<u8>,
    pub(super) headers: OwnedHeaders,
}

/// Header values shared by all records of a block.
struct Origin {
    source: String,
    time: String,
    block: String,
}

impl Origin {
    fn of(tip: &Tip, chain: &str) -> Self {
        let time = i64::try_from(tip.time_milliseconds).ok();
        let time = time.and_then(|time| jiff::Timestamp::from_millisecond(time).ok()).unwrap_or_default();
        Self { source: format!("/bizra/{chain}"), time: time.to_string(), block: tip.hash.to_string() }
    }

    /// Builds the headers, named as in the `CloudEvents` specification.
    fn headers(&self, kind: &str, height: u64, index: u32) -> OwnedHeaders {
        let headers = [
            ("content-type", "application/protobuf"),
            ("ce_specversion", "1.0"),
            ("ce_id", &format!("{height}:{index}")),
            ("ce_source", &self.source),
            ("ce_type", kind),
            ("ce_time", &self.time),
            ("bizra_schema", SCHEMA),
            ("bizra_block", &self.block),
        ];
        let empty = OwnedHeaders::new_with_capacity(headers.len());
        headers.into_iter().fold(empty, |all, (key, value)| all.insert(Header { key, value: Some(value) }))
    }

    fn record(&self, Draft { key, payload, height, index, kind }: Draft) -> Record {
        Record { key, payload, headers: self.headers(kind, height, index) }
    }
}

/// A record under construction.
#[derive(Default)]
struct Draft {
    key: Vec<u8>,
    payload: Vec<u8>,
    /// Position of the record's first event.
    height: u64,
    index: u32,
    kind: &'static str,
}

impl Draft {
    fn add(&mut self, event: Event) {
        let kind = event.data.kind();
        if matches!(kind, EventKind::TransactionApplied | EventKind::TransactionFailed | EventKind::BlockFinalized) {
            self.kind = kind.name();
        }

        let event = v1::Event::from(event);
        if self.payload.is_empty() {
            // Keying by sender puts a sender's transactions in one partition, which preserves their order.
            self.key.clone_from(&event.account);
            self.height = event.height;
            self.index = event.index;
        }
        // Concatenated protobuf messages decode as one message with all their events.
        self.payload.extend_from_slice(&v1::EventRecord { events: vec![event] }.encode_to_vec());
    }
}

/// Builds the record that marks the topics as complete up to this block.
pub(super) fn progress_record(progress: &v1::TopicProgress, last: &Tip, chain: &str) -> Record {
    let headers = Origin::of(last, chain).headers("BlockExported", progress.height, 0);
    Record { key: chain.as_bytes().to_vec(), payload: progress.encode_to_vec(), headers }
}

/// The records of a block.
pub struct Records {
    pub(super) transactions: Vec<Record>,
    pub(super) block: Record,
}

/// Builds the records of a block.
pub(super) fn records(whole: &WholeBlock, chain: &str) -> Result<Records, SinkError> {
    let origin = Origin::of(&whole.into(), chain);

    let mut transactions = Vec::<Draft>::new();
    let mut block = Draft::default();
    for event in sink::events(whole)? {
        let Some(of) = event.transaction else {
            block.add(event);
            continue;
        };
        let place = of.index as usize;
        if place >= transactions.len() {
            transactions.resize_with(place + 1, Draft::default);
        }
        transactions[place].add(event);
    }

    let transactions = transactions.into_iter().map(|draft| origin.record(draft)).collect();
    block.key = whole.block.height.0.to_be_bytes().to_vec();
    Ok(Records { transactions, block: origin.record(block) })
}
