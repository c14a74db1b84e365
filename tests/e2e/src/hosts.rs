//! Injects faults into hosts (Kubernetes nodes): power loss, link loss and loss of the API server. Requires the
//! embedded cluster, whose hosts run on this machine.

use std::path::PathBuf;

use anyhow::{Context as _, Result, anyhow};
use tokio::process::Command;

use crate::scenario::from_root;

/// The hosts of the embedded cluster.
#[derive(Clone, Debug)]
pub struct Hosts {
    cluster: PathBuf,
}

/// A fault that lasts until it is healed or dropped, so that a failed test leaves no broken host behind.
#[must_use = "the fault is healed as soon as this is dropped"]
#[derive(Debug)]
pub struct Fault {
    undo: Option<Vec<String>>,
}

impl Fault {
    /// Heals the fault.
    pub async fn heal(mut self) -> Result<()> {
        match self.undo.take() {
            Some(undo) => run(&undo).await.map(drop),
            None => Ok(()),
        }
    }
}

impl Drop for Fault {
    fn drop(&mut self) {
        if let Some((program, arguments)) = self.undo.take().as_deref().and_then(<[String]>::split_first) {
            // The test has already failed. If the cleanup fails too, the next test shows it.
            let _ = std::process::Command::new(program).args(arguments).output();
        }
    }
}

impl Hosts {
    /// Locates the embedded cluster through `BIZRA_CLUSTER_BIN`.
    pub fn embedded() -> Result<Self> {
        let directory = std::env::var_os("BIZRA_CLUSTER_BIN").context(
            "BIZRA_CLUSTER_BIN is not set: host faults need the embedded cluster; run `make e2e` without KUBECONFIG",
        )?;
        Ok(Self { cluster: PathBuf::from(directory).join("cluster") })
    }

    fn line(&self, arguments: &[&str]) -> Vec<String> {
        let programs =
            [&from_root("scripts/as-root.sh"), &self.cluster].map(|path| path.to_string_lossy().into_owned());
        programs.into_iter().chain(arguments.iter().map(|&argument| argument.to_owned())).collect()
    }

    /// Runs a command on a host and returns its standard output.
    pub async fn exec(&self, host: &str, command: &[&str]) -> Result<String> {
        run(&self.line(&[&["node-exec", index(host)?], command].concat())).await
    }

    /// Powers a host off. Its disk is preserved.
    pub async fn power_off(&self, host: &str) -> Result<Fault> {
        let index = index(host)?;
        let fault = Fault { undo: Some(self.line(&["node-on", index])) };
        run(&self.line(&["node-off", index])).await?;
        Ok(fault)
    }

    /// Cuts a host's network link in both directions. Its processes keep running.
    pub async fn cut_link(&self, host: &str) -> Result<Fault> {
        let link = format!("{}-v{}", link_prefix(), index(host)?);
        let set = |state: &str| ["ip", "link", "set", &link, state].map(str::to_owned).to_vec();
        let fault = Fault { undo: Some(set("up")) };
        run(&set("down")).await?;
        Ok(fault)
    }

    /// Blocks traffic to the API server from the host's own processes, in particular the kubelet. Pods are not
    /// affected.
    pub async fn block_api_server(&self, host: &str) -> Result<Fault> {
        let config = crate::kubeconfig::config().await?;
        let unexpected = || anyhow!("no address and port in {}", config.cluster_url);
        let address = config.cluster_url.host().ok_or_else(unexpected)?.to_owned();
        let port = config.cluster_url.port_u16().ok_or_else(unexpected)?.to_string();
        let index = index(host)?;
        let rule = |operation| {
            let rule = ["OUTPUT", "-d", &address, "-p", "tcp", "--dport", &port, "-j", "DROP"];
            self.line(&[&["node-exec", index, "iptables", "-w", operation], &rule[..]].concat())
        };
        let fault = Fault { undo: Some(rule("-D")) };
        run(&rule("-I")).await?;
        Ok(fault)
    }

    /// Adds a tag to an image that is present on each of these hosts.
    pub async fn tag_image(&self, hosts: &[String], from: &str, to: &str) -> Result<()> {
        let ctr = self.cluster.with_file_name("ctr").to_string_lossy().into_owned();
        for host in hosts {
            self.exec(host, &[&ctr, "--namespace", "k8s.io", "images", "tag", "--force", from, to]).await?;
        }
        Ok(())
    }
}

/// Returns the prefix of the embedded cluster's link names, which contains the name of a named cluster.
fn link_prefix() -> String {
    match std::env::var("BIZRA_CLUSTER_NAME") {
        Ok(name) if !name.is_empty() => format!("bz-{name}"),
        _ => "bizra".to_owned(),
    }
}

/// Returns the index of a host of the embedded cluster.
fn index(host: &str) -> Result<&str> {
    host.strip_prefix("node")
        .filter(|index| index.parse::<u8>().is_ok())
        .with_context(|| format!("{host} is not a host of the embedded cluster"))
}

/// Runs a command to completion and returns its standard output.
pub async fn run(line: &[String]) -> Result<String> {
    let failed = |why: String| anyhow!("`{}`: {why}", line.join(" "));
    let (program, arguments) = line.split_first().ok_or_else(|| failed("the command is empty".to_owned()))?;
    let output = Command::new(program).args(arguments).output().await.map_err(|error| failed(error.to_string()))?;
    let (out, error) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    if output.status.success() { Ok(out.into_owned()) } else { Err(failed(format!("{} {error}{out}", output.status))) }
}

/// Keeps a host cordoned until this value is dropped.
pub struct Cordon(String);

impl Cordon {
    /// Cordons a host.
    pub fn of(host: &str) -> Self {
        let cordon = Self(host.to_owned());
        cordon.kubectl("cordon");
        cordon
    }

    fn kubectl(&self, verb: &str) {
        let _ = std::process::Command::new("kubectl").args([verb, &self.0]).output();
    }
}

impl Drop for Cordon {
    fn drop(&mut self) {
        self.kubectl("uncordon");
    }
}
