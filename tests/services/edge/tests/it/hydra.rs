//! Tests a gateway with a real identity provider, ory/hydra. A machine client obtains a token with client credentials,
//! pays with it and keeps working while the provider rotates its keys.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use bizra_test_gateway::{Settings, Stack};
use bizra_test_support::RECIPIENT;
use bizra_test_support::http::Client;
use bizra_test_support::{Process, Progress, free_port, named, wait};
use http::Method;
use serde_json::{Value, json};

use crate::keys::request_until_keys_are_fetched;

struct Hydra {
    _process: Process,
    public: Client,
    admin: Client,
    issuer: String,
}

impl Hydra {
    fn start(folder: &Path) -> Self {
        let [public, admin] = [(); 2].map(|()| SocketAddr::from((Ipv4Addr::LOCALHOST, free_port())));
        let issuer = format!("http://{public}");
        let hydra = |arguments: &[&str]| {
            let mut command = Command::new(named("BIZRA_HYDRA"));
            command.args(arguments).envs([
                ("DSN", format!("sqlite://{}/hydra.sqlite?_fk=true", folder.display())),
                ("SECRETS_SYSTEM", "for-tests-and-nothing-else-at-all".to_owned()),
                ("URLS_SELF_ISSUER", issuer.clone()),
                ("SERVE_PUBLIC_HOST", "127.0.0.1".to_owned()),
                ("SERVE_PUBLIC_PORT", public.port().to_string()),
                ("SERVE_ADMIN_HOST", "127.0.0.1".to_owned()),
                ("SERVE_ADMIN_PORT", admin.port().to_string()),
                ("STRATEGIES_ACCESS_TOKEN", "jwt".to_owned()),
                ("STRATEGIES_JWT_SCOPE_CLAIM", "string".to_owned()),
                ("SQA_OPT_OUT", "true".to_owned()),
                ("LOG_LEVEL", "warn".to_owned()),
            ]);
            command
        };
        let migrated = hydra(&["migrate", "sql", "-e", "--yes"]).output().unwrap();
        assert!(migrated.status.success(), "{}", String::from_utf8_lossy(&migrated.stderr));
        let process = Process::start(&hydra(&["serve", "all", "--dev"]), &folder.join("hydra.log"));
        wait("the identity provider", || std::net::TcpStream::connect(public).ok());
        wait("Hydra's admin port", || std::net::TcpStream::connect(admin).ok());
        Self { _process: process, public: Client::new(public, None), admin: Client::new(admin, None), issuer }
    }

    /// Requests a token with the client credentials grant.
    async fn token(&mut self) -> String {
        let form = "grant_type=client_credentials&client_id=till&client_secret=of-the-till&audience=bizra&scope=read+tx:submit";
        let headers = [("content-type", "application/x-www-form-urlencoded")];
        let answer = self.public.ask(Method::POST, "/oauth2/token", &headers, form).await.unwrap();
        answer.json()["access_token"].as_str().unwrap_or_else(|| panic!("{}", answer.body)).to_owned()
    }

    async fn post(&mut self, path: &str, body: &Value) {
        let headers = [("content-type", "application/json")];
        let answer = self.admin.ask(Method::POST, path, &headers, body.to_string()).await.unwrap();
        assert_eq!(answer.status, 201, "{}", answer.body);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Hydra, which takes minutes to build; make test-all runs it"]
async fn a_machine_pays_with_client_credentials_and_keeps_working_during_key_rotation() {
    let folder = tempfile::tempdir().unwrap();
    let mut hydra = Hydra::start(folder.path());
    // Hydra generates its keys on the first request. Two concurrent first requests would each get a different key set.
    // If that takes longer than its write timeout, it stores the keys and closes the connection.
    drop(hydra.public.ask(Method::GET, "/.well-known/jwks.json", &[], "").await);
    assert_eq!(hydra.public.get("/.well-known/jwks.json").await.status, 200);
    let till = json!({
        "client_id": "till", "client_secret": "of-the-till", "grant_types": ["client_credentials"],
        "token_endpoint_auth_method": "client_secret_post", "scope": "read tx:submit", "audience": ["bizra"],
    });
    hydra.post("/admin/clients", &till).await;
    let gateway = json!({"authentication": {
        "issuer": hydra.issuer, "audiences": ["bizra"], "jwksUri": format!("{}/.well-known/jwks.json", hydra.issuer),
    }, "rateLimit": {"requestsPerMinute": 1_000_000}});
    let node = named("BIZRA_NODE_BINARY");
    let stack = Stack::start(&node, &Settings { gateway, gateways: 1, full_nodes: 1, devnet: &[] });

    let token = hydra.token().await;
    let mut client = Client::new(stack.gateways[0], Some(&token));
    let mut progress = Progress::new("the gateway to accept the token");
    while client.get("/v1/chain").await.status != 200 {
        progress.observe(client.get("/v1/chain").await.status);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(client.get("/v1/events?from=1:0").await.status, 403, "the token lacks this scope");
    let paid = Command::new(&node)
        .args([
            "tx",
            "send",
            "--to",
            RECIPIENT,
            "--amount",
            "3",
            "--wait",
            "--node",
            &format!("http://{}", stack.gateways[0]),
        ])
        .arg("--key")
        .arg(stack.devnet().join("account.key"))
        .env("BIZRA_TOKEN", &token)
        .output()
        .unwrap();
    assert!(paid.status.success(), "{}", String::from_utf8_lossy(&paid.stderr));

    // The provider signs with the new key immediately. A client that keeps its token until it expires is not affected.
    let key = |token: &str| token.split('.').next().unwrap().to_owned();
    hydra.post("/admin/keys/hydra.jwt.access-token", &json!({"alg": "RS256", "kid": "next", "use": "sig"})).await;
    request_until_keys_are_fetched(&stack, &mut client).await;
    let renewed = hydra.token().await;
    client.set_token(&renewed);
    request_until_keys_are_fetched(&stack, &mut client).await;
    assert_ne!(key(&renewed), key(&token), "the signing key must have changed");
}
