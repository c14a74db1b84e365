//! Reloads the settings that may change while the node runs: its peers, its signing mode and parts of `[peering]`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bizra_proto::text;
use tokio::sync::watch;

use crate::configuration::{Configuration, ConfigurationError, PeerConfiguration, PeeringConfiguration};

/// Compares the file with the active configuration every `interval`, until `stopped` turns true. An invalid file leaves
/// the active configuration unchanged.
pub(super) async fn follow(
    file: PathBuf,
    interval: Duration,
    wanted: watch::Sender<Vec<PeerConfiguration>>,
    active: watch::Sender<Configuration>,
    mut stopped: watch::Receiver<bool>,
) {
    let mut follower = Follower { file, configuration: active.borrow().clone(), seen: None };
    loop {
        tokio::select! {
            () = tokio::time::sleep(interval) => {}
            _ = stopped.wait_for(|stop| *stop) => return,
        }
        // Compare contents instead of timestamps: a ConfigMap mount swaps symlinks, and the file is only a few
        // kilobytes.
        let file = follower.file.clone();
        let read = tokio::task::spawn_blocking(move || text::read(&file)).await;
        if follower.reload_from(read.unwrap_or_else(|error| Err(error.into()))) {
            wanted.send_replace(follower.configuration.peers.clone());
            active.send_replace(follower.configuration.clone());
        }
    }
}

/// Returns `used` with the reloadable settings of `new`.
fn with_reloadable(used: &Configuration, new: &Configuration) -> Configuration {
    let peering = match (&used.peering, new.peering.clone()) {
        (Some(used), Some(new)) => {
            Some(PeeringConfiguration { listen: used.listen, allow_loopback: used.allow_loopback, ..new })
        }
        (used, _) => used.clone(),
    };
    Configuration { peers: new.peers.clone(), signing: new.signing, peering, ..used.clone() }
}

/// The names of the top-level settings and sections that differ.
fn differences(used: &Configuration, new: &Configuration) -> Vec<String> {
    let [used, new] = [used, new].map(|configuration| toml::Table::try_from(configuration).unwrap_or_default());
    let names: BTreeSet<&String> = used.keys().chain(new.keys()).collect();
    names.into_iter().filter(|name| used.get(*name) != new.get(*name)).cloned().collect()
}

struct Follower {
    file: PathBuf,
    /// The active configuration: the one from startup, with the latest reloadable settings.
    configuration: Configuration,
    /// The last content or read error, so that each is evaluated and logged only once.
    seen: Option<Result<String, String>>,
}

impl Follower {
    /// Returns true if the active configuration has changed.
    fn reload_from(&mut self, read: std::io::Result<String>) -> bool {
        let read = read.map_err(|error| error.to_string());
        if self.seen.as_ref() == Some(&read) {
            return false;
        }

        let path = self.file.display();
        let parsed = match &read {
            Ok(text) => self.parse(text, &self.file).map_err(|error| error.to_string()),
            Err(error) => Err(format!("cannot read {path}: {error}")),
        };
        self.seen = Some(read);

        match parsed {
            Err(error) => {
                tracing::warn!(%error, "rejected the changed configuration; keeping the current one");
                false
            }
            Ok(new) => {
                let reloaded = with_reloadable(&self.configuration, &new);
                if reloaded != new {
                    let settings = differences(&reloaded, &new).join(", ");
                    tracing::warn!(%path, "restart the node to apply the changed settings: {settings}");
                }
                if reloaded.peers != self.configuration.peers {
                    tracing::info!(peers = reloaded.peers.len(), "applied the new peer list");
                }

                let has_changed = reloaded != self.configuration;
                self.configuration = reloaded;
                has_changed
            }
        }
    }

    fn parse(&self, text: &str, path: &Path) -> Result<Configuration, ConfigurationError> {
        let new = crate::configuration::parse(text, path)?;
        let new = Configuration {
            history: self.configuration.history.clone(),
            traces: self.configuration.traces.clone(),
            ..new
        };
        if new.node_name == self.configuration.node_name {
            return Ok(new);
        }
        // Another node's peer list would include this node and omit that node.
        let what = format!("is {:?}, but this node is {:?}", new.node_name, self.configuration.node_name);
        Err(ConfigurationError::Field { field: "node_name".to_owned(), what })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::configuration::SigningConfiguration;

    fn text(name: &str, peers: &[&str]) -> String {
        let peers = peers.iter().map(|peer| format!("\n[[peers]]\nname = \"{peer}\"\naddress = \"{peer}:1\"\n"));
        let head = format!(
            "node_name = \"{name}\"\ndata_dir = \"d\"\nvolume_id = \"u\"\ngenesis_file = \"g\"\n[tls]\n\
             certificate_file = \"c\"\nca_file = \"a\"\noperator_ca_file = \"o\"\n"
        );
        [head].into_iter().chain(peers).collect()
    }

    fn follower() -> Follower {
        let configuration = crate::configuration::parse(&text("v0", &["v1"]), Path::new("node.toml")).unwrap();
        Follower { file: PathBuf::from("node.toml"), configuration, seen: None }
    }

    #[test]
    fn new_peers_are_applied_once() {
        let mut follower = follower();
        assert!(!follower.reload_from(Ok(text("v0", &["v1"]))));
        assert!(follower.reload_from(Ok(text("v0", &["v1", "v2"]))));
        let names: Vec<&str> = follower.configuration.peers.iter().map(|peer| peer.name.as_str()).collect();
        assert_eq!(names, ["v1", "v2"]);
        assert!(!follower.reload_from(Ok(text("v0", &["v1", "v2"]))));
        assert!(follower.reload_from(Ok(text("v0", &[]))) && follower.configuration.peers.is_empty());
    }

    #[test]
    fn a_fence_is_applied_and_an_unreadable_file_does_not_lift_it() {
        let mut follower = follower();
        let fenced = format!("signing = \"fenced\"\n{}", text("v0", &["v1"]));
        assert!(follower.reload_from(Ok(fenced.clone())));
        assert!(!follower.reload_from(Err(std::io::ErrorKind::NotFound.into())));
        assert!(!follower.reload_from(Ok("signing = \"perhaps\"".to_owned())));
        assert!(!follower.reload_from(Ok(fenced)));
        assert_eq!(follower.configuration.signing, SigningConfiguration::Fenced);
        assert!(follower.reload_from(Ok(text("v0", &["v1"]))));
        assert_eq!(follower.configuration.signing, SigningConfiguration::Allowed);
    }

    #[test]
    fn a_file_that_is_not_valid_or_of_another_node_changes_nothing() {
        let mut follower = follower();
        for bad in [text("v0", &["v0"]), text("v0", &["v2", "v2"]), text("v9", &["v2"]), "peers = 1".to_owned()] {
            assert!(!follower.reload_from(Ok(bad)));
        }
        assert!(!follower.reload_from(Err(std::io::ErrorKind::NotFound.into())));
        assert!(follower.reload_from(Ok(text("v0", &["v2"]))));
    }

    #[test]
    fn the_settings_that_need_a_restart_are_named() {
        let changed = text("v0", &["v2"]).replace("\"u\"", "\"w\"") + "[peering]\n";
        let (used, new) = (follower().configuration, follower().parse(&changed, Path::new("node.toml")).unwrap());
        assert_eq!(differences(&with_reloadable(&used, &new), &new), ["peering", "volume_id"]);
    }

    #[test]
    fn opening_the_peering_port_needs_a_restart() {
        assert!(!follower().reload_from(Ok(text("v0", &["v1"]) + "[peering]\n")));
    }
}
