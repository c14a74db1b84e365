//! Runs Schemathesis against the API description of a node that has account history.

use std::process::Command;

use bizra_test_services::{Chain, Postgres, wait_for_write};
use bizra_test_support::RECIPIENT;
use bizra_test_support::named;

use crate::scenario;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Schemathesis; make test-all runs it"]
async fn the_rest_api_conforms_to_its_description() {
    let (chain, postgres, folder) = (Chain::start(), Postgres::start(), tempfile::tempdir().unwrap());
    let (_projection, port) =
        chain.monitored_projection(&["postgres", "--database", &postgres.url(), "--listen", chain.history()]);
    chain.owner(&["tx", "send", "--to", RECIPIENT, "--amount", "1", "--memo", "104729", "--wait"]);
    scenario::run(chain.devnet.url(4), chain.key()).await;
    wait_for_write(&[port]);
    let mut fuzzer = Command::new("python3");
    fuzzer.env("PYTHONPATH", named("BIZRA_SCHEMATHESIS")).arg(named("BIZRA_SCHEMATHESIS").join("bin/st"));
    fuzzer.env("SCHEMATHESIS_HOOKS", concat!(env!("CARGO_MANIFEST_DIR"), "/schemathesis_hooks.py"));
    fuzzer.env("PYTHONDONTWRITEBYTECODE", "1");
    fuzzer.args(["--config-file", concat!(env!("CARGO_MANIFEST_DIR"), "/schemathesis.toml"), "run"]);
    let output = fuzzer
        .arg(format!("{}/v1/openapi.json", chain.devnet.rest_url(4)))
        .current_dir(folder.path())
        .output()
        .unwrap();
    let [report, errors] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(output.status.success(), "{report}{errors}");
}
