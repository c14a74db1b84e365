//! The Kafka projection: exports events to topics for external consumers. No other projection depends on it.
//!
//! A record contains the events of one transaction, or the events of a block that belong to no transaction, with their
//! log positions. Delivery is at least once: after a crash, everything since the last progress record is sent again.
//! Within a partition, the positions of new records increase, so a consumer that ignores positions at or below the last
//! one processes every event exactly once.

mod records;

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use bizra_ledger::events::WholeBlock;
use bizra_proto::text;
use bizra_proto::v1::TopicProgress;
use bizra_simplex::types::Digest;
use prost::Message as _;
use rdkafka::admin::{AdminClient, AdminOptions, NewTopic, TopicReplication};
use rdkafka::client::DefaultClientContext;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::message::{DeliveryResult, Message as _};
use rdkafka::producer::{BaseRecord, Producer as _, ProducerContext, ThreadedProducer};
use rdkafka::{ClientConfig, ClientContext, Offset, TopicPartitionList};

use crate::sink::{Position, Sink, SinkError, Tip};
use records::{Record, Records, progress_record, records};

/// Partitions of the transactions topic. This must never change, because it determines each sender's partition.
const PARTITIONS: i32 = 12;

/// Replication factor of new topics, if there are enough brokers.
const REPLICAS_MAX: i32 = 3;

/// Seven days.
const RETENTION_MILLISECONDS: &str = "604800000";

/// Timeout for a request to a broker.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval for polling the producer's queue.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Producer defaults, which the properties file can override.
const DEFAULT_SETTINGS: [(&str, &str); 2] = [("compression.type", "lz4"), ("linger.ms", "5")];

/// Producer settings that delivery depends on and the properties file cannot override. A message that timed out would
/// leave a gap.
const FIXED_SETTINGS: [(&str, &str); 4] = [
    ("enable.idempotence", "true"),
    ("acks", "all"),
    ("message.timeout.ms", "0"),
    // The Java client's partitioner, so that Java consumers find a sender's records in the expected partition.
    ("partitioner", "murmur2_random"),
];

/// Connection settings for the brokers, and the chain that their topics must contain.
#[derive(Clone, Debug)]
pub struct Kafka {
    config: ClientConfig,
    topics: Topics,
    chain_id: String,
    genesis_hash: Digest,
}

/// The topic names.
#[derive(Clone, Debug)]
struct Topics {
    blocks: String,
    transactions: String,
    progress: String,
}

/// Records the first delivery failure.
#[derive(Clone, Debug, Default)]
struct DeliveryFailure(Arc<Mutex<Option<KafkaError>>>);

impl ClientContext for DeliveryFailure {}

impl ProducerContext for DeliveryFailure {
    type DeliveryOpaque = ();

    fn delivery(&self, result: &DeliveryResult<'_>, (): ()) {
        if let Err((error, _)) = result {
            self.0.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert_with(|| error.clone());
        }
    }
}

impl From<KafkaError> for SinkError {
    fn from(error: KafkaError) -> Self {
        let refused = [
            RDKafkaErrorCode::Authentication,
            RDKafkaErrorCode::SaslAuthenticationFailed,
            RDKafkaErrorCode::TopicAuthorizationFailed,
            RDKafkaErrorCode::ClusterAuthorizationFailed,
            RDKafkaErrorCode::InvalidReplicationFactor,
            RDKafkaErrorCode::PolicyViolation,
        ];
        match &error {
            // Omit the value: it may be a password under a misspelled name.
            KafkaError::ClientConfig(_, what, name, _) => Self::Refused(format!("invalid setting `{name}`: {what}")),
            KafkaError::ClientCreation(why) => Self::Refused(format!("invalid Kafka client settings: {why}")),
            _ if error.rdkafka_error_code().is_some_and(|code| refused.contains(&code)) => {
                Self::Refused(format!("Kafka error: {error}"))
            }
            _ => Self::Unavailable(format!("Kafka error: {error}")),
        }
    }
}

/// Parses Kafka client settings in the format of `client.properties`.
fn read_properties(text: &str) -> Result<Vec<(&str, &str)>, String> {
    let lines = text.lines().map(str::trim);
    let settings = lines.filter(|line| !line.is_empty() && !line.starts_with(['#', '!']));
    settings
        .map(|line| {
            let (name, value) = line.split_once('=').ok_or_else(|| {
                // Do not repeat the line: it may be part of a password.
                format!("a line with {} characters has no `=`; write `name=value`", line.chars().count())
            })?;
            Ok((name.trim(), value.trim()))
        })
        .collect()
}

impl Kafka {
    /// Configures the client from a properties file.
    pub fn new(properties: &Path, chain_id: &str, genesis_hash: Digest) -> Result<Self, String> {
        let wrong = |what: &dyn std::fmt::Display| format!("{}: {what}", properties.display());
        let text = text::read(properties).map_err(|error| wrong(&error))?;
        let mut config = ClientConfig::new();
        // By default, librdkafka looks for the system's CA certificates at the path of the machine that built it.
        config.set("client.id", "bizra-projection").set("ssl.ca.location", "probe");
        for (name, value) in read_properties(&text).map_err(|error| wrong(&error))? {
            config.set(name, value);
        }
        if config.get("bootstrap.servers").is_none() {
            return Err(wrong(&"`bootstrap.servers` is not set; for example, add `bootstrap.servers=kafka-0:9092`"));
        }
        let topic = |name: &str| format!("bizra.{chain_id}.{name}");
        let topics =
            Topics { blocks: topic("blocks"), transactions: topic("transactions"), progress: topic("progress") };
        Ok(Self { config, topics, chain_id: chain_id.to_owned(), genesis_hash })
    }

    /// Creates any missing topics and reads the current position.
    pub async fn open(&self) -> Result<KafkaSink, SinkError> {
        self.create_topics().await?;
        let position = tokio::task::block_in_place(|| self.position())?;
        let mut config = self.config.clone();
        for (name, value) in DEFAULT_SETTINGS {
            if config.get(name).is_none() {
                config.set(name, value);
            }
        }
        for (name, value) in FIXED_SETTINGS {
            config.set(name, value);
        }
        let failure = DeliveryFailure::default();
        let producer = config.create_with_context(failure.clone())?;
        let (chain_id, genesis_hash) = (self.chain_id.clone(), self.genesis_hash);
        Ok(KafkaSink { producer, failure, topics: self.topics.clone(), chain_id, genesis_hash, position })
    }

    async fn create_topics(&self) -> Result<(), SinkError> {
        let admin: AdminClient<DefaultClientContext> = self.config.create()?;
        let metadata = tokio::task::block_in_place(|| admin.inner().fetch_metadata(None, REQUEST_TIMEOUT))?;
        let exists = |name: &str| metadata.topics().iter().any(|topic| topic.name() == name);
        // With three replicas, one broker may be down and acknowledged records are still on two.
        let replicas =
            i32::try_from(metadata.brokers().len()).map_or(REPLICAS_MAX, |brokers| brokers.clamp(1, REPLICAS_MAX));
        let safe = if replicas > 2 { "2" } else { "1" };
        let topic = |name, partitions| {
            NewTopic::new(name, partitions, TopicReplication::Fixed(replicas)).set("min.insync.replicas", safe)
        };
        // Retention uses the brokers' clock, so that old blocks written now are retained as long as new ones.
        let log = |name, partitions| {
            let topic = topic(name, partitions).set("retention.ms", RETENTION_MILLISECONDS);
            topic.set("message.timestamp.type", "LogAppendTime")
        };
        let Topics { blocks, transactions, progress } = &self.topics;
        let wanted =
            [log(blocks, 1), log(transactions, PARTITIONS), topic(progress, 1).set("cleanup.policy", "compact")];
        let missing: Vec<&NewTopic<'_>> = wanted.iter().filter(|topic| !exists(topic.name)).collect();
        if missing.is_empty() {
            return Ok(());
        }
        let options = AdminOptions::new().operation_timeout(Some(REQUEST_TIMEOUT));
        for made in admin.create_topics(missing, &options).await? {
            match made {
                Ok(_) | Err((_, RDKafkaErrorCode::TopicAlreadyExists)) => {}
                Err((name, code)) => {
                    let error = SinkError::from(KafkaError::AdminOp(code));
                    let what = format!("cannot create topic {name}: {error}");
                    return Err(match error {
                        SinkError::Refused(_) => SinkError::Refused(what),
                        _ => SinkError::Unavailable(what),
                    });
                }
            }
        }
        Ok(())
    }

    /// Reads the position from the last record of the progress topic.
    fn position(&self) -> Result<Position, SinkError> {
        let mut config = self.config.clone();
        config.set("group.id", "bizra-projection").set("enable.auto.commit", "false");
        let consumer: BaseConsumer = config.create()?;
        let topic = &self.topics.progress;
        let (first, end) = consumer.fetch_watermarks(topic, 0, REQUEST_TIMEOUT)?;
        if first >= end {
            return Ok(Position::GENESIS);
        }
        let mut place = TopicPartitionList::new();
        place.add_partition_offset(topic, 0, Offset::Offset(end - 1))?;
        consumer.assign(&place)?;
        let message = consumer.poll(REQUEST_TIMEOUT);
        let message = message.ok_or_else(|| SinkError::Unavailable(format!("cannot read the end of {topic}")))??;
        let unknown = || {
            SinkError::Refused(format!(
                "the last record of {topic} was not written by bizra-projection; use a different chain ID, or delete the topic"
            ))
        };
        let progress = TopicProgress::decode(message.payload().unwrap_or_default()).map_err(|_| unknown())?;
        if progress.genesis_hash != self.genesis_hash.0 {
            let what = format!(
                "the topics of {} contain another chain with the same ID; delete all three topics to have them refilled",
                self.chain_id
            );
            return Err(SinkError::Refused(what));
        }
        let hash = progress.block_hash.try_into().map_err(|_| unknown())?;
        Ok(Position { height: progress.height, hash: Some(Digest(hash)) })
    }
}

/// An open Kafka store.
pub struct KafkaSink {
    producer: ThreadedProducer<DeliveryFailure>,
    failure: DeliveryFailure,
    topics: Topics,
    chain_id: String,
    genesis_hash: Digest,
    position: Position,
}

impl KafkaSink {
    async fn send(&self, topic: &str, Record { key, payload, headers }: Record) -> Result<(), SinkError> {
        let mut message = BaseRecord::to(topic).key(&key).payload(&payload).headers(headers);
        while let Err((error, back)) = self.producer.send(message) {
            if error.rdkafka_error_code() != Some(RDKafkaErrorCode::QueueFull) {
                return Err(error.into());
            }
            message = back;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Waits until the brokers have acknowledged all records.
    async fn delivered(&self) -> Result<(), SinkError> {
        while self.producer.in_flight_count() > 0 {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let failure = self.failure.0.lock().unwrap_or_else(PoisonError::into_inner).take();
        failure.map_or(Ok(()), |error| Err(error.into()))
    }
}

impl Sink for KafkaSink {
    type Rows = Vec<Records>;

    fn position(&self) -> Position {
        self.position
    }

    fn rows(chain_id: &str, blocks: &[WholeBlock]) -> Result<Vec<Records>, SinkError> {
        blocks.iter().map(|whole| records(whole, chain_id)).collect()
    }

    async fn write(&mut self, rows: Vec<Records>, last: Tip) -> Result<u64, SinkError> {
        let mut written = 0;
        for Records { transactions, block } in rows {
            written += transactions.len() as u64 + 1;
            for record in transactions {
                self.send(&self.topics.transactions, record).await?;
            }
            self.send(&self.topics.blocks, block).await?;
        }
        self.delivered().await?;
        let progress = TopicProgress {
            height: last.height,
            block_hash: last.hash.0.to_vec(),
            genesis_hash: self.genesis_hash.0.to_vec(),
        };
        // The next write waits for this record. If it is never delivered, this write is repeated.
        self.send(&self.topics.progress, progress_record(&progress, &last, &self.chain_id)).await?;
        self.position = last.into();
        Ok(written)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn properties_have_comments_and_spaces() {
        let text = "# brokers\r\nbootstrap.servers = kafka-0:9092,kafka-1:9092\r\n\r\n! sasl\nsasl.password=a=b \n";
        let read = read_properties(text);
        assert_eq!(read, Ok(vec![("bootstrap.servers", "kafka-0:9092,kafka-1:9092"), ("sasl.password", "a=b")]));
        assert!(read_properties("secret").is_err_and(|error| !error.contains("secret")));
    }
}
