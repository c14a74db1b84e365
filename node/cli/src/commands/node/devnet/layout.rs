//! Creates the files of a devnet in one directory. On Kubernetes, the operator's ceremony creates their equivalents.
//!
//! ```text
//! genesis.json   account.key   certificates/{ca,operator-ca,v0,…}.crt, operator.{crt,key}
//! v0/node.toml   v0/node.log   v0/termination.json   v0/signer/   v0/database/
//! ```
//!
//! Validators are named `v0`, `v1` and so on, and full nodes `f0`, `f1` and so on.

use std::fs::{self, File, TryLockError};
use std::io::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use bizra_node::configuration::{
    Configuration, ListenConfiguration, LoadedGenesis, PeerConfiguration, RetentionConfiguration, SigningConfiguration,
    SyncConfiguration, TlsConfiguration,
};
use bizra_node::identity::{CertificateAuthority, SignerDirectory};
use bizra_node::util::clock::now_milliseconds;
use bizra_node::util::folder;
use bizra_proto::ceremony::{Genesis, GenesisAccount, GenesisFile, GenesisValidator, KeyReport};
use bizra_proto::policy::Admission;
use bizra_simplex::types::Digest;

use super::Devnet;
use crate::commands::chain::genesis::{validator, write_genesis};
use crate::signing::owner_key;
use crate::termination::CliError;

pub(super) const CHAIN_ID: &str = "devnet";
const GENESIS_FILE: &str = "genesis.json";
/// Key file of a funded account, for manual payments.
pub(super) const ACCOUNT_FILE: &str = "account.key";
/// Key file of a second funded account, and a token, for the payment service.
const SERVICE_KEY_FILE: &str = "service.key";
const SERVICE_TOKEN_FILE: &str = "service.token";
const ACCOUNT_BALANCE: u64 = 1_000_000_000_000_000;
const PORTS_PER_NODE: u16 = 10;

/// A prepared devnet.
pub(super) struct Layout {
    pub(super) dir: PathBuf,
    pub(super) genesis_hash: Digest,
    /// Accounts in the genesis.
    pub(super) accounts: usize,
    pub(super) nodes: Vec<NodeFiles>,
}

/// The files of one node.
pub(super) struct NodeFiles {
    pub(super) configuration: Configuration,
    pub(super) configuration_file: PathBuf,
    pub(super) log_file: PathBuf,
    pub(super) termination_file: PathBuf,
}

impl Layout {
    /// Creates the directory and locks it until the result is dropped. A second devnet would replace the configuration
    /// and the certificates of the running nodes.
    pub(super) fn lock(dir: &Path) -> Result<File, CliError> {
        fs::create_dir_all(dir).map_err(failed("create", dir))?;
        let file = File::open(dir).map_err(failed("open", dir))?;
        // Some network file systems cannot lock a directory. Each node still locks its own database there.
        if matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
            return Err(CliError::Failed(format!(
                "a devnet is already running in {}; stop it, or use another `--dir` and `--base-port`",
                folder::absolute(dir).display()
            )));
        }
        Ok(file)
    }

    /// True if there is no genesis yet.
    pub(super) fn is_new(dir: &Path) -> bool {
        !dir.join(GENESIS_FILE).exists()
    }

    /// Prepares the directory, which [`Self::lock`] has created. The keys and the genesis, which funds `accounts`, are
    /// created once. All other files are rewritten at every start.
    pub(super) fn prepare(options: &Devnet, accounts: Vec<GenesisAccount>) -> Result<Self, CliError> {
        let dir = options.dir.canonicalize().map_err(failed("find", &options.dir))?;
        let validators = (0..options.validators).map(|index| format!("v{index}"));
        let full_nodes = (0..options.full_nodes).map(|index| format!("f{index}"));
        let names: Vec<String> = validators.chain(full_nodes).collect();
        let reports = names.iter().map(|name| key_report(&dir, name, options.chain_id()));
        let reports = reports.collect::<Result<Vec<_>, _>>()?;
        let (voting, _) = reports.split_at(options.validators.into());

        let genesis_file = dir.join(GENESIS_FILE);
        if Self::is_new(&dir) {
            let genesis = new_genesis(options, &dir, &names, voting, accounts)?;
            let policy = options.policy.policy(options.protocol_version, Admission::Stake);
            write_genesis(&GenesisFile { genesis, policy }, &genesis_file)?;
        }
        let genesis = LoadedGenesis::load(&genesis_file).map_err(CliError::failed)?;
        check_same_network(&genesis, options.chain_id(), voting, &dir)?;
        create_certificates(&dir.join("certificates"), &names, &reports)?;

        let listens = names.iter().zip(0_u16..).map(|(_, index)| listen(options.base_port, index));
        let listens = listens.collect::<Result<Vec<_>, _>>()?;
        let nodes = names.iter().zip(&listens).map(|(name, listen)| {
            let others = names.iter().zip(&listens).filter(|(other, _)| *other != name);
            let peers = others.map(|(name, listen)| PeerConfiguration {
                name: name.clone(),
                address: listen.peer.to_string(),
                upstream: false,
            });
            NodeFiles::create(&dir, name, &genesis_file, listen.clone(), retention(options), peers.collect())
        });
        let nodes = nodes.collect::<Result<Vec<_>, _>>()?;

        // Count all accounts except those with a key file, which a directory may lack.
        let key_files = [ACCOUNT_FILE, SERVICE_KEY_FILE].map(|name| dir.join(name));
        let own = key_files.iter().filter(|file| file.exists()).map(|file| account(file));
        let own = own.collect::<Result<Vec<_>, _>>()?;
        let accounts = genesis.genesis.accounts.iter().filter(|listed| !own.contains(&listed.address)).count();
        Ok(Self { genesis_hash: genesis.hash, accounts, nodes, dir })
    }

    /// The command that starts the payment service, if this devnet has an account for it.
    pub(super) fn service_command(&self) -> Option<String> {
        let key = Some(self.dir.join(SERVICE_KEY_FILE)).filter(|key| key.exists())?;
        Some(format!(
            "{} wallet serve --node http://{} --key {} --token-file {}",
            std::env::current_exe().ok()?.display(),
            self.nodes.first()?.configuration.listen.grpc,
            key.display(),
            self.dir.join(SERVICE_TOKEN_FILE).display()
        ))
    }
}

impl NodeFiles {
    fn create(
        dir: &Path,
        name: &str,
        genesis_file: &Path,
        listen: ListenConfiguration,
        retention: RetentionConfiguration,
        peers: Vec<PeerConfiguration>,
    ) -> Result<Self, CliError> {
        let data_dir = dir.join(name);
        let certificate = |name: &str| dir.join("certificates").join(format!("{name}.crt"));
        let tls = TlsConfiguration {
            certificate_file: certificate(name),
            ca_file: certificate("ca"),
            operator_ca_file: certificate("operator-ca"),
        };

        let configuration = Configuration {
            history: None,
            traces: None,
            node_name: name.to_owned(),
            volume_id: volume_id(name),
            genesis_file: genesis_file.to_owned(),
            signing: SigningConfiguration::default(),
            data_dir: data_dir.clone(),
            tls: Some(tls),
            peering: None,
            listen,
            allowed_origins: vec!["*".to_owned()],
            retention,
            sync: SyncConfiguration::default(),
            peers,
        };

        let configuration_file = data_dir.join("node.toml");
        write(&configuration_file, toml::to_string(&configuration).map_err(CliError::failed)?.as_bytes())?;
        Ok(Self {
            configuration,
            configuration_file,
            log_file: data_dir.join("node.log"),
            termination_file: data_dir.join("termination.json"),
        })
    }
}

/// Creates the keys of the owners and of the account for manual payments, and a genesis in which the first `names`
/// validate with the keys in `voting`.
fn new_genesis(
    options: &Devnet,
    dir: &Path,
    names: &[String],
    voting: &[KeyReport],
    mut accounts: Vec<GenesisAccount>,
) -> Result<Genesis, CliError> {
    let mut validators = Vec::new();
    for (name, report) in names.iter().zip(voting) {
        let owner = account(&dir.join(name).join("owner.key"))?;
        validators.push(GenesisValidator { owner: Some(owner), ..validator(name, report.clone(), "1") });
    }

    if options.service_account {
        accounts.push(service_account(dir)?);
    }
    let address = account(&dir.join(ACCOUNT_FILE))?;
    accounts.push(GenesisAccount { address, balance: ACCOUNT_BALANCE.to_string() });

    let parameters = options.periods.parameters(options.protocol_version);
    Ok(Genesis {
        version: 1,
        chain_id: options.chain_id().to_owned(),
        time_milliseconds: now_milliseconds(),
        validators,
        accounts,
        parameters,
    })
}

/// Creates the key and the token of the payment service, whose account must not send in any other way.
fn service_account(dir: &Path) -> Result<GenesisAccount, CliError> {
    let mut token = [0; 32];
    getrandom::fill(&mut token).map_err(CliError::failed)?;
    write(&dir.join(SERVICE_TOKEN_FILE), format!("{}\n", hex::encode(token)).as_bytes())?;

    Ok(GenesisAccount { address: account(&dir.join(SERVICE_KEY_FILE))?, balance: ACCOUNT_BALANCE.to_string() })
}

fn retention(options: &Devnet) -> RetentionConfiguration {
    match options.keep_blocks {
        Some(blocks) => RetentionConfiguration { archive: false, blocks },
        None if options.keep_what_fits => RetentionConfiguration::FIT,
        None => RetentionConfiguration::default(),
    }
}

fn volume_id(name: &str) -> String {
    format!("{CHAIN_ID}-{name}")
}

fn key_report(dir: &Path, name: &str, chain_id: &str) -> Result<KeyReport, CliError> {
    let report = || {
        let folder = SignerDirectory::open_or_create(&dir.join(name), &volume_id(name))?;
        folder.consensus_key()?.report(&folder.tls_key()?, chain_id, name, None)
    };
    report().map_err(CliError::failed)
}

/// Loads or creates the key of an account and returns its address.
fn account(path: &Path) -> Result<String, CliError> {
    let key = if path.exists() { owner_key::read(path)? } else { owner_key::create(path)? };
    Ok(owner_key::address(&key).to_string())
}

/// Checks that the directory of an earlier run has the same chain ID and validators.
fn check_same_network(
    genesis: &LoadedGenesis,
    chain_id: &str,
    reports: &[KeyReport],
    dir: &Path,
) -> Result<(), CliError> {
    if genesis.genesis.chain_id != chain_id {
        return Err(CliError::Failed(format!(
            "{} contains a devnet of chain {}, not {chain_id}; use another `--dir`",
            dir.display(),
            genesis.genesis.chain_id
        )));
    }

    let earlier = genesis.validators.len();
    let now = reports.len();
    if earlier != now {
        return Err(CliError::Failed(format!(
            "{} contains a devnet of {earlier} validators, not {now}; use `--validators {earlier}` or another `--dir`",
            dir.display()
        )));
    }

    let same = genesis.genesis.validators.iter().zip(reports).all(|(old, new)| old.public_key == new.public_key);
    if same {
        return Ok(());
    }
    Err(CliError::Failed(format!("the keys in {} do not match its genesis; use another `--dir`", dir.display())))
}

/// Issues new certificates at every start. The CAs exist only during this call.
fn create_certificates(folder: &Path, names: &[String], reports: &[KeyReport]) -> Result<(), CliError> {
    fs::create_dir_all(folder).map_err(failed("create", folder))?;
    let nodes = CertificateAuthority::generate("BIZRA devnet nodes").map_err(CliError::failed)?;
    let operators = CertificateAuthority::generate("BIZRA devnet operators").map_err(CliError::failed)?;
    let operator = operators.issue("operator").map_err(CliError::failed)?;

    write(&folder.join("ca.crt"), nodes.certificate_pem().as_bytes())?;
    write(&folder.join("operator-ca.crt"), operators.certificate_pem().as_bytes())?;
    write(&folder.join("operator.crt"), operator.certificate_pem.as_bytes())?;
    write(&folder.join("operator.key"), operator.key_pem.as_bytes())?;

    for (name, report) in names.iter().zip(reports) {
        let dns_names = [name.clone(), "localhost".to_owned(), Ipv4Addr::LOCALHOST.to_string()];
        let certificate = nodes.sign_request(&report.certificate_request, &dns_names).map_err(CliError::failed)?;
        write(&folder.join(format!("{name}.crt")), certificate.as_bytes())?;
    }
    Ok(())
}

fn listen(base_port: u16, index: u16) -> Result<ListenConfiguration, CliError> {
    let first = index.checked_mul(PORTS_PER_NODE).and_then(|offset| base_port.checked_add(offset));
    let first = first
        .filter(|first| first.checked_add(PORTS_PER_NODE).is_some())
        .ok_or_else(|| CliError::Failed("the port range exceeds 65535; choose a lower `--base-port`".to_owned()))?;
    let address = |offset: u16| SocketAddr::from((Ipv4Addr::LOCALHOST, first + offset));
    Ok(ListenConfiguration {
        peer: address(0),
        grpc: address(1),
        http: address(2),
        admin: address(3),
        monitoring: address(4),
    })
}

/// Writes or replaces a file with mode 0600, because some of these files contain keys.
fn write(path: &Path, content: &[u8]) -> Result<(), CliError> {
    let options = fs::OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path);
    options.and_then(|mut file| file.write_all(content)).map_err(failed("write", path))
}

fn failed(action: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> CliError {
    let path = path.to_owned();
    move |error| CliError::Failed(format!("cannot {action} {}: {error}", folder::absolute(path).display()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use bizra_node::identity::Certificates;

    fn options(dir: &Path, validators: u16) -> Devnet {
        Devnet {
            validators,
            full_nodes: 1,
            dir: dir.to_owned(),
            duration: None,
            rate: None,
            accounts: 0,
            service_account: false,
            periods: crate::commands::chain::genesis::PeriodOptions { epoch_blocks: Some(64), unbonding_epochs: None },
            keep_blocks: None,
            keep_what_fits: false,
            protocol_version: 1,
            policy: crate::commands::chain::genesis::PolicyOptions::default(),
            base_port: 27100,
            opaque: false,
            stop_on_stdin_close: false,
        }
    }

    #[test]
    fn a_devnet_is_created_once_and_then_continued() {
        let dir = tempfile::tempdir().unwrap();
        let first = Layout::prepare(&options(dir.path(), 4), Vec::new()).unwrap();
        let second = Layout::prepare(&options(dir.path(), 4), Vec::new()).unwrap();
        assert_eq!(first.genesis_hash, second.genesis_hash);
        assert_eq!((first.accounts, second.accounts), (0, 0), "the load may not use the account for manual payments");
        let refusal = Layout::prepare(&options(dir.path(), 5), Vec::new()).err().unwrap();
        assert!(refusal.to_string().contains("--validators 4"), "{refusal}");
    }

    #[test]
    fn a_node_can_load_the_generated_files() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::prepare(&options(dir.path(), 4), Vec::new()).unwrap();
        let genesis = LoadedGenesis::load(&dir.path().join("genesis.json")).unwrap();
        for node in &layout.nodes {
            let read = bizra_node::configuration::load(&node.configuration_file).unwrap();
            assert_eq!(read, node.configuration);
            assert!(read.listen.http.ip().is_loopback());
            let folder = SignerDirectory::open(&read.data_dir, &read.volume_id).unwrap();
            Certificates::load(
                &bizra_node::configuration::certificate_files(read.tls.as_ref().unwrap()),
                &folder.tls_key().unwrap(),
                &read.node_name,
            )
            .unwrap();
            let index = genesis.index_of_key(&folder.consensus_key().unwrap().public_key());
            assert_eq!(index, genesis.index_of_name(&read.node_name));
            assert_eq!(index.is_some(), read.node_name != "f0");
        }
    }
}
