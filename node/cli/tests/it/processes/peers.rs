//! A node is identified by the key that it proves, not by its name. Peers are reloaded from the configuration file
//! without a restart.

use std::fs;
use std::path::Path;

use crate::common::devnet::Devnet;
use crate::common::process::run;
use crate::common::waiting::wait;
use bizra_node::configuration::Configuration;
use bizra_node::identity::{CertificateAuthority, SignerDirectory};
use bizra_test_support::RECIPIENT;
use bizra_test_support::wait_for_count;

/// The fourth validator runs under a name that is not in the genesis, like a validator that joined later.
const RENAMED: &str = "newcomer";

/// Replaces a configuration file atomically, as a `ConfigMap` mount does.
fn write(file: &str, configuration: &Configuration) {
    let aside = Path::new(file).with_extension("new");
    fs::write(&aside, toml::to_string(configuration).unwrap()).unwrap();
    fs::rename(&aside, file).unwrap();
}

#[test]
fn a_validator_under_another_name_is_known_by_its_key_once_it_is_configured() {
    let mut devnet = Devnet::make(4, &[]);
    let mut configurations: Vec<Configuration> = (0..4).map(|node| devnet.configuration(node)).collect();
    let authority = CertificateAuthority::generate("nodes").unwrap();
    fs::write(&configurations[0].tls.as_ref().unwrap().ca_file, authority.certificate_pem()).unwrap();
    configurations[3].node_name = RENAMED.to_owned();
    for configuration in &configurations {
        let key = SignerDirectory::open_unchecked(&configuration.data_dir).unwrap().tls_key().unwrap();
        let name = &configuration.node_name;
        let certificate =
            authority.sign_request(&key.certificate_request(name).unwrap(), std::slice::from_ref(name)).unwrap();
        fs::write(&configuration.tls.as_ref().unwrap().certificate_file, certificate).unwrap();
    }
    // v2 never runs, so the others need each other: none may sign until two peers have responded to it (S5).
    let mut complete = configurations;
    for peer in complete.iter_mut().flat_map(|configuration| &mut configuration.peers) {
        if peer.name == "v3" {
            RENAMED.clone_into(&mut peer.name);
        }
    }
    for (node, configuration) in complete.iter().enumerate() {
        let mut without = configuration.clone();
        without.peers.retain(|peer| peer.name != RENAMED);
        write(&devnet.config(node), if node == 3 { configuration } else { &without });
    }
    for node in [0, 1, 3] {
        devnet.run(node);
    }
    let alone = wait("the start of v0", || devnet.height(0));
    wait_for_count("the peers of v0", 1, || devnet.count(0, "bizra_network_connected_peers"));
    let refusals = || Some(devnet.metrics(0)?.count("bizra_network_streams_refused_total", &["unknown_name"]));
    wait_for_count("the rejections of the unknown validator", 3, refusals);
    // A client that times out learns that its transaction may still be executed, and how to avoid sending it twice.
    let (key, recipient, node) = (devnet.path("account.key"), RECIPIENT, devnet.url(0));
    let send = ["tx", "send", "--amount", "0", "--to", recipient, "--key", &key, "--wait", "1", "--node", &node];
    // A node that is still starting rejects the transaction instead.
    let error = wait("v0 to admit the transaction", || {
        Some(run(&send).unwrap_err()).filter(|error| error.contains("may still be executed"))
    });
    assert!(error.contains("--nonce 0"), "{error}");
    assert_eq!(devnet.height(0), Some(alone), "two of four validators are not a quorum, and the third is unknown");

    (0..2).for_each(|node| write(&devnet.config(node), &complete[node]));
    devnet.wait_height(0, alone + 20);
}
