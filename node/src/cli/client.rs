//! The connection of commands to a node's gRPC port, or to a gateway's, by the address that people give.

use bizra_proto::v1::ledger_client::LedgerClient;
use bizra_proto::{port, v1};
use clap::Args;
use tonic::transport::Uri;

use super::termination::CliError;
use crate::light::{Credentials, Remote, endpoint, no_answer, root_cause};

/// What to write, in the words of error messages.
const EXAMPLE: &str = "use the address of a node's gRPC port, as in http://127.0.0.1:7200";

/// The `--node` option.
#[derive(Args, Clone, Debug)]
pub struct NodeArgs {
    /// gRPC address of a node. With a comma-separated list, the first reachable node is used. If a gateway requires
    /// authentication, set `BIZRA_TOKEN`.
    #[arg(long, env = "BIZRA_NODE", value_name = "URL", default_value = "http://127.0.0.1:7200")]
    pub node: String,
}

impl NodeArgs {
    /// Connects to the node.
    pub async fn connect(&self) -> Result<LedgerClient<Remote>, CliError> {
        connect(&self.node, None).await
    }

    /// Opens the channel to the node, for its other services.
    pub(super) async fn channel(&self) -> Result<Remote, CliError> {
        channel(&self.node, None).await
    }
}

/// Connects to the node at an address, or to the first of several that can be reached, with this token or that of the environment.
pub(super) async fn connect(addresses: &str, token: Option<&str>) -> Result<LedgerClient<Remote>, CliError> {
    channel(addresses, token).await.map(LedgerClient::new)
}

/// The same, for any of its services.
pub(super) async fn channel(addresses: &str, token: Option<&str>) -> Result<Remote, CliError> {
    let credentials = token.map_or_else(Credentials::of_environment, Credentials::with_token);
    let credentials = credentials.map_err(CliError::Failed)?;
    let urls = addresses.split(',').map(url).collect::<Result<Vec<_>, _>>()?;
    let mut failures = Vec::new();
    for url in urls {
        match endpoint(&url).map_err(CliError::failed)?.connect().await {
            Ok(channel) => return Ok(Remote::new(channel, credentials)),
            Err(error) => failures.push(format!("cannot reach a node at {url}: {}", root_cause(&error))),
        }
    }
    Err(CliError::Failed(failures.join("; ")))
}

/// The URL of a node's gRPC port, from an address as people type and copy it: without `http://`, without the port, with a path.
pub(super) fn url(address: &str) -> Result<String, CliError> {
    let address = address.trim();
    let refuse = |what: &str| CliError::Failed(format!("the node's address {address:?} {what}; {EXAMPLE}"));
    if address.is_empty() {
        return Err(refuse("is empty (--node, or BIZRA_NODE)"));
    }
    let (scheme, rest) = address.split_once("://").map_or((None, address), |(scheme, rest)| (Some(scheme), rest));
    let protocol = match scheme.map(str::to_ascii_lowercase).as_deref() {
        None | Some("http") => "http",
        Some("https") => "https",
        Some(_) => return Err(refuse("is not an http:// or https:// URL")),
    };
    // gRPC has its own paths.
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let uri: Uri = format!("{protocol}://{authority}")
        .parse()
        .map_err(|error| refuse(&format!("is not a valid URL ({error})")))?;
    // A URL without a port means 80, a bare name the port that nodes have.
    let port = if scheme.is_none() && uri.port().is_none() { format!(":{}", port::GRPC) } else { String::new() };
    Ok(format!("{protocol}://{authority}{port}"))
}

/// The chain a node is on.
pub(super) async fn chain(client: &mut LedgerClient<Remote>) -> Result<v1::GetChainResponse, CliError> {
    client.get_chain(v1::GetChainRequest {}).await.map(tonic::Response::into_inner).map_err(refused)
}

/// An account as of the node's last finalised block.
pub(super) async fn account(
    client: &mut LedgerClient<Remote>,
    address: [u8; 32],
) -> Result<v1::GetAccountResponse, CliError> {
    account_at(client, address, 0).await
}

/// An account as of a height; 0 stands for the node's last finalised block.
pub(super) async fn account_at(
    client: &mut LedgerClient<Remote>,
    address: [u8; 32],
    height: u64,
) -> Result<v1::GetAccountResponse, CliError> {
    let request = v1::GetAccountRequest { address: address.to_vec(), height };
    client.get_account(request).await.map(tonic::Response::into_inner).map_err(refused)
}

/// The node answered with an error, or not at all.
// By value, as `map_err` hands it over.
#[allow(clippy::needless_pass_by_value)]
pub(super) fn refused(status: tonic::Status) -> CliError {
    let answered = || format!("the node answered {:?}: {}", status.code(), status.message());
    CliError::Failed(no_answer(&status).unwrap_or_else(answered))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn an_address_is_understood_as_it_is_typed_and_copied() {
        for (address, meant) in [
            ("http://10.0.0.1:31018", "http://10.0.0.1:31018"),
            ("http://localhost:7200/", "http://localhost:7200"),
            (" HTTP://n0:7200/v1/blocks?limit=1\n", "http://n0:7200"),
            ("n0:7201", "http://n0:7201"),
            ("n0", "http://n0:7200"),
            ("[::1]", "http://[::1]:7200"),
            ("http://n0", "http://n0"),
            ("https://chain.example/", "https://chain.example"),
        ] {
            assert_eq!(url(address).unwrap(), meant);
        }
    }

    #[test]
    fn what_is_no_address_is_told_what_to_write() {
        for (address, hint) in [("", "BIZRA_NODE"), ("grpc://n0", "http://"), ("a b", "URL")] {
            let error = url(address).unwrap_err().to_string();
            assert!(error.contains(hint) && error.contains("http://127.0.0.1:7200"), "{error}");
        }
    }

    #[tokio::test]
    async fn of_several_nodes_the_first_that_can_be_reached_is_asked() {
        let node = crate::api::testing::OneNode::start(Vec::new()).await;
        let nodes = NodeArgs { node: format!("127.0.0.1:1,{}", node.grpc) };
        chain(&mut nodes.connect().await.unwrap()).await.unwrap();
        let error = connect("127.0.0.1:1", None).await.unwrap_err().to_string();
        assert!(error.starts_with("cannot reach a node at http://127.0.0.1:1"), "{error}");
        // The REST port takes connections, too.
        let error = chain(&mut connect(&node.http.to_string(), None).await.unwrap()).await.unwrap_err().to_string();
        assert!(error.contains("gRPC port"), "{error}");
    }
}
