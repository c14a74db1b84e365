//! A chain with a read model and one issuer, and the three clients that report on it.

use std::io::Read as _;
use std::process::{Command, Output, Stdio};

use bizra_proto::ceremony::decode_hex;
use bizra_proto::v1;
use bizra_proto::v1::ledger_client::LedgerClient;
use bizra_simplex::types::Digest;
use bizra_test_services::{Chain, Postgres, wait_for_write};
use bizra_test_support::{Process, named, repository};
use bizra_transaction::{AnyAction, ChainId, Envelope, Instruction, Terms, TransactionId, UnsignedTransaction};
use ed25519_zebra::SigningKey;
use serde_json::Value;

use crate::postgres::{client, reach};
use crate::scenario::{ISSUER, address, pay};

pub(super) struct Bank {
    pub(super) projection: Option<Process>,
    pub(super) database: tokio_postgres::Client,
    pub(super) chain: Chain,
    _postgres: Postgres,
}

impl Bank {
    pub(super) async fn start() -> Self {
        let (chain, postgres) = (Chain::start(), Postgres::start());
        let (projection, port) =
            chain.monitored_projection(&["postgres", "--database", &postgres.url(), "--listen", chain.history()]);
        pay(&chain.devnet.url(4), &chain.key(), &address(ISSUER).to_bech32m(), 100_000);
        wait_for_write(&[port]);
        Self { projection: Some(projection), database: client(&postgres).await, chain, _postgres: postgres }
    }

    /// Applies actions as the issuer, ten in each transaction. Returns the last height when the read model has it.
    pub(super) async fn apply(&self, instructions: impl IntoIterator<Item = Instruction>, memo: &str) -> u64 {
        let (issuer, mut ledger) = (address(ISSUER), LedgerClient::connect(self.chain.devnet.url(4)).await.unwrap());
        let chain = ledger.get_chain(v1::GetChainRequest {}).await.unwrap().into_inner();
        let account = ledger.get_account(v1::GetAccountRequest { address: issuer.0.to_vec(), height: 0 }).await;
        let envelope = Envelope::new(Digest(decode_hex(&chain.genesis_hash).unwrap()), [issuer]);
        let actions: Vec<_> = instructions.into_iter().map(|instruction| instruction.by(issuer)).collect();
        let mut ids = Vec::new();
        for (nonce, actions) in (account.unwrap().into_inner().nonce..).zip(actions.chunks(10)) {
            let terms = Terms { chain: ChainId::new(&chain.chain_id).unwrap(), nonce, fee: 1, expiry_height: u64::MAX };
            let action = AnyAction::Atomic { actions: actions.to_vec(), memo: memo.as_bytes() };
            let unsigned = UnsignedTransaction::format_2(issuer, &terms, &envelope, &action).unwrap();
            let signed = unsigned.sign_all(&[&SigningKey::from([ISSUER; 32])]).unwrap();
            ids.push(TransactionId::of(&signed).0.to_vec());
            ledger.submit(v1::SubmitRequest { transactions: vec![signed] }).await.unwrap();
        }
        let mut height = 0;
        for transaction_id in ids {
            let request = v1::GetTransactionRequest { transaction_id, wait_milliseconds: 30_000 };
            let receipt = ledger.get_transaction(request).await.unwrap().into_inner().receipt.unwrap();
            assert_eq!(receipt.failure, "");
            height = receipt.height;
        }
        reach(&self.database, height.cast_signed()).await;
        height
    }

    pub(super) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(named("BIZRA_NODE_BINARY"));
        command.args(line.split(' ')).args(["--node", &self.chain.devnet.url(4)]);
        command
    }

    /// The lines that a command prints, with single spaces between the columns.
    pub(super) fn lines(&self, line: &str) -> Vec<String> {
        let text = String::from_utf8(succeeded(self.command(line).output().unwrap())).unwrap();
        text.lines().map(|line| line.split(' ').filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")).collect()
    }

    /// Runs the command line, which uses the Rust SDK, and the other two SDKs. Awaits `meanwhile` after their first
    /// page. The command line waits too, because a full page does not fit into a pipe.
    pub(super) async fn run_all<T>(&self, line: &str, meanwhile: impl Future<Output = T>) -> [Output; 3] {
        let sdk = |program, script| {
            let mut command = Command::new(program);
            command.arg(repository().join(script)).arg(self.chain.devnet.rest_url(4)).args(line.split(' '));
            command.env("PYTHONPATH", named("BIZRA_PYTHON_PATH")).env("PYTHONDONTWRITEBYTECODE", "1");
            command
        };
        let commands = [
            self.command(&format!("{line} -o json")),
            sdk("python3", "sdk/python/tests/reporter.py"),
            sdk("node", "sdk/typescript/test/reporter.mjs"),
        ];
        let started = commands.map(|mut command| {
            let mut child =
                command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
            let mut first = Vec::new();
            child.stdout.as_mut().unwrap().take(1).read_to_end(&mut first).unwrap();
            (first, child)
        });
        meanwhile.await;
        started.map(|(first, child)| {
            let output = child.wait_with_output().unwrap();
            Output { stdout: [first, output.stdout].concat(), ..output }
        })
    }

    /// The report of each client.
    pub(super) async fn reports(&self, line: &str) -> [Value; 3] {
        self.run_all(line, async {}).await.map(document)
    }
}

fn succeeded(output: Output) -> Vec<u8> {
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    output.stdout
}

pub(super) fn document(output: Output) -> Value {
    without_nulls(serde_json::from_slice(&succeeded(output)).unwrap())
}

fn without_nulls(value: Value) -> Value {
    match value {
        Value::Array(items) => items.into_iter().map(without_nulls).collect(),
        Value::Object(fields) => fields
            .into_iter()
            .filter(|(_, value)| !value.is_null())
            .map(|(name, value)| (name, without_nulls(value)))
            .collect(),
        value => value,
    }
}

#[track_caller]
pub(super) fn assert_failed(outputs: [Output; 3], cause: &str) {
    for output in outputs {
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && error.contains(cause), "expected {cause:?}: {error}");
        assert!(serde_json::from_slice::<Value>(&output.stdout).is_err(), "a partial report is valid JSON");
    }
}
