//! The parts of the Envoy configuration that verify tokens: the issuer's keys, and the claims that a route requires.

use serde_json::{Value, json};

use super::{EXPLORER, Endpoint, ISSUER_CA_DIR, JWT, USER_HEADER, cluster, typed};
use crate::{api::AuthenticationSpec, resources::workload::CA_KEY};

/// The scheme is case-insensitive, but Envoy compares it exactly.
const SCHEMES: [&str; 3] = ["Bearer ", "bearer ", "BEARER "];

/// The claims in which issuers usually list scopes.
const SCOPE_CLAIMS: [&str; 2] = ["scope", "scp"];

/// The scope that a token must have.
#[derive(Clone, Copy)]
pub(super) enum Scope {
    Read,
    Events,
    Submit,
    Stream,
}

impl Scope {
    fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Events => "events",
            Self::Submit => "tx:submit",
            Self::Stream => "tx:stream",
        }
    }
}

fn scope_claims(authentication: &AuthenticationSpec) -> Vec<&str> {
    authentication.scope_claims.as_ref().map_or(SCOPE_CLAIMS.into(), |own| own.iter().map(String::as_str).collect())
}

/// The JWT configuration: which requests need a token, and which issuer is trusted.
pub(super) fn tokens(authentication: &AuthenticationSpec) -> Value {
    // A request that matches no rule would not need a token.
    let mut rules = vec![json!({"match": {"prefix": "/"}, "requires": {"provider_name": "issuer"}})];
    if authentication.public_explorer {
        rules.insert(0, json!({"match": {"prefix": EXPLORER}}));
    }
    // This filter knows only `aud`. Each route checks another claim.
    let audiences = if authentication.audience_claim.is_none() { &authentication.audiences[..] } else { &[] };
    json!({
        "providers": {"issuer": {
            "issuer": authentication.issuer,
            "audiences": audiences,
            "remote_jwks": {
                "http_uri": {"uri": authentication.jwks_uri, "cluster": "keys", "timeout": "2s"},
                // Envoy does not refetch the keys when it sees an unknown one.
                "cache_duration": "60s",
                "async_fetch": {"fast_listener": true},
                "retry_policy": {"num_retries": 3},
            },
            // By default Envoy also accepts a query parameter, which would put tokens into every log.
            "from_headers": SCHEMES.map(|scheme| json!({"name": "authorization", "value_prefix": scheme})),
            "payload_in_metadata": "payload",
            "normalize_payload_in_metadata": {"space_delimited_claims": scope_claims(authentication)},
            "require_expiration": true,
            "clock_skew_seconds": 30,
            "claim_to_headers": [{"header_name": USER_HEADER, "claim_name": "sub"}],
        }},
        "rules": rules,
    })
}

/// The access rule of a route, which admits tokens with this scope.
pub(super) fn requirement(authentication: &AuthenticationSpec, scope: Scope) -> Value {
    let name = format!("{}{}", authentication.scope_prefix.as_deref().unwrap_or_default(), scope.name());
    let mut required = vec![any(scope_claims(authentication).into_iter().map(|claim| has(claim, &name)))];
    if let Some(claim) = &authentication.audience_claim {
        required.push(any(authentication.audiences.iter().map(|audience| has(claim, audience))));
    }
    typed(
        "extensions.filters.http.rbac.v3.RBACPerRoute",
        json!({"rbac": {"rules": {"action": "ALLOW", "policies": {scope.name(): {
            "permissions": [{"any": true}], "principals": [{"and_ids": {"ids": required}}],
        }}}}}),
    )
}

fn any(principals: impl Iterator<Item = Value>) -> Value {
    json!({"or_ids": {"ids": principals.collect::<Vec<_>>()}})
}

/// Matches tokens in which this claim is the value, or a list with the value.
fn has(claim: &str, value: &str) -> Value {
    let is = json!({"string_match": {"exact": value}});
    json!({"sourced_metadata": {"metadata_matcher": {
        "filter": JWT,
        "path": [{"key": "payload"}, {"key": claim}],
        "value": {"or_match": {"value_matchers": [is, {"list_match": {"one_of": is}}]}},
    }}})
}

/// Where the issuer publishes its keys.
pub(super) fn keys(authentication: &AuthenticationSpec) -> Value {
    let Endpoint { host, port, is_tls } = Endpoint::of(&authentication.jwks_uri);
    let mut cluster = cluster("keys", host, port, false);
    // By default, Envoy tries only the IPv6 addresses of a host that has any, also on a cluster without IPv6.
    let dns = &mut cluster["cluster_type"]["typed_config"];
    dns["dns_lookup_family"] = json!("ALL");
    dns["all_addresses_in_single_endpoint"] = json!(true);

    if is_tls {
        let trusted = match authentication.ca_secret {
            Some(_) => format!("{ISSUER_CA_DIR}/{CA_KEY}"),
            None => "/etc/ssl/certs/ca-certificates.crt".to_owned(),
        };
        let kind = if host.parse::<std::net::Ipv4Addr>().is_ok() { "IP_ADDRESS" } else { "DNS" };
        cluster["transport_socket"] = json!({
            "name": "envoy.transport_sockets.tls",
            "typed_config": typed("extensions.transport_sockets.tls.v3.UpstreamTlsContext", json!({
                "sni": host,
                "common_tls_context": {
                    // By default, Envoy's client offers neither TLS 1.3 nor the curve of P-384 certificates.
                    "tls_params": {
                        "tls_maximum_protocol_version": "TLSv1_3",
                        "ecdh_curves": ["X25519", "P-256", "P-384"],
                    },
                    "validation_context": {
                        "trusted_ca": {"filename": trusted},
                        "match_typed_subject_alt_names": [{"san_type": kind, "matcher": {"exact": host}}],
                    },
                },
            })),
        });
    }
    cluster
}
