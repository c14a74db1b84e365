//! Destroys busy chains, and restores them with the commands of `docs/backup.md` and `docs/restore.md`. It replaces
//! the cluster, so only `make e2e-restore` runs it.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::Result;
use bizra_e2e::{
    scenario::{Scenario, from_root, sample, small_network},
    shell::{Shell, commands},
    testbed::NETWORK,
};
use bizra_operator::{
    api::{BackupStatus, BizraNode, Network, NodePool},
    resources::labels,
};
use bizra_test_support::RECIPIENT;
use bizra_test_support::s3::{BUCKET, S3};
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret};
use kube::{
    Api,
    api::{ListParams, PostParams},
};
use serde_json::{Value, json};

use crate::{read_models::own_address, restart::sign_and_start};

/// The most that a restore may lose, and the longest that it may take from a working cluster.
const LOSS_MAX: Duration = Duration::from_secs(10);
const RECOVERY_MAX: Duration = Duration::from_mins(5);
/// The longest time from a ready network to a backup with a new block.
const RESUME_MAX: Duration = Duration::from_mins(1);
const BACKUP_NODE: &str = "demo-backup-0";

/// The command blocks of the manual, in order.
#[derive(Clone, Copy)]
enum Step {
    Key,
    Prepare,
    Import,
    Recover,
    Wait,
}

impl Step {
    fn commands(self) -> Vec<String> {
        let pages = ["docs/backup.md", "docs/restore.md"].map(|page| fs::read_to_string(from_root(page)).unwrap());
        let mut blocks = commands(&pages.concat());
        assert_eq!(blocks.len(), 5, "{blocks:#?}");
        blocks.swap_remove(self as usize)
    }
}

/// An administrator's terminal, and the directory with the files that survive the cluster.
struct Terminal {
    shell: Shell,
    directory: tempfile::TempDir,
}

impl Terminal {
    fn open() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let mut shell = Shell::open(directory.path(), "shell");
        shell.run(&format!("export ROOT=$PWD; cd {}", directory.path().display()));
        shell.run("install -m 600 $ROOT/config/samples/demo-account.key account.key; ln -s $ROOT/charts charts");
        Self { shell, directory }
    }

    /// Selects the namespace in the current cluster.
    fn enter(&mut self, scenario: &Scenario) {
        self.shell.connect(&bizra_e2e::kubeconfig::path(), &scenario.namespace);
        self.shell.run(&format!("NAMESPACE={}", scenario.namespace));
    }

    fn write_network(&self, network: &Value) {
        fs::write(self.directory.path().join("network.yaml"), network.to_string()).unwrap();
    }

    /// The receipts that a node serves from this height on, each with its height.
    fn receipts(&mut self, pod: &str, from: u64) -> Vec<(u64, String)> {
        let events = format!("v1/events?from={from}:0&types=TransactionApplied,TransactionFailed&follow=false");
        self.shell
            .run(&format!("kubectl get --raw /api/v1/namespaces/$NAMESPACE'/pods/{pod}:7300/proxy/{events}' >events"));
        let text = fs::read_to_string(self.directory.path().join("events")).unwrap();
        let height = |event: &str| serde_json::from_str::<Value>(event).unwrap()["height"].as_u64().unwrap();
        text.lines()
            .filter_map(|line| line.strip_prefix("data: "))
            .map(|event| (height(event), event.to_owned()))
            .collect()
    }
}

/// The text between two markers.
fn between<'a>(text: &'a str, start: &str, end: char) -> &'a str {
    text.split_once(start).unwrap().1.split(end).next().unwrap()
}

/// Asserts that the Network alone does not start a new chain.
async fn assert_no_new_chain(scenario: &Scenario, network: &Value) -> Result<()> {
    scenario.apply(network).await?;
    scenario.wait_condition(NETWORK, "Stalled", "GenesisMissing", 60).await?;
    assert_eq!(scenario.names::<Pod>().await?, Vec::<String>::new());
    assert!(scenario.api::<ConfigMap>().get_opt("demo-genesis").await?.is_none());
    let own = format!("{},{}={}", labels::OWNERS, labels::NETWORK_NAMESPACE, scenario.namespace);
    let seeds = Api::<Secret>::all(scenario.client.clone()).list(&ListParams::default().labels(&own)).await?;
    assert_eq!(seeds.items.len(), 0);
    Ok(())
}

/// The height that `kubectl bizra recover` printed.
fn restored_height(printed: &str) -> u64 {
    between(printed, "will resume after height ", '.').parse().unwrap()
}

/// Where a lost chain is restored.
enum Site {
    /// A new cluster, after the old one is destroyed.
    NewCluster,
    /// Another namespace, after the old one is deleted. It stands for a standby cluster, which must exist at the same
    /// time as the chain. The two share no volume, document or key.
    Standby(Scenario),
}

/// A chain with a backup, and what survives its cluster.
struct Chain {
    terminal: Terminal,
    scenario: Scenario,
    s3: S3,
    network: Value,
    restarts: Vec<String>,
    /// The height of the last restore, and the receipts up to it.
    restored: u64,
    kept: Vec<(u64, String)>,
}

impl Chain {
    async fn start(name: &str, configure: impl FnOnce(&mut Value)) -> Result<Self> {
        let (mut terminal, scenario) = (Terminal::open(), Scenario::start(name).await?);
        terminal.enter(&scenario);
        let node =
            terminal.shell.run("kubectl get nodes --output 'jsonpath=<{.items[0].status.addresses[0].address}>'");
        let s3 = S3::start_at(own_address(&format!("{}:1", between(&node, "<", '>'))));
        for (name, value) in s3.settings("writer", "writer") {
            terminal.shell.run(&format!("export {name}={value}"));
        }
        terminal.shell.run_all(&Step::Key.commands());
        terminal.shell.run_all(&Step::Prepare.commands());

        let mut network = small_network(&format!("{name}-1"))?;
        network["spec"]["genesis"] = sample("network-demo")?["spec"]["genesis"].take();
        network["spec"]["service"] = json!({"type": "NodePort"});
        network["spec"]["backup"] = json!({"url": format!("{BUCKET}/prod"), "secret": {"name": "bucket"}});
        configure(&mut network["spec"]);
        scenario.apply(&network).await?;
        scenario.wait_ready(NETWORK, 120).await?;
        let genesis_hash = scenario.api::<Network>().get(NETWORK).await?.status.unwrap().genesis_hash.unwrap();
        network["spec"]["genesisHash"] = json!(genesis_hash);
        network["spec"]["activity"] = json!("Hibernated");
        terminal.shell.run(&format!("GENESIS_HASH={genesis_hash} RESTARTS="));
        Ok(Self { terminal, scenario, s3, network, restarts: Vec::new(), restored: 0, kept: Vec::new() })
    }

    async fn pay(&mut self) -> Result<()> {
        let (target, to) = (self.scenario.service_url(NETWORK, "grpc").await?, RECIPIENT);
        self.terminal
            .shell
            .run(&format!("bizra-node tx send --node {target} --key account.key --to {to} --amount 1 --wait"));
        Ok(())
    }

    /// Starts payments, which continue until the chain is lost.
    async fn load(&mut self, seconds: u64) -> Result<()> {
        let target = self.scenario.service_url(NETWORK, "grpc").await?;
        let load = format!("bizra-node load --target {target} --rate 1000 --accounts 200 --sponsor-key account.key");
        self.terminal.shell.run(&format!("{{ {load} --duration 3600 >load.log 2>&1 & }}"));
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        self.wait_current().await
    }

    async fn wait_current(&self) -> Result<()> {
        self.scenario.wait_condition(NETWORK, "BackupCurrent", "BackupWritten", 120).await.map(drop)
    }

    async fn wait_backup(&self, what: &str, is_met: fn(&BackupStatus) -> bool) -> Result<()> {
        let check = || async {
            let backup = self.scenario.api::<Network>().get(NETWORK).await?.status.unwrap().backup;
            Ok(if backup.as_ref().is_some_and(is_met) { Ok(()) } else { Err(format!("{backup:?}")) })
        };
        self.scenario.wait(what, 120, check).await
    }

    /// Prepares a namespace for a restore.
    async fn prepare(&mut self, name: &str) -> Result<Scenario> {
        let site = Scenario::start(name).await?;
        self.terminal.enter(&site);
        self.terminal.shell.run_all(&Step::Prepare.commands());
        assert_no_new_chain(&site, &self.network).await?;
        Ok(site)
    }

    /// Runs steps 1 and 2, which are all of a drill, and returns the plugin's output.
    fn recover(&mut self, site: &Scenario) -> String {
        self.terminal.enter(site);
        self.terminal.write_network(&self.network);
        self.terminal.shell.run("rm -rf bundle bizra-recover-demo");
        self.terminal.shell.run_all(&Step::Import.commands());
        self.terminal.shell.run_all(&Step::Recover.commands())
    }

    /// Runs step 3.
    fn restart(&mut self, printed: &str) {
        sign_and_start(&mut self.terminal.shell, &self.scenario.namespace, printed, &mut self.restarts);
        self.network["spec"]["restarts"] = json!(self.restarts);
        self.terminal.shell.run_all(&Step::Wait.commands());
        self.terminal.shell.run("RESTARTS=\"$RESTARTS --restart-hash $HASH\"");
    }

    /// The last block in the bucket, or `None` while that lacks the last restart. `status.backup` can be a minute old.
    fn bucket_height(&mut self) -> Option<u64> {
        let fetch = format!("bizra-node backup fetch {BUCKET}/prod --genesis-hash $GENESIS_HASH $RESTARTS");
        self.terminal.shell.run(&format!("rm -rf probe; {fetch} --out probe --output json >end || true"));
        let end = fs::read(self.terminal.directory.path().join("end")).unwrap();
        serde_json::from_slice::<Value>(&end).ok()?["height"].as_u64()
    }

    /// Destroys the chain under load, restores it, and checks the objectives. Returns the plugin's output.
    async fn lose_and_restore(&mut self, site: Site) -> Result<String> {
        self.terminal.enter(&self.scenario);
        // This is the moment of the loss. The bucket gets nothing from the pods that terminate afterward.
        self.s3.kill();
        let (first, head) = (self.restored + 1, self.scenario.height("demo-v0").await?);
        self.terminal.shell.run("kill $!");
        let (made, receipts) =
            (self.scenario.blocks("demo-v0", first, head).await?, self.terminal.receipts("demo-v0", first));
        match site {
            Site::NewCluster => {
                self.terminal.shell.run("$ROOT/scripts/cluster.sh down && (cd $ROOT && scripts/install.sh)");
            }
            Site::Standby(_) => self.scenario.remove().await?,
        }
        self.s3.resume();

        let started = Instant::now();
        let site = match site {
            Site::NewCluster => self.prepare("backup").await?,
            Site::Standby(site) => site,
        };
        let printed = self.recover(&site);
        let height = restored_height(&printed);
        (self.scenario, self.restored) = (site, height);
        self.restart(&printed);
        let ready = Instant::now();
        self.pay().await?;
        let recovery = started.elapsed();
        while self.bucket_height() <= Some(height) {
            assert!(ready.elapsed() <= RESUME_MAX, "the backup has no block after {height}");
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        self.wait_current().await?;
        let resumed = ready.elapsed();

        let last = made.iter().find(|block| block.height == height).unwrap();
        assert_eq!(self.scenario.block_hash("demo-v0", height).await?, last.hash);
        let loss = made.last().unwrap().time.saturating_sub(last.time);
        self.kept.extend(receipts.into_iter().filter(|(at, _)| *at <= height));
        println!(
            "restore {} of {}: lost {loss:?} after height {height}; paid after {recovery:?}; backup current after \
             {resumed:?}; {} receipts",
            self.restarts.len(),
            self.network["spec"]["chainId"],
            self.kept.len()
        );
        assert!(loss <= LOSS_MAX && recovery <= RECOVERY_MAX && resumed <= RESUME_MAX);
        Ok(printed)
    }

    /// Waits until an archive has the first block, and compares its receipts with those of the lost nodes.
    async fn assert_full_history(&mut self, archive: &str) -> Result<()> {
        let check = || async {
            let status = self.scenario.api::<BizraNode>().get(archive).await?.status.unwrap_or_default();
            Ok(if status.oldest_height == Some(1) { Ok(()) } else { Err(format!("{status:?}")) })
        };
        self.scenario.wait("the archive has the first block", 300, check).await?;
        self.scenario.wait_node_ready(archive, 300).await?;
        let (served, kept) = (self.terminal.receipts(archive, 1), &self.kept);
        assert!(kept.len() > 10_000 && served.starts_with(kept), "{} receipts of {}", served.len(), kept.len());
        Ok(())
    }
}

/// Short epochs give the backup a snapshot. Only the first restore follows a drill and has `fullHistory`.
async fn restore_from_snapshots(load_seconds: u64) -> Result<()> {
    let mut chain = Chain::start("backup", |spec| {
        spec["genesis"]["parameters"] = json!({"epochBlocks": 256});
        spec["backup"]["fullHistory"] = json!(true);
    })
    .await?;
    chain.pay().await?;
    let standby = chain.prepare("backup-standby").await?;
    chain.wait_current().await?;
    let drilled = restored_height(&chain.recover(&standby));

    chain.load(load_seconds).await?;
    chain.wait_backup("the backup has a snapshot", |backup| backup.snapshot_height > 0).await?;
    let printed = chain.lose_and_restore(Site::Standby(standby)).await?;
    assert!(chain.restored > drilled && printed.contains("from the snapshot"), "drill at {drilled}: {printed}");
    chain.assert_full_history(BACKUP_NODE).await?;

    chain.load(load_seconds).await?;
    chain.wait_backup("the backup has the full history", |backup| backup.earliest_height == Some(1)).await?;
    chain.network["spec"]["backup"]["fullHistory"] = json!(false);
    chain.lose_and_restore(Site::NewCluster).await?;

    // An archive gets the whole history from the bucket, because no node has it any more.
    let spec = &chain.network["spec"];
    let spec = json!({
        "networkRef": {"name": NETWORK}, "archive": true, "storage": spec["storage"], "resources": spec["resources"],
        "restore": {"url": spec["backup"]["url"], "secret": spec["backup"]["secret"]},
    });
    let archive = NodePool::new("archive", serde_json::from_value(spec).unwrap());
    chain.scenario.api().create(&PostParams::default(), &archive).await?;
    chain.assert_full_history("archive-0").await?;
    chain.scenario.remove().await
}

/// No default epoch runs to its end here, so a writer that waits for a snapshot misses its deadline.
async fn restore_with_defaults() -> Result<()> {
    let mut chain = Chain::start("defaults", |_| {}).await?;
    for (name, readers) in [("defaults-second", 0), ("defaults-third", 3)] {
        let standby = chain.prepare(name).await?;
        // These nodes start only if the restore puts their volumes and the backup node's on different hosts.
        standby.apply_readers(json!({"replicas": readers, "hostSpread": "Required"})).await?;
        // Long enough that a backup which has stopped loses too much.
        chain.load(LOSS_MAX.as_secs() + 5).await?;
        let printed = chain.lose_and_restore(Site::Standby(standby)).await?;
        for node in (0..readers).map(|ordinal| format!("readers-{ordinal}")) {
            assert!(printed.contains(&node), "{printed}");
            chain.scenario.wait_node_ready(&node, 240).await?;
        }
    }
    chain.scenario.remove().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "replaces the cluster; make test-all runs it"]
async fn lost_chains_are_restored_by_the_commands_of_the_manual() -> Result<()> {
    let load_seconds = std::env::var("BIZRA_LOAD_SECONDS").map_or(300, |seconds| seconds.parse().unwrap());
    Box::pin(restore_from_snapshots(load_seconds)).await?;
    Box::pin(restore_with_defaults()).await
}
