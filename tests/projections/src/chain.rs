//! A chain under load.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::process::Command;

use bizra_proto::v1;
use bizra_proto::v1::events_client::EventsClient;
use bizra_proto::v1::ledger_client::LedgerClient;
use bizra_test_support::{
    Metrics, Process, free_port, hundred_ports, named, processor::children, wait, wait_for_count,
};

use crate::beside_node;

/// Events by height and index.
pub type Log = BTreeMap<(u64, u32), v1::Event>;

/// Waits until one of the projections with these metrics ports writes a new block to its store.
pub fn wait_for_write(ports: &[u16]) {
    let height = || {
        ports
            .iter()
            .filter_map(|port| Metrics::scrape(*port))
            .map(|metrics| metrics.count("bizra_projection_height", &[]))
            .max()
    };
    let first = wait_for_count("the height of a projection", 1, height);
    wait_for_count("the height of a projection", first + 1, height);
}

/// Four validators and a full node, from which everything is read.
pub struct Chain {
    base_port: u16,
    /// Where nodes ask for the history of accounts.
    history: String,
    _held: TcpListener,
    devnet: Process,
    folder: tempfile::TempDir,
}

impl Chain {
    /// Starts it and waits until every node is ready.
    pub fn start() -> Self {
        Self::start_with(&["--epoch-blocks", "64", "--accounts", "100"])
    }

    /// One whose nodes believe every signature: what is measured beside it has the processors.
    pub fn start_opaque() -> Self {
        Self::start_with(&["--accounts", "2000", "--opaque"])
    }

    /// One whose nodes send traces to a collector, or its like without.
    pub fn start_traced(collector: Option<&str>) -> Self {
        Self::start_in(&["--accounts", "2000"], collector.map(|collector| ("BIZRA_TRACES", collector)).as_slice())
    }

    fn start_with(arguments: &[&str]) -> Self {
        Self::start_in(arguments, &[])
    }

    fn start_in(arguments: &[&str], variables: &[(&str, &str)]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let (base_port, held) = hundred_ports();
        let mut command = Command::new(named("BIZRA_NODE_BINARY"));
        command.args(["devnet", "--full-nodes", "1"]).args(arguments);
        command.args(["--base-port", &base_port.to_string(), "--dir"]).arg(folder.path().join("devnet"));
        let history = format!("127.0.0.1:{}", free_port());
        command.env("BIZRA_HISTORY", format!("http://{history}")).envs(variables.iter().copied());
        let devnet = Process::start(&command, &folder.path().join("devnet.log"));
        let chain = Self { folder, base_port, history, _held: held, devnet };
        for node in 0..5 {
            let port = chain.monitoring_port(node);
            wait("a node", || bizra_test_support::http::is_ok(port, "/readyz").then_some(()));
        }
        chain
    }

    /// The processes of its nodes.
    pub fn processes(&self) -> Vec<u32> {
        children(self.devnet.pid()).unwrap()
    }

    /// Where a node's gRPC is; number 4 is the full node.
    pub fn grpc(&self, node: u16) -> String {
        format!("http://127.0.0.1:{}", self.base_port + 10 * node + 1)
    }

    /// Where a projection has to listen to be asked for the history of accounts.
    pub fn history(&self) -> &str {
        &self.history
    }

    /// Where a node's REST interface is.
    pub fn rest(&self, node: u16) -> String {
        format!("http://127.0.0.1:{}", self.rest_port(node))
    }

    /// Its port.
    pub fn rest_port(&self, node: u16) -> u16 {
        self.base_port + 10 * node + 2
    }

    /// Port of a node's metrics.
    pub fn monitoring_port(&self, node: u16) -> u16 {
        self.base_port + 10 * node + 4
    }

    /// Key file of the devnet's account with money.
    pub fn key(&self) -> String {
        self.folder.path().join("devnet/account.key").display().to_string()
    }

    /// Runs `bizra-node` as the owner of the devnet's account.
    pub fn owner(&self, arguments: &[&str]) {
        let mut command = Command::new(named("BIZRA_NODE_BINARY"));
        command.args(arguments).args(["--node", &self.grpc(0), "--key", &self.key()]);
        let output = command.output().unwrap();
        assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// Asks for more stake back than there is money, and more than a number of JavaScript can hold: 2^63 - 1. That fails on the chain.
    pub fn ask_for_the_most(&self) {
        let mut command = Command::new(named("BIZRA_NODE_BINARY"));
        command.args(["stake", "release", &i64::MAX.to_string(), "--node", &self.grpc(0), "--key", &self.key()]);
        let said = String::from_utf8_lossy(&command.output().unwrap().stderr).into_owned();
        assert!(said.contains("InsufficientStake"), "{said}");
    }

    /// So many transfers a second by so many accounts; it fails unless all are applied.
    pub fn load_command(&self, rate: u32, accounts: u32, seconds: u64) -> Command {
        let mut command = Command::new(named("BIZRA_NODE_BINARY"));
        let targets: Vec<String> = (0..4).map(|node| self.grpc(node)).collect();
        let [rate, accounts, seconds] = [rate.into(), accounts.into(), seconds].map(|number: u64| number.to_string());
        command.args(["load", "--require-all", "--rate", &rate, "--accounts", &accounts, "--duration", &seconds]);
        command.args(["--target", &targets.join(",")]);
        command
    }

    /// Three hundred transfers a second for so long.
    pub fn load(&self, seconds: u64) -> Process {
        Process::start(&self.load_command(300, 100, seconds), &self.folder.path().join("load.log"))
    }

    /// So many a second, by many accounts.
    pub fn load_at(&self, rate: u32, seconds: u64) -> Process {
        Process::start(&self.load_command(rate, 2_000, seconds), &self.folder.path().join("load.log"))
    }

    /// The same, until all of them are applied.
    pub fn run_load(&self, rate: u32, seconds: u32) {
        let output = self.load_command(rate, 2_000, seconds.into()).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }

    fn projection_command(&self, monitoring: &str, arguments: &[&str]) -> Command {
        let mut projection = Command::new(beside_node("bizra-projection"));
        projection.args(arguments).args(["--node", &self.grpc(4), "--genesis"]);
        projection.arg(self.folder.path().join("devnet/genesis.json")).args(["--monitoring", monitoring]);
        projection
    }

    /// Starts `bizra-projection` with what its store needs.
    pub fn projection(&self, arguments: &[&str]) -> Process {
        self.projection_at(&format!("127.0.0.1:{}", free_port()), arguments)
    }

    /// Like [`Self::projection`], and also returns the port of its metrics for [`wait_for_write`].
    pub fn monitored_projection(&self, arguments: &[&str]) -> (Process, u16) {
        let port = free_port();
        (self.projection_at(&format!("127.0.0.1:{port}"), arguments), port)
    }

    /// Waits until the full node has executed `count` transactions, and returns the actual number.
    pub fn wait_for_transactions(&self, count: u64) -> u64 {
        let executed = || Some(Metrics::scrape(self.monitoring_port(4))?.count("bizra_ledger_receipts_total", &[]));
        wait_for_count("the executed transactions", count, executed)
    }

    /// Waits until the full node has executed the block at `height`.
    pub fn wait_for_height(&self, height: u64) {
        let executed = || Some(Metrics::scrape(self.monitoring_port(4))?.count("bizra_ledger_executed_height", &[]));
        wait_for_count("the executed height", height, executed);
    }

    /// The same as [`Self::projection`], with its metrics at an address.
    pub fn projection_at(&self, monitoring: &str, arguments: &[&str]) -> Process {
        let log = format!("{}-{}.log", arguments[0], monitoring.replace(':', "-"));
        Process::start(&self.projection_command(monitoring, arguments), &self.folder.path().join(log))
    }

    /// Runs `bizra-projection` until it has done what it was asked.
    pub fn run_projection(&self, arguments: &[&str]) {
        let output = self.projection_command("127.0.0.1:0", arguments).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }

    /// The node's log of events up to a height.
    pub async fn log(&self, height: u64) -> Log {
        let from = Some(v1::EventPosition { height: 1, index: 0 });
        let request = v1::SubscribeRequest { from, history_only: true, ..Default::default() };
        let mut stream =
            EventsClient::connect(self.grpc(4)).await.unwrap().subscribe(request).await.unwrap().into_inner();
        let mut log = Log::new();
        while let Some(event) = stream.message().await.unwrap().filter(|event| event.height <= height) {
            log.insert((event.height, event.index), event);
        }
        log
    }

    /// The height of the last block.
    pub async fn height(&self) -> u64 {
        let mut ledger = LedgerClient::connect(self.grpc(4)).await.unwrap();
        ledger.get_chain(v1::GetChainRequest {}).await.unwrap().into_inner().finalized_height
    }
}
