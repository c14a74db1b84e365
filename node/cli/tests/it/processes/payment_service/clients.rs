//! Other programs call the service: the manual's `curl`, the examples in Java and Go, and Schemathesis.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Output};

use bizra_test_support::devnet::Launcher;
use bizra_test_support::manual::code_block;
use bizra_test_support::{KillOnDrop, free_port, http, named, repository, wait};
use serde_json::{Map, Value};

use super::{RECIPIENT, Setup, success};
use crate::common::process::{Process, command};

/// Runs a command that must succeed, and returns its output.
fn output_of(command: &mut Command) -> String {
    let Output { status, stdout, stderr } = command.env("no_proxy", "*").output().unwrap();
    let [stdout, stderr] = [stdout, stderr].map(|text| String::from_utf8(text).unwrap());
    assert!(status.success(), "{stdout}{stderr}");
    stdout
}

#[test]
fn the_first_payment_of_the_manual_pays_once() {
    let setup = Setup::serving(&[]);
    let script = code_block("payment-service.md", "curl http://127.0.0.1:7600/v1/payments");
    let script = script.replace("http://127.0.0.1:7600", &setup.url()).replace("devnet/", &setup.devnet.path(""));

    let [first, second] = [(); 2].map(|()| output_of(Command::new("sh").args(["-c", &script])));
    assert_eq!((first.as_str(), setup.received()), (second.as_str(), 250));

    let fields = |text: &str| serde_json::from_str::<Map<String, Value>>(text).unwrap().keys().cloned().collect();
    let shown: Vec<String> = fields(&code_block("payment-service.md", "\"state\": \"Applied\""));
    assert_eq!(fields(&first), shown);
}

#[test]
fn the_command_that_the_devnet_prints_starts_the_service() {
    let devnet = Launcher::of(command(&[])).validators(1).args(["--accounts=1", "--service-account"]).start();
    let printed = wait("the devnet to print the command", || {
        let output = fs::read_to_string(devnet.scratch().join("devnet.log")).unwrap();
        Some(output.split_once("payment service: ")?.1.split_once('\n')?.0.to_owned())
    });

    let port = free_port();
    let listen = format!("--listen=127.0.0.1:0 --monitoring-listen=127.0.0.1:{port}");
    let _service = Process::quiet(Command::new("sh").args(["-c", &format!("exec {printed} {listen}")]));
    wait("the service to be ready", || http::is_ok(port, "/readyz").then_some(()));
}

/// `program` returns the command of a compiled example, without its arguments.
fn example_pays_once(program: impl Fn() -> Command) {
    let mut setup = Setup::new(1);
    let (url, token_file) = (setup.url(), setup.devnet.path("service.token"));
    let pay = |key: &str, amount: &str| {
        let mut command = program();
        command.args([url.as_str(), &token_file, key, RECIPIENT, amount]);
        command
    };

    let log = setup.devnet.path("example.log");
    let mut early = KillOnDrop(pay("order", "250").stderr(File::create(&log).unwrap()).spawn().unwrap());
    wait("the example to retry", || fs::read_to_string(&log).unwrap().contains("retrying").then_some(()));
    setup.start(&[]);
    assert!(wait("the example to exit", || early.0.try_wait().unwrap()).success());

    assert!(output_of(&mut pay("order", "250")).starts_with("paid: "));
    for (key, amount, verdict) in [("order", "251", "no outcome"), ("large", "9000000000000000000", "not paid")] {
        let Output { status, stdout, .. } = pay(key, amount).output().unwrap();
        assert!(!status.success() && stdout.starts_with(verdict.as_bytes()), "{}", String::from_utf8_lossy(&stdout));
    }
    assert_eq!(setup.received(), 250);
}

#[test]
#[ignore = "needs a JDK; make test-all runs it"]
fn the_java_example_pays_once() {
    let classes = tempfile::tempdir().unwrap();
    let source = repository().join("examples/payment-service/Pay.java");
    output_of(
        Command::new("javac").args(["--release", "25", "-Xlint", "-Werror", "-d"]).arg(classes.path()).arg(source),
    );

    example_pays_once(|| {
        let mut java = Command::new("java");
        java.arg("--class-path").arg(classes.path()).arg("Pay");
        java
    });
}

#[test]
#[ignore = "needs Go; make test-all runs it"]
fn the_go_example_pays_once() {
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("pay");
    let source = repository().join("examples/payment-service/pay.go");
    output_of(Command::new("go").env("CGO_ENABLED", "0").args(["build", "-o"]).arg(&program).arg(source));

    example_pays_once(|| Command::new(&program));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Schemathesis; make test-all runs it"]
async fn the_api_conforms_to_its_description() {
    let setup = Setup::serving(&[]);
    let document: Value = setup.get("/v1/openapi.json").await.json();
    assert_eq!(document["paths"].as_object().unwrap().len(), 8, "{document}");

    let settings = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/processes/payment_service");
    let packages = named("BIZRA_SCHEMATHESIS");
    let mut fuzzer = Command::new("python3");
    fuzzer.env("PYTHONPATH", &packages).env("PYTHONDONTWRITEBYTECODE", "1").current_dir(setup.devnet.scratch());
    fuzzer.env("SCHEMATHESIS_HOOKS", settings.join("schemathesis_hooks.py"));
    fuzzer.arg(packages.join("bin/st")).arg("--config-file").arg(settings.join("schemathesis.toml"));
    fuzzer.args(["run", "--header", &format!("Authorization: Bearer {}", setup.token)]);

    println!("{}", output_of(fuzzer.arg(format!("{}/v1/openapi.json", setup.url()))));
    assert!(setup.received() > 0, "no generated payment was applied");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_payment_names_the_genesis() {
    let setup = Setup::serving(&[]);
    success(&setup.pay("first", 5).await);

    let expected = ("Transfer".to_owned(), Some(setup.devnet.genesis().hash));
    assert_eq!(crate::processes::signing_rules::executed(&setup.devnet), [expected]);
}
