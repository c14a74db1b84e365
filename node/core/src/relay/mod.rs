//! The relay: a node that does not order transactions forwards its clients' submissions to validators, and retries
//! until they are final.
//!
//! Transactions that passed the node's own admission enter, and the validators' admission results leave. Finality is
//! read from the node's own chain. [`runs`] decides which validator gets which transactions, this module owns the
//! streams to validators, and [`server`] is the validator's side. On the same streams, validators tell each other
//! about their [`volumes`], and [`upstreams`] tell their full nodes whether they are current.

mod runs;
mod server;
mod upstreams;
mod volumes;

use std::collections::HashMap;
use std::future::Future;
use std::time::{Duration, Instant};

use bizra_proto::v1::relay_client::RelayClient;
use bizra_proto::v1::{RelayRequest, RelayResponse, RelayedAdmission, RelayedTransaction};
use bizra_transaction::TransactionId;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_stream::wrappers::UnboundedReceiverStream;

use crate::mempool::{Outgoing, REQUEST_TRANSACTIONS_MAX, Rejection, TransactionPool};
use crate::p2p::{Connector, NetworkHandle, PeerId, Throttle};
use crate::state::LedgerReader;
use crate::supervision;
use runs::{Key, Response, Runs};
pub use server::{RelayEndpoint, relay_endpoint};
pub use upstreams::follow_upstreams;
pub use volumes::{VolumeGuard, guard_volumes};

/// How often pending transactions are checked for retries and timeouts.
const TURN_INTERVAL: Duration = Duration::from_millis(25);

/// How often the reachable validators and the finalized transactions are refreshed.
const REFRESH_INTERVAL: Duration = Duration::from_millis(250);

/// What a relay needs.
pub struct RelaySetup {
    /// The pool whose transactions are relayed.
    pub pool: TransactionPool,
    /// Provides the validator set.
    pub ledger: LedgerReader,
    /// Provides the connected peers.
    pub network: NetworkHandle,
    /// Connects to validators.
    pub connector: Connector,
    /// Transactions that passed admission.
    pub outgoing: mpsc::UnboundedReceiver<Vec<Outgoing>>,
}

/// Relays until `shutdown`.
pub async fn relay(setup: RelaySetup, shutdown: impl Future<Output = ()> + Send) {
    let RelaySetup { pool, ledger, network, connector, mut outgoing } = setup;
    let (events, mut link_events) = mpsc::unbounded_channel();
    let mut relay = Relay {
        runs: Runs::default(),
        links: HashMap::new(),
        refreshed_at: Instant::now(),
        warning: Throttle::default(),
        pool,
        ledger,
        network,
        connector,
        events,
    };

    let mut turns = tokio::time::interval(TURN_INTERVAL);
    turns.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut shutdown = std::pin::pin!(shutdown);
    loop {
        tokio::select! {
            () = &mut shutdown => return,
            Some(transactions) = outgoing.recv() => {
                if relay.runs.is_empty() {
                    relay.refresh().await;
                }
                let now = Instant::now();
                for transaction in transactions {
                    relay.runs.add(transaction, now);
                }
            }
            Some((from, event)) = link_events.recv() => relay.handle_response(from, event),
            _ = turns.tick(), if !relay.runs.is_empty() => {
                if relay.refreshed_at.elapsed() >= REFRESH_INTERVAL {
                    relay.refresh().await;
                }
                relay.runs.turn(Instant::now());
            }
        }
        relay.act();
    }
}

/// An event on the stream to a validator.
enum LinkEvent {
    Answers(RelayResponse),
    /// The stream ended or could not be opened, with the reason.
    Ended(String),
}

/// The stream to one validator. Dropping it closes the stream.
struct Link {
    requests: mpsc::UnboundedSender<RelayRequest>,
    task: JoinHandle<()>,
}

impl Drop for Link {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Relay {
    runs: Runs,
    links: HashMap<Key, Link>,
    refreshed_at: Instant,
    warning: Throttle,
    pool: TransactionPool,
    ledger: LedgerReader,
    network: NetworkHandle,
    connector: Connector,
    events: mpsc::UnboundedSender<(Key, LinkEvent)>,
}

impl Relay {
    /// Refreshes the list of connected validators and drops finalized transactions.
    async fn refresh(&mut self) {
        let now = Instant::now();
        self.refreshed_at = now;
        for id in self.pool.not_pending(self.runs.ids()) {
            self.runs.end(&id, now);
        }

        let ledger = self.ledger.clone();
        let set = tokio::task::spawn_blocking(move || ledger.validator_set(None)).await;
        let members = match set {
            Ok(Ok(set)) => set.map_or_default(|set| set.members),
            Ok(Err(error)) => return tracing::error!(%error, "cannot read the validator set"),
            Err(_) => return,
        };

        let reached = self.network.peers().into_iter().filter(|peer| peer.connected).filter_map(|peer| peer.public_key);
        let validates = |key: &Key| members.iter().any(|member| member.consensus_key == *key && member.power > 0);
        let validators: Vec<Key> = reached.filter(validates).collect();

        let lost: Vec<Key> = self.links.extract_if(|key, _| !validators.contains(key)).map(|(key, _)| key).collect();
        for key in lost {
            self.runs.lose(key, now);
        }
        self.runs.set_validators(validators);
    }

    fn handle_response(&mut self, from: Key, event: LinkEvent) {
        let now = Instant::now();
        match event {
            LinkEvent::Answers(RelayResponse { admissions, .. }) => {
                for (id, response) in admissions.into_iter().filter_map(read) {
                    self.runs.handle_response(from, id, response, now);
                }
            }
            LinkEvent::Ended(reason) => {
                // Throttled, because a validator whose version does not accept relayed transactions fails every time.
                if self.warning.allows() {
                    tracing::warn!(public_key = hex::encode(from), reason, "cannot relay transactions to a validator");
                }
                self.links.remove(&from);
                self.runs.lose(from, now);
            }
        }
    }

    /// Sends the queued transactions in order, and delivers the queued admission results.
    fn act(&mut self) {
        let (mut sends, answers) = self.runs.take();
        // The sort is stable: it groups transactions by validator and preserves each sender's order.
        sends.sort_by_key(|(key, _)| *key);
        for run in sends.chunk_by(|(one, _), (other, _)| one == other) {
            for part in run.chunks(REQUEST_TRANSACTIONS_MAX) {
                let relayed = |(_, outgoing): &(Key, Outgoing)| RelayedTransaction {
                    transaction: outgoing.bytes.clone(),
                    trace_id: outgoing.trace.0.to_vec(),
                };
                let request = RelayRequest { transactions: part.iter().map(relayed).collect() };
                if let Some((key, _)) = part.first() {
                    self.send(*key, request);
                }
            }
        }

        // If admission is closed, the node is stopping.
        if !answers.is_empty() {
            let _ = self.pool.on_answers(answers);
        }
    }

    fn send(&mut self, to: Key, request: RelayRequest) {
        if !self.links.contains_key(&to) {
            let peer = self.network.peers().into_iter().find(|peer| peer.public_key == Some(to));
            let Some(peer) = peer else {
                return drop(self.events.send((to, LinkEvent::Ended("no peer has this key".to_owned()))));
            };

            let (requests, receiver) = mpsc::unbounded_channel();
            let connector = self.connector.clone();
            let events = self.events.clone();
            let task = tokio::spawn(supervision::temporary("relay-stream", async move {
                let answered = |answers| drop(events.send((to, LinkEvent::Answers(answers))));
                let reason = run_stream(&connector, peer.id, receiver, answered).await;
                let _ = events.send((to, LinkEvent::Ended(reason)));
            }));
            self.links.insert(to, Link { requests, task });
        }

        if let Some(link) = self.links.get(&to) {
            // If the stream has ended, its `Ended` event is already queued.
            let _ = link.requests.send(request);
        }
    }
}

async fn open_stream(
    connector: &Connector,
    peer: PeerId,
    requests: mpsc::UnboundedReceiver<RelayRequest>,
) -> Result<tonic::Streaming<RelayResponse>, String> {
    let channel = connector.connect(peer).await.map_err(|error| error.to_string())?;
    let stream = RelayClient::new(channel).submit(UnboundedReceiverStream::new(requests)).await;
    Ok(stream.map_err(|status| status.message().to_owned())?.into_inner())
}

/// Runs one stream to a validator and returns the reason that it ended.
async fn run_stream(
    connector: &Connector,
    peer: PeerId,
    requests: mpsc::UnboundedReceiver<RelayRequest>,
    answered: impl Fn(RelayResponse),
) -> String {
    let mut answers = match open_stream(connector, peer, requests).await {
        Ok(answers) => answers,
        Err(reason) => return reason,
    };
    loop {
        match answers.message().await {
            Ok(Some(answer)) => answered(answer),
            Ok(None) => return "the validator closed the stream".to_owned(),
            Err(status) => return status.message().to_owned(),
        }
    }
}

fn read(RelayedAdmission { transaction_id, rejection, .. }: RelayedAdmission) -> Option<(TransactionId, Response)> {
    let response = match rejection.as_str() {
        "" => Response::Admitted,
        reason if reason == Rejection::Busy.reason() => Response::Busy,
        reason if reason == Rejection::VolumeLow.reason() => Response::VolumeLow,
        _ => Response::Rejected,
    };
    Some((TransactionId(transaction_id.try_into().ok()?), response))
}
