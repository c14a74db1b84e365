//! What nodes say of themselves. A poller asks every running node in the background, over mutual TLS; controllers read
//! the latest answer and never wait for one. No answer, or an old one, is not a healthy node. Of its power a node is not believed:
//! [`crate::chain`] tells what counts, and a node whose key is in the validator set is asked to prove it, once for each pod.

mod client;
mod poller;
mod witness;

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use bizra_proto::{
    ceremony::{Genesis, decode_hex},
    v1::NodeStatus,
};
use bizra_simplex::types::Digest;
pub use poller::{PollSettings, poll_forever};
use tokio::sync::Notify;
use tonic::transport::Channel;

use crate::{
    certificates::Trust,
    chain::{Chain, Holder, Mark, Validators, weigh},
};

/// Questions a second, of all nodes together. With more nodes than that times the interval each is asked less often, and its
/// answer counts for longer: what a node does not say itself, its pod's status does.
const QUESTIONS_PER_SECOND: usize = 250;

/// The same of all nodes that are asked [rarely](Pace::Rare). Each question costs a handshake then, and more answers than these could not be
/// written into statuses anyway.
const RARE_QUESTIONS_PER_SECOND: usize = 5;

/// Connections that are kept; with more nodes than that, to validators only. The others are connected to for each question.
const CONNECTIONS_MAX: usize = 256;

/// Rounds of questions that an answer counts for, when there are more nodes than can be asked within the interval.
const ROUNDS_AN_ANSWER_COUNTS: u32 = 4;

/// How long a node has that is asked right before another one is taken down.
const ASK_NOW_PATIENCE: Duration = Duration::from_secs(2);

/// Namespace and name of a `BizraNode`.
pub type NodeKey = (String, String);

/// What a node says of itself.
#[derive(Clone, Debug, PartialEq)]
pub enum Word {
    /// It runs and has not been asked yet, because this operator has just come to know it. Nothing is known against what
    /// was known before; the first answer, or the lack of one, comes within seconds.
    Unasked,
    /// Nothing that counts: it does not run, gives no answer, or its last answer is too old. The reason is for people.
    Unknown(String),
    /// Its latest answer. Only `power` and `total_power` are not its own word but the chain's, and both 0 as long as that is not
    /// known ([`weigh`]).
    Status(Box<NodeStatus>),
}

impl Word {
    /// The answer, if there is one that counts.
    pub fn status(&self) -> Option<&NodeStatus> {
        match self {
            Self::Status(said) => Some(said),
            Self::Unasked | Self::Unknown(_) => None,
        }
    }
}

/// How often a node is asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// At the poller's interval.
    Usual,
    /// Less often where there are many nodes, and only as long as the chain gives it no power.
    Rare,
}

impl Pace {
    /// How long it takes at least to ask so many nodes.
    fn round(self, nodes: usize) -> Duration {
        let per_second = match self {
            Self::Usual => QUESTIONS_PER_SECOND,
            Self::Rare => RARE_QUESTIONS_PER_SECOND,
        };
        Duration::from_secs((nodes / per_second) as u64)
    }
}

/// A node to be asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeTarget {
    /// Uid of the pod that runs it; an answer counts for this pod only.
    pub pod_uid: String,
    /// Address of the pod.
    pub address: IpAddr,
    /// Uid of its Network, whose authority signs both sides' certificates.
    pub network_uid: String,
}

/// A connection, and when its client certificate should be replaced.
#[derive(Clone)]
struct Connection {
    channel: Channel,
    renew_at: u64,
}

/// The consensus key that a node has proven, and since when.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Proof {
    at: Instant,
    key: [u8; 32],
}

struct Entry {
    target: ProbeTarget,
    word: Word,
    proof: Option<Proof>,
    pace: Pace,
    /// Since when it is asked at this pace.
    known_since: Instant,
    asked_at: Option<Instant>,
    connection: Option<Connection>,
    /// The furthest that the node in this pod has said it is.
    furthest: Progress,
    /// When it last came further.
    progressed_at: Instant,
}

impl Entry {
    /// It is asked rarely only if it has no power among these validators, and its answer was weighed by their total.
    fn set_pace(&mut self, wanted: Pace, validators: Option<&Validators>) {
        let has_no_say = |(said, validators): (&NodeStatus, &Validators)| {
            said.total_power == validators.total()
                && decode_hex(&said.public_key).is_some_and(|key| validators.power(&key).is_none())
        };
        let pace = if self.word.status().zip(validators).is_some_and(has_no_say) { wanted } else { Pace::Usual };
        if pace != self.pace {
            (self.pace, self.known_since) = (pace, Instant::now());
        }
    }
}

/// How far a node is: its height, and the chunks of a snapshot on its way.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Progress {
    height: u64,
    chunks: u64,
}

/// Whom a network's nodes and the operator believe, and what all connections to them share.
struct Trusted {
    trust: Trust,
    tls: client::SharedTls,
}

/// All nodes being asked, and what they said. Bounded by the number of `BizraNode`s.
pub struct Probes {
    entries: Mutex<BTreeMap<NodeKey, Entry>>,
    trusts: Mutex<BTreeMap<String, Arc<Trusted>>>,
    chains: Mutex<BTreeMap<String, Arc<Chain>>>,
    /// An answer older than this does not count.
    freshness: Duration,
    newcomer: Notify,
}

impl Probes {
    /// None yet. Answers count for `freshness`.
    pub fn new(freshness: Duration) -> Self {
        let (entries, trusts, chains) = (Mutex::default(), Mutex::default(), Mutex::default());
        Self { entries, trusts, chains, freshness, newcomer: Notify::new() }
    }

    /// Starts asking a node, or goes on if it is the same pod at the same address.
    pub fn ask(&self, key: NodeKey, target: ProbeTarget) {
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        if entries.get(&key).is_none_or(|entry| entry.target != target) {
            let known_since = Instant::now();
            let entry = Entry {
                target,
                word: Word::Unasked,
                proof: None,
                pace: Pace::Usual,
                known_since,
                asked_at: None,
                connection: None,
                furthest: Progress::default(),
                progressed_at: known_since,
            };
            entries.insert(key, entry);
            self.newcomer.notify_one();
        }
    }

    /// Says how often a node is to be asked from now on.
    pub fn set_pace(&self, key: &NodeKey, pace: Pace) {
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(entry) = entries.get_mut(key) else { return };
        let validators = self.chain(&entry.target.network_uid).and_then(|chain| chain.validators());
        entry.set_pace(pace, validators.as_deref());
    }

    /// How long it takes at least until a node is asked again at this pace.
    pub fn round(&self, pace: Pace) -> Duration {
        pace.round(self.entries.lock().unwrap_or_else(PoisonError::into_inner).len())
    }

    /// Stops asking a node.
    pub fn forget(&self, key: &NodeKey) {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner).remove(key);
    }

    /// What the node in this pod said last.
    pub fn latest(&self, key: &NodeKey, pod_uid: &str) -> Word {
        let entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        match entries.get(key) {
            Some(entry) if entry.target.pod_uid == pod_uid => {
                let freshness = self.freshness.max(entry.pace.round(entries.len()) * ROUNDS_AN_ANSWER_COUNTS);
                if entry.asked_at.map_or(entry.known_since, |at| at.max(entry.known_since)).elapsed() > freshness {
                    Word::Unknown("there is no recent response".to_owned())
                } else {
                    entry.word.clone()
                }
            }
            _ => Word::Unasked,
        }
    }

    /// As [`Self::latest`], for what cannot be taken back: a node whose last word is from when it was asked rarely is asked now.
    pub async fn recent(&self, key: &NodeKey, pod_uid: &str) -> Word {
        let rested =
            |entry: &Entry| entry.pace == Pace::Rare || entry.asked_at.is_some_and(|at| at < entry.known_since);
        let has_rested = self.entries.lock().unwrap_or_else(PoisonError::into_inner).get(key).is_some_and(rested);
        if has_rested { self.ask_now(key, pod_uid).await } else { self.latest(key, pod_uid) }
    }

    /// For how long the node in this pod has come no further, as far as this operator has looked on.
    pub fn idle(&self, key: &NodeKey, pod_uid: &str) -> Duration {
        let entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        let entry = entries.get(key).filter(|entry| entry.target.pod_uid == pod_uid);
        entry.map_or(Duration::ZERO, |entry| entry.progressed_at.elapsed())
    }

    /// The highest block that the node was known to have finalised, also after it has fallen silent.
    pub fn last_height(&self, key: &NodeKey) -> Option<u64> {
        let entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        entries.get(key).map(|entry| entry.furthest.height).filter(|height| *height > 0)
    }

    /// Asks the node in this pod now. A pod that is not known has not been asked.
    pub async fn ask_now(&self, key: &NodeKey, pod_uid: &str) -> Word {
        match self.question(key).filter(|question| question.target.pod_uid == pod_uid) {
            Some(question) => {
                let answer = poller::put(&question, ASK_NOW_PATIENCE).await;
                let entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
                self.weighed(&entries, &question.key, &question.target, answer.proof, answer.word)
            }
            None => Word::Unasked,
        }
    }

    /// A connection to the node in this pod and to no other, over which it can be asked for more than its status; none if it is
    /// not known how to reach it.
    pub fn channel(&self, key: &NodeKey, pod_uid: &str) -> Option<Channel> {
        let question = self.question(key).filter(|question| question.target.pod_uid == pod_uid)?;
        poller::connection(&question).ok().map(|connection| connection.channel)
    }

    /// Makes a network's authorities known, so that its nodes can be asked. Until then they stay unasked: after a start
    /// of the operator a node may well be met before its network.
    pub fn trust(&self, network_uid: &str, trust: Trust) {
        let mut trusts = self.trusts.lock().unwrap_or_else(PoisonError::into_inner);
        if trusts.get(network_uid).is_some_and(|known| known.trust == trust) {
            return;
        }
        let trusted = Trusted { trust, tls: client::SharedTls::default() };
        trusts.insert(network_uid.to_owned(), Arc::new(trusted));
        drop(trusts);
        // Connections show and believe certificates of the time they were made.
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        for entry in entries.values_mut().filter(|entry| entry.target.network_uid == network_uid) {
            entry.connection = None;
        }
        self.newcomer.notify_one();
    }

    /// Forgets a network's authorities and its chain.
    pub fn distrust(&self, network_uid: &str) {
        self.trusts.lock().unwrap_or_else(PoisonError::into_inner).remove(network_uid);
        self.chains.lock().unwrap_or_else(PoisonError::into_inner).remove(network_uid);
    }

    /// Makes a network's genesis known, from which it is proven who validates. Until then no node has any power. `mark` is how far an
    /// operator before this one came.
    pub fn begin(&self, network_uid: &str, genesis: &Genesis, hash: Digest, mark: Option<Mark>) {
        let mut chains = self.chains.lock().unwrap_or_else(PoisonError::into_inner);
        if chains.get(network_uid).is_none_or(|known| known.genesis_hash() != hash) {
            chains.insert(network_uid.to_owned(), Arc::new(Chain::new(genesis, hash, mark)));
        }
    }

    /// Where the next operator is to go on with this network's chain.
    pub fn mark(&self, network_uid: &str) -> Option<Mark> {
        self.chain(network_uid).map(|chain| chain.mark())
    }

    fn chain(&self, network_uid: &str) -> Option<Arc<Chain>> {
        self.chains.lock().unwrap_or_else(PoisonError::into_inner).get(network_uid).cloned()
    }

    /// What counts of a node's answer. `proof` is of the key that it has proven. Of several with one key the first has it.
    fn weighed(
        &self,
        entries: &BTreeMap<NodeKey, Entry>,
        node: &NodeKey,
        target: &ProbeTarget,
        proof: Option<Proof>,
        word: Word,
    ) -> Word {
        let Word::Status(mut said) = word else { return word };
        let validators = self.chain(&target.network_uid).and_then(|chain| chain.validators());
        weigh(&mut said, validators.as_deref(), |key| {
            let namespace = entries.range((node.0.clone(), String::new())..).take_while(|(other, _)| other.0 == node.0);
            let others = namespace.filter(|(other, entry)| {
                entry.proof.is_some_and(|proof| proof.key == *key)
                    && entry.target.network_uid == target.network_uid
                    && *other != node
            });
            let first = others.filter_map(|(_, entry)| entry.proof).min();
            match (proof.filter(|proof| proof.key == *key), first) {
                (Some(own), Some(first)) if first < own => Holder::Another,
                (Some(_), _) => Holder::Itself,
                (None, Some(_)) => Holder::Another,
                (None, None) => Holder::Nobody,
            }
        });
        Word::Status(said)
    }

    fn trusted(&self, network_uid: &str) -> Option<Arc<Trusted>> {
        self.trusts.lock().unwrap_or_else(PoisonError::into_inner).get(network_uid).cloned()
    }

    /// Resolves when there is a node that has not been asked yet.
    async fn newcomer(&self) {
        self.newcomer.notified().await;
    }

    fn question(&self, key: &NodeKey) -> Option<Question> {
        let entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        self.question_to(key, entries.get(key)?, Keep::No)
    }

    fn question_to(&self, key: &NodeKey, entry: &Entry, keep: Keep) -> Option<Question> {
        let trusted = self.trusted(&entry.target.network_uid)?;
        let (target, connection) = (entry.target.clone(), entry.connection.clone());
        let chain = self.chain(&target.network_uid);
        Some(Question { key: key.clone(), target, trusted, chain, proof: entry.proof, connection, keep })
    }

    /// Whom a changed validator set concerns is asked as usual again: a node may come to vote without a word to the operator.
    /// `reviewed` are the sets of the last time, by network.
    fn review_paces(&self, reviewed: &mut BTreeMap<String, Arc<Validators>>) {
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        let mut sets = BTreeMap::new();
        for (network_uid, chain) in self.chains.lock().unwrap_or_else(PoisonError::into_inner).iter() {
            sets.extend(chain.validators().map(|validators| (network_uid.clone(), validators)));
        }
        let has_changed = |uid: &String| sets.get(uid).map(Arc::as_ptr) != reviewed.get(uid).map(Arc::as_ptr);
        if !sets.keys().chain(reviewed.keys()).any(has_changed) {
            return;
        }
        for entry in
            entries.values_mut().filter(|entry| entry.pace == Pace::Rare && has_changed(&entry.target.network_uid))
        {
            entry.set_pace(Pace::Rare, sets.get(&entry.target.network_uid).map(Arc::as_ref));
        }
        *reviewed = sets;
    }

    /// Nodes that have never been asked, and at most `others_max` of those that were asked longer ago than `interval`, the
    /// longest first. Those that are asked rarely come last, and have their share of that number.
    fn questions(&self, interval: Duration, others_max: usize) -> Vec<Question> {
        let entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        let (mut newcomers, mut usual, mut rare) = (Vec::new(), Vec::new(), Vec::new());
        let (now, mut validators) = (Instant::now(), 0);
        for (key, entry) in entries.iter() {
            validators += usize::from(entry.proof.is_some());
            let has_room = entries.len() <= CONNECTIONS_MAX || (entry.proof.is_some() && validators <= CONNECTIONS_MAX);
            let list = match (entry.asked_at, entry.pace) {
                (None, _) => &mut newcomers,
                (Some(at), _) if others_max == 0 || now.saturating_duration_since(at) < interval => continue,
                (Some(_), Pace::Usual) => &mut usual,
                (Some(_), Pace::Rare) => &mut rare,
            };
            list.push((entry.asked_at, key, entry, if has_room { Keep::Yes } else { Keep::No }));
        }
        usual.sort_unstable_by_key(|(at, ..)| *at);
        let share = (others_max * RARE_QUESTIONS_PER_SECOND).div_ceil(QUESTIONS_PER_SECOND);
        if rare.len() > share {
            rare.select_nth_unstable_by_key(share, |(at, ..)| *at);
            rare.truncate(share);
        }
        rare.sort_unstable_by_key(|(at, ..)| *at);
        usual.truncate(others_max - rare.len());
        let chosen = newcomers.into_iter().chain(usual).chain(rare);
        chosen.filter_map(|(_, key, entry, keep)| self.question_to(key, entry, keep)).collect()
    }

    /// Keeps an answer; true if something changed that a controller should look at.
    fn record(&self, key: &NodeKey, target: &ProbeTarget, answer: Answer) -> bool {
        let Answer { word, proof, connection } = answer;
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        let word = self.weighed(&entries, key, target, proof, word);
        let Some(entry) = entries.get_mut(key).filter(|entry| entry.target == *target) else { return false };
        let changed = significance(&entry.word) != significance(&word);
        if let Word::Status(said) = &word {
            let chunks = said.snapshot.as_ref().map_or(0, |snapshot| snapshot.chunks);
            let now = Progress { height: said.finalized_height, chunks };
            if now > entry.furthest {
                entry.furthest = now;
                entry.progressed_at = Instant::now();
            }
        }
        entry.word = word;
        entry.proof = proof;
        entry.asked_at = Some(Instant::now());
        entry.connection = connection;
        changed
    }
}

/// A node to be asked now, with what is needed for it.
struct Question {
    key: NodeKey,
    target: ProbeTarget,
    trusted: Arc<Trusted>,
    chain: Option<Arc<Chain>>,
    /// What it has proven before.
    proof: Option<Proof>,
    connection: Option<Connection>,
    keep: Keep,
}

/// What came of a question.
struct Answer {
    /// The node's word, not weighed yet.
    word: Word,
    proof: Option<Proof>,
    /// The connection, if it is good for the next question.
    connection: Option<Connection>,
}

/// Whether a connection is kept for the next question.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Keep {
    Yes,
    No,
}

/// The part of an answer that is worth waking a controller for. Heights are not.
#[derive(PartialEq)]
enum Significance<'a> {
    Unasked,
    Silent,
    Says { sync_state: i32, signing_state: i32, power: Option<u64>, version: &'a str, genesis_hash: &'a str },
}

fn significance(word: &Word) -> Significance<'_> {
    match word {
        Word::Unasked => Significance::Unasked,
        Word::Unknown(_) => Significance::Silent,
        Word::Status(status) => Significance::Says {
            sync_state: status.sync_state,
            signing_state: status.signing_state,
            power: (status.total_power > 0).then_some(status.power),
            version: &status.version,
            genesis_hash: &status.genesis_hash,
        },
    }
}

#[cfg(test)]
mod tests;
