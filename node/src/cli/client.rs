//! Connects commands to the gRPC port of a node or gateway, given an address entered by the user.

use bizra_proto::v1::ledger_client::LedgerClient;
use bizra_proto::{port, v1};
use clap::Args;
use tonic::transport::Uri;

use super::termination::CliError;
use crate::api::MIN_HEIGHT;
use crate::light::{Credentials, Remote, endpoint, no_answer, root_cause};

/// The remedy appended to address errors.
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

    /// Opens a channel to the node, for services other than `Ledger`.
    pub(super) async fn channel(&self) -> Result<Remote, CliError> {
        channel(&self.node, None).await
    }
}

/// Connects to the first reachable node in `addresses`. Uses `token`, or else the token from the environment.
pub(super) async fn connect(addresses: &str, token: Option<&str>) -> Result<LedgerClient<Remote>, CliError> {
    channel(addresses, token).await.map(LedgerClient::new)
}

/// Like [`connect`], but returns a channel for any service.
pub(super) async fn channel(addresses: &str, token: Option<&str>) -> Result<Remote, CliError> {
    let credentials = token.map_or_else(Credentials::of_environment, Credentials::with_token);
    let credentials = credentials.map_err(CliError::Failed)?;
    let urls = addresses.split(',').map(url).collect::<Result<Vec<_>, _>>()?;
    let mut failures = Vec::new();
    for url in urls {
        match endpoint(&url).map_err(CliError::failed)?.connect().await {
            Ok(channel) => return Ok(Remote::new(channel, credentials)),
            Err(error) => {
                let cause = root_cause(&error);
                failures.push(format!("cannot reach a node at {url}: {cause}{}", tls_hint(&cause)));
            }
        }
    }
    Err(CliError::Failed(failures.join("; ")))
}

/// The remedy for a failed TLS handshake, or nothing.
fn tls_hint(cause: &str) -> &'static str {
    if cause.contains("InvalidContentType") {
        "; the server does not use TLS, so begin the address with http://"
    } else if cause.contains("UnknownIssuer") {
        "; set BIZRA_CA to the certificate of the server's CA"
    } else {
        ""
    }
}

/// Normalizes a user-entered address to a gRPC URL. The address may lack the scheme or port, or include a path.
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
    // A URL without a port uses the scheme's default. A bare host name uses the node's gRPC port.
    let port = if scheme.is_none() && uri.port().is_none() { format!(":{}", port::GRPC) } else { String::new() };
    Ok(format!("{protocol}://{authority}{port}"))
}

/// Returns information about the node's chain.
pub(super) async fn chain(client: &mut LedgerClient<Remote>) -> Result<v1::GetChainResponse, CliError> {
    client.get_chain(v1::GetChainRequest {}).await.map(tonic::Response::into_inner).map_err(refused)
}

/// An account as of the node's last finalized block.
pub(super) async fn account(
    client: &mut LedgerClient<Remote>,
    address: [u8; 32],
) -> Result<v1::GetAccountResponse, CliError> {
    account_at(client, address, 0).await
}

/// Like [`account`], after the node has had a moment to reach `height`.
pub(super) async fn recent_account(
    client: &mut LedgerClient<Remote>,
    address: [u8; 32],
    height: u64,
) -> Result<v1::GetAccountResponse, CliError> {
    let mut request = tonic::Request::new(v1::GetAccountRequest { address: address.to_vec(), height: 0 });
    request.metadata_mut().insert(MIN_HEIGHT, height.into());
    match client.get_account(request).await {
        // The height may belong to another chain.
        Err(status) if status.code() == tonic::Code::FailedPrecondition => account(client, address).await,
        result => result.map(tonic::Response::into_inner).map_err(refused),
    }
}

/// Returns an account at a height. 0 means the node's last finalized block.
pub(super) async fn account_at(
    client: &mut LedgerClient<Remote>,
    address: [u8; 32],
    height: u64,
) -> Result<v1::GetAccountResponse, CliError> {
    let request = v1::GetAccountRequest { address: address.to_vec(), height };
    client.get_account(request).await.map(tonic::Response::into_inner).map_err(refused)
}

/// Converts an error response, or the lack of a response, to a [`CliError`].
// Takes the status by value so that it can be passed to `map_err`.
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
    fn addresses_are_normalized_to_grpc_urls() {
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
    fn an_invalid_address_error_shows_the_expected_form() {
        for (address, hint) in [("", "BIZRA_NODE"), ("grpc://n0", "http://"), ("a b", "URL")] {
            let error = url(address).unwrap_err().to_string();
            assert!(error.contains(hint) && error.contains("http://127.0.0.1:7200"), "{error}");
        }
    }

    #[tokio::test]
    async fn the_first_reachable_node_is_used() {
        let node = crate::api::testing::OneNode::start(Vec::new()).await;
        let nodes = NodeArgs { node: format!("127.0.0.1:1,{}", node.grpc) };
        chain(&mut nodes.connect().await.unwrap()).await.unwrap();
        let error = connect("127.0.0.1:1", None).await.unwrap_err().to_string();
        assert!(error.starts_with("cannot reach a node at http://127.0.0.1:1"), "{error}");
        let error = connect(&node.grpc.replace("http:", "https:"), None).await.unwrap_err().to_string();
        assert!(error.contains("does not use TLS"), "{error}");
        // The REST port also accepts connections.
        let error = chain(&mut connect(&node.http.to_string(), None).await.unwrap()).await.unwrap_err().to_string();
        assert!(error.contains("gRPC port"), "{error}");
    }
}
