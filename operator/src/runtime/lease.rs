//! Leader election with a Lease. It avoids duplicate work; safety never depends on it. A replica that loses the lease
//! exits, because another replica may have taken over its work in progress.

use std::{thread, time::Duration};

use k8s_openapi::{
    api::coordination::v1::{Lease, LeaseSpec},
    apimachinery::pkg::apis::meta::v1::MicroTime,
    jiff::Timestamp,
};
use kube::{
    Api, Client,
    api::{ObjectMeta, PostParams},
};
use tokio::{
    sync::{oneshot, watch},
    time::Instant,
};

use super::Tenure;

/// Timing of the election. A leader stops renewing at `renew_deadline`, well before others may take over at `duration`.
#[derive(Clone, Copy, Debug)]
pub struct LeaseSettings {
    /// Others may take the lease this long after the last renewal they saw.
    pub duration: Duration,
    /// A leader that has not renewed for this long has lost the lease.
    pub renew_deadline: Duration,
    /// Time between two attempts.
    pub retry: Duration,
}

impl Default for LeaseSettings {
    fn default() -> Self {
        Self {
            duration: Duration::from_secs(15),
            renew_deadline: Duration::from_secs(10),
            retry: Duration::from_secs(2),
        }
    }
}

/// Timeout for releasing the lease.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// Why leadership ended.
#[derive(Debug, thiserror::Error)]
pub enum LeaseError {
    /// Another replica holds the lease now.
    #[error("lost the lease {lease} to {holder}; another replica takes over")]
    Taken {
        /// Name of the lease.
        lease: String,
        /// The current holder.
        holder: String,
    },
    /// The lease could not be renewed in time.
    #[error("could not renew the lease {lease} within {seconds} s; exiting so that another replica can take over")]
    Expired {
        /// Name of the lease.
        lease: String,
        /// The renew deadline.
        seconds: u64,
    },
    /// The lease thread or its runtime could not be started.
    #[error("cannot start the thread that renews the lease: {0}")]
    Thread(#[from] std::io::Error),
    /// The client for the lease could not be created.
    #[error("cannot create a client for the lease: {0}")]
    Client(#[from] kube::Error),
    /// The lease thread has died.
    #[error("the thread that renews the lease has stopped; exiting so that another replica can take over")]
    Abandoned,
}

/// A lease that is acquired and renewed on a dedicated thread with a dedicated connection. It is therefore renewed on
/// time under any load, such as after startup, when all objects are reconciled at once. The liveness probe checks that
/// the other threads still work.
pub struct Leadership {
    acquired: oneshot::Receiver<Tenure>,
    lost: oneshot::Receiver<LeaseError>,
    release: oneshot::Sender<()>,
}

impl Leadership {
    /// Starts acquiring the lease `name` in `namespace`.
    pub fn start(
        config: kube::Config,
        namespace: &str,
        name: &str,
        identity: &str,
        settings: LeaseSettings,
    ) -> Result<Self, LeaseError> {
        let (on_acquired, acquired) = oneshot::channel();
        let (on_lost, lost) = oneshot::channel();
        let (release, release_requested) = oneshot::channel();
        let (namespace, name, identity) = (namespace.to_owned(), name.to_owned(), identity.to_owned());
        let work = move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(async {
                let mut elector = Elector::new(Client::try_from(config)?, &namespace, &name, &identity, settings);
                let leading = async {
                    elector.acquire().await;
                    // If the receiver was dropped, `release_requested` resolves next.
                    let _ = on_acquired.send(elector.tenure());
                    elector.renew_until_lost().await
                };
                tokio::select! {
                    error = leading => return Err(error),
                    // A release was requested, or the sender was dropped.
                    _ = release_requested => {}
                }
                elector.release().await;
                Ok(())
            })
        };
        thread::Builder::new().name("lease".to_owned()).spawn(move || {
            if let Err(error) = work() {
                let _ = on_lost.send(error);
            }
        })?;
        Ok(Self { acquired, lost, release })
    }

    /// Waits until this process is the leader or the election fails. The returned tenure follows every renewal.
    pub async fn acquired(&mut self) -> Result<Tenure, LeaseError> {
        match (&mut self.acquired).await {
            Ok(tenure) => Ok(tenure),
            Err(_) => Err(self.lost().await),
        }
    }

    /// Waits until the lease is lost.
    pub async fn lost(&mut self) -> LeaseError {
        (&mut self.lost).await.unwrap_or(LeaseError::Abandoned)
    }

    /// Releases the lease, so that another replica need not wait for it to expire.
    pub async fn release(self) {
        drop(self.release);
        // The thread drops its sender when it finishes.
        let _ = self.lost.await;
    }
}

/// The last observation of another holder, timed on the local clock. Clocks of different hosts are never compared.
struct ObservedHolder {
    holder: String,
    version: String,
    at: Instant,
}

/// Takes part in the election.
pub struct Elector {
    api: Api<Lease>,
    name: String,
    identity: String,
    settings: LeaseSettings,
    held: Option<Lease>,
    observed_holder: Option<ObservedHolder>,
    /// The deadline until which this process may write.
    until: watch::Sender<Option<Instant>>,
}

impl Elector {
    /// An elector for the lease `name` in `namespace`.
    pub fn new(client: Client, namespace: &str, name: &str, identity: &str, settings: LeaseSettings) -> Self {
        Self {
            api: Api::namespaced(client, namespace),
            name: name.to_owned(),
            identity: identity.to_owned(),
            settings,
            held: None,
            observed_holder: None,
            until: watch::Sender::new(None),
        }
    }

    /// The period in which this process may write. It follows every renewal.
    pub fn tenure(&self) -> Tenure {
        Tenure::new(self.until.subscribe())
    }

    /// Records that an attempt that began at `started` acquired or renewed the lease, and returns `started`.
    fn renewed(&self, started: Instant) -> Instant {
        self.until.send_replace(Some(started + self.settings.renew_deadline));
        started
    }

    /// Waits until this process leads.
    pub async fn acquire(&mut self) {
        loop {
            let started = Instant::now();
            match tokio::time::timeout(self.settings.renew_deadline, self.attempt()).await {
                Ok(Ok(true)) => {
                    self.renewed(started);
                    return;
                }
                Ok(Ok(false)) => {}
                Ok(Err(error)) => tracing::warn!(%error, lease = %self.name, "failed to acquire the lease"),
                Err(_) => tracing::warn!(lease = %self.name, "acquiring the lease timed out"),
            }
            tokio::time::sleep(self.settings.retry).await;
        }
    }

    /// Renews the lease until it is lost.
    pub async fn renew_until_lost(&mut self) -> LeaseError {
        let mut renewed = Instant::now();
        loop {
            tokio::time::sleep(self.settings.retry).await;
            let started = Instant::now();
            let left = self.settings.renew_deadline.saturating_sub(renewed.elapsed());
            match tokio::time::timeout(left, self.attempt()).await {
                Ok(Ok(true)) => renewed = self.renewed(started),
                Ok(Ok(false)) => {
                    let holder = self.observed_holder.as_ref().map(|seen| seen.holder.clone()).unwrap_or_default();
                    return LeaseError::Taken { lease: self.name.clone(), holder };
                }
                Ok(Err(error)) => tracing::warn!(%error, lease = %self.name, "failed to renew the lease"),
                Err(_) => {}
            }
            if renewed.elapsed() >= self.settings.renew_deadline {
                return LeaseError::Expired {
                    lease: self.name.clone(),
                    seconds: self.settings.renew_deadline.as_secs(),
                };
            }
        }
    }

    /// Releases the lease, so that another replica need not wait for it to expire. A canceled renewal may have changed
    /// the lease, in which case it is read again.
    pub async fn release(&mut self) {
        let releasing = async {
            loop {
                let held = match self.held.take() {
                    Some(lease) => Some(lease),
                    None => self.api.get_opt(&self.name).await?.filter(|lease| self.is_ours(lease)),
                };
                let Some(mut lease) = held else { return Ok(()) };
                if let Some(spec) = lease.spec.as_mut() {
                    spec.holder_identity = None;
                    spec.lease_duration_seconds = Some(1);
                }
                match self.api.replace(&self.name, &PostParams::default(), &lease).await {
                    Err(kube::Error::Api(status)) if status.code == 409 => {}
                    replaced => return replaced.map(drop),
                }
            }
        };
        if !matches!(tokio::time::timeout(RELEASE_TIMEOUT, releasing).await, Ok(Ok(()))) {
            tracing::debug!(lease = %self.name, "lease not released; it will expire");
        }
    }

    fn is_ours(&self, lease: &Lease) -> bool {
        let holder = lease.spec.as_ref().and_then(|spec| spec.holder_identity.as_deref());
        holder == Some(self.identity.as_str())
    }

    /// One attempt to take or renew, by compare-and-swap on the resource version. True if this process holds it now.
    async fn attempt(&mut self) -> Result<bool, kube::Error> {
        let live = match &self.held {
            Some(lease) => Some(lease.clone()),
            None => self.api.get_opt(&self.name).await?,
        };
        let Some(live) = live else {
            return self.settle(self.api.create(&PostParams::default(), &self.lease(None)).await).await;
        };
        let holder = live.spec.as_ref().and_then(|spec| spec.holder_identity.clone()).unwrap_or_default();
        if holder != self.identity && !holder.is_empty() && !self.has_expired(&live, &holder) {
            return Ok(false);
        }
        let wanted = self.lease(Some(&live));
        self.settle(self.api.replace(&self.name, &PostParams::default(), &wanted).await).await
    }

    async fn settle(&mut self, result: Result<Lease, kube::Error>) -> Result<bool, kube::Error> {
        match result {
            Ok(lease) => {
                self.held = Some(lease);
                self.observed_holder = None;
                Ok(true)
            }
            Err(kube::Error::Api(status)) if status.code == 409 => {
                // Either another replica wrote, or this replica's write succeeded and the response was lost.
                self.held = None;
                let live = self.api.get_opt(&self.name).await?;
                if live.as_ref().is_some_and(|lease| self.is_ours(lease)) {
                    self.held = live;
                    return Ok(true);
                }
                let holder =
                    live.as_ref().and_then(|lease| lease.spec.as_ref()).and_then(|spec| spec.holder_identity.clone());
                self.observed_holder = Some(ObservedHolder {
                    holder: holder.unwrap_or_default(),
                    version: live.and_then(|lease| lease.metadata.resource_version).unwrap_or_default(),
                    at: Instant::now(),
                });
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// True once the lease has been unchanged for its whole duration, on the local clock.
    fn has_expired(&mut self, live: &Lease, holder: &str) -> bool {
        let version = live.metadata.resource_version.clone().unwrap_or_default();
        match &self.observed_holder {
            Some(seen) if seen.version == version => seen.at.elapsed() >= self.settings.duration,
            _ => {
                self.observed_holder = Some(ObservedHolder { holder: holder.to_owned(), version, at: Instant::now() });
                false
            }
        }
    }

    fn lease(&self, previous: Option<&Lease>) -> Lease {
        let old = previous.and_then(|lease| lease.spec.clone()).unwrap_or_default();
        let continued = old.holder_identity.as_deref() == Some(self.identity.as_str());
        let now = Some(MicroTime(Timestamp::now()));
        Lease {
            metadata: previous.map_or_else(
                || ObjectMeta { name: Some(self.name.clone()), ..ObjectMeta::default() },
                |lease| lease.metadata.clone(),
            ),
            spec: Some(LeaseSpec {
                holder_identity: Some(self.identity.clone()),
                lease_duration_seconds: i32::try_from(self.settings.duration.as_secs()).ok(),
                acquire_time: if continued { old.acquire_time } else { now.clone() },
                renew_time: now,
                lease_transitions: Some(if continued {
                    old.lease_transitions.unwrap_or(0)
                } else {
                    old.lease_transitions.map_or(0, |count| count.saturating_add(1))
                }),
                ..LeaseSpec::default()
            }),
        }
    }
}
