//! The configuration of Envoy: a pure function of the Network.
//!
//! Each route says where it leads, how long it may take and which scope a token needs for it, so that no second list of paths has to
//! agree with the first.

use serde_json::{Value, json};

use crate::{
    api::{AuthenticationSpec, GatewaySpec, Network},
    resources::{names, platform::Platform},
};

/// Where the configuration is mounted.
pub const CONFIG_DIR: &str = "/etc/envoy/config";
/// Where the certificate is mounted.
pub const TLS_DIR: &str = "/etc/envoy/tls";
/// Name of the configuration file.
pub const FILE: &str = "envoy.json";
/// Name of the file that tells where the certificate is; Envoy only watches certificates that such a file names.
pub const TLS_FILE: &str = "tls.json";
/// Port of the rate-limit service.
pub const RATE_LIMIT_PORT: u16 = 8081;
/// Domain of the limits, as the rate-limit service has it in its file.
pub const RATE_LIMIT_DOMAIN: &str = "bizra";
/// Envoy's own interface, for this pod alone.
const ADMIN_PORT: u16 = 9901;

/// Deadline of a request that does not wait for anything.
const DEADLINE: &str = "3s";
/// Deadline of a question that may wait for a receipt, which a node lets it do for 30 seconds.
const WAITING: &str = "33s";
/// Longest life of a stream: a token is looked at when it begins.
const STREAM: &str = "3600s";
/// Longest body of a transaction over REST, as nodes take it.
const BODY_MAX_BYTES: u32 = 4096;
/// Connections of a gateway to a port of a node, which takes 256 from one address.
const CONNECTIONS_PER_NODE: u32 = 240;
/// Header with the user's name, for the choice of a node: what he asks for next is known there first.
const USER_HEADER: &str = "x-bizra-user";
/// A cluster without members.
const NO_COLLECTOR: &str = "nowhere";
/// Pages for people.
const EXPLORER: &str = "/explorer";
const JWT: &str = "envoy.filters.http.jwt_authn";

/// What a token has to allow.
#[derive(Clone, Copy)]
enum Scope {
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

/// Puts the type to a configuration of this type.
fn typed(type_: &str, mut fields: Value) -> Value {
    fields["@type"] = json!(format!("type.googleapis.com/envoy.{type_}"));
    fields
}

fn http_filter(name: &str, message: &str, fields: Value) -> Value {
    let type_ = format!("extensions.filters.http.{name}.v3.{message}");
    json!({"name": format!("envoy.filters.http.{name}"), "typed_config": typed(&type_, fields)})
}

/// The configuration file.
pub fn configuration(network: &Network, name: &str, platform: Platform, gateway: &GatewaySpec) -> Value {
    let mut clusters = vec![
        nodes("submit-grpc", name, bizra_proto::port::GRPC, true),
        nodes("read-grpc", name, bizra_proto::port::GRPC, true),
        nodes("submit-http", name, bizra_proto::port::HTTP, false),
        nodes("read-http", name, bizra_proto::port::HTTP, false),
        cluster("rate-limit", &names::rate_limit(name), RATE_LIMIT_PORT, true),
        cluster("admin", "127.0.0.1", ADMIN_PORT, false),
        json!({"name": NO_COLLECTOR, "type": "STATIC"}),
    ];
    clusters.extend(gateway.authentication.as_ref().map(keys));
    json!({
        "node": {"id": names::gateway(name), "cluster": names::gateway(name)},
        "admin": {"address": address("127.0.0.1", ADMIN_PORT)},
        "static_resources": {"listeners": [edge(network, name, platform, gateway), monitoring(platform)], "clusters": clusters},
        "overload_manager": {"resource_monitors": [{
            "name": "envoy.resource_monitors.global_downstream_max_connections",
            "typed_config": typed(
                "extensions.resource_monitors.downstream_connections.v3.DownstreamConnectionsConfig",
                json!({"max_active_downstream_connections": 50_000}),
            ),
        }]},
    })
}

/// The file that tells where the certificate is.
pub fn certificate() -> Value {
    let file = |name: &str| json!({"filename": format!("{TLS_DIR}/{name}")});
    json!({"resources": [typed("extensions.transport_sockets.tls.v3.Secret", json!({
        "name": "gateway",
        "tls_certificate": {
            "certificate_chain": file("tls.crt"),
            "private_key": file("tls.key"),
            // Kubernetes swaps a link; the files themselves never change.
            "watched_directory": {"path": TLS_DIR},
        },
    }))]})
}

fn address(host: &str, port: u16) -> Value {
    json!({"socket_address": {"address": host, "port_value": port}})
}

/// Every address of the pod.
fn anywhere(platform: Platform, port: u16) -> Value {
    if platform.is_ipv6 {
        return json!({"socket_address": {"address": "::", "ipv4_compat": true, "port_value": port}});
    }
    address("0.0.0.0", port)
}

/// What clients talk to: both ports of a node, so that whoever knew the nodes needs another address at most.
fn edge(network: &Network, name: &str, platform: Platform, gateway: &GatewaySpec) -> Value {
    let mut chain = json!({"filters": [{
        "name": "envoy.filters.network.http_connection_manager",
        "typed_config": connections(network, name, gateway),
    }]});
    if gateway.tls.is_some() {
        chain["transport_socket"] = json!({
            "name": "envoy.transport_sockets.tls",
            "typed_config": typed("extensions.transport_sockets.tls.v3.DownstreamTlsContext", json!({
                "common_tls_context": {
                    "alpn_protocols": ["h2", "http/1.1"],
                    "tls_params": {"tls_minimum_protocol_version": "TLSv1_2"},
                    "tls_certificate_sds_secret_configs": [{
                        "name": "gateway",
                        "sds_config": {"path_config_source": {"path": format!("{CONFIG_DIR}/{TLS_FILE}")}},
                    }],
                },
            })),
        });
    }
    json!({
        "name": "edge",
        "address": anywhere(platform, bizra_proto::port::HTTP),
        "additional_addresses": [{"address": anywhere(platform, bizra_proto::port::GRPC)}],
        "per_connection_buffer_limit_bytes": 32_768,
        "filter_chains": [chain],
    })
}

fn connections(network: &Network, name: &str, gateway: &GatewaySpec) -> Value {
    let origins = &network.spec.service.allowed_origins;
    let mut filters = Vec::new();
    if !origins.is_empty() {
        filters.push(http_filter("cors", "Cors", json!({})));
    }
    if let Some(authentication) = &gateway.authentication {
        filters.push(http_filter("jwt_authn", "JwtAuthentication", tokens(authentication)));
        filters.push(http_filter("rbac", "RBAC", json!({})));
    }
    filters.push(http_filter("local_ratelimit", "LocalRateLimit", without_counters(gateway, Whose::of(gateway))));
    filters.push(http_filter(
        "ratelimit",
        "RateLimit",
        json!({
            "domain": RATE_LIMIT_DOMAIN,
            // The default of 20 ms would let everything through as soon as there is something to do.
            "timeout": "0.25s",
            "failure_mode_deny": false,
            "rate_limited_as_resource_exhausted": true,
            "enable_x_ratelimit_headers": "DRAFT_VERSION_03",
            "enable_retry_after_header": true,
            "rate_limit_service": {
                "transport_api_version": "V3",
                "grpc_service": {"envoy_grpc": {"cluster_name": "rate-limit"}},
            },
        }),
    ));
    let mut buffer = http_filter("buffer", "Buffer", json!({"max_request_bytes": BODY_MAX_BYTES}));
    buffer["disabled"] = json!(true);
    filters.extend([buffer, http_filter("router", "Router", json!({}))]);

    let mut host = json!({
        "name": "nodes",
        "domains": ["*"],
        "routes": routes(gateway),
        "rate_limits": [{"actions": [Whose::of(gateway).action()]}],
        "response_headers_to_add": [{
            "header": {"key": "x-trace-id", "value": "%TRACE_ID%"}, "append_action": "OVERWRITE_IF_EXISTS_OR_ADD",
        }],
    });
    if !origins.is_empty() {
        host["typed_per_filter_config"] = json!({"envoy.filters.http.cors": cors(origins)});
    }
    typed(
        "extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
        json!({
            "stat_prefix": "edge",
            "use_remote_address": true,
            "xff_num_trusted_hops": gateway.trusted_proxies,
            // Otherwise a path that is written in another way is another path for the rules, and the same for a node.
            "normalize_path": true,
            "merge_slashes": true,
            "path_with_escaped_slashes_action": "REJECT_REQUEST",
            "common_http_protocol_options": {"idle_timeout": STREAM, "headers_with_underscores_action": "REJECT_REQUEST"},
            "http2_protocol_options": {
                "max_concurrent_streams": 100, "initial_stream_window_size": 65_536, "initial_connection_window_size": 1_048_576,
            },
            "stream_idle_timeout": "300s",
            // From the first byte to the last: a route's deadline only begins when the whole request is there.
            "request_timeout": DEADLINE,
            "request_headers_timeout": DEADLINE,
            // One id from here to the block: that of the trace.
            "generate_request_id": false,
            "tracing": tracing(network, name),
            "access_log": [access_log()],
            "local_reply_config": {"mappers": problems()},
            "http_filters": filters,
            "route_config": {"name": "edge", "virtual_hosts": [host]},
        }),
    )
}

/// The tracer makes the ids. It wants a collector, and has nothing to send to that one.
fn tracing(network: &Network, name: &str) -> Value {
    let sampler = |name: &str, kind: &str, config: Value| {
        let kind = format!("extensions.tracers.opentelemetry.samplers.v3.{kind}");
        json!({"name": format!("envoy.tracers.opentelemetry.samplers.{name}"), "typed_config": typed(&kind, config)})
    };
    let none = json!({"sampling_percentage": {"numerator": 0}});
    let none = sampler("trace_id_ratio_based", "TraceIdRatioBasedSamplerConfig", none);
    let sampler = if network.spec.traces_endpoint.is_some() {
        // Nodes trace what clients trace, and hear of it.
        sampler("parent_based", "ParentBasedSamplerConfig", json!({"wrapped_sampler": none}))
    } else {
        none
    };
    let tracer = json!({
        "service_name": names::gateway(name),
        "grpc_service": {"envoy_grpc": {"cluster_name": NO_COLLECTOR}},
        "sampler": sampler,
    });
    json!({"provider": {
        "name": "envoy.tracers.opentelemetry",
        "typed_config": typed("config.trace.v3.OpenTelemetryConfig", tracer),
    }})
}

/// Who is asked for, and whose word is taken.
fn tokens(authentication: &AuthenticationSpec) -> Value {
    let AuthenticationSpec { issuer, audiences, jwks_uri, public_explorer } = authentication;
    // A request that no rule matches would not be asked for anything.
    let mut rules = vec![json!({"match": {"prefix": "/"}, "requires": {"provider_name": "issuer"}})];
    if *public_explorer {
        rules.insert(0, json!({"match": {"prefix": EXPLORER}}));
    }
    json!({
        "providers": {"issuer": {
            "issuer": issuer,
            "audiences": audiences,
            "remote_jwks": {
                "http_uri": {"uri": jwks_uri, "cluster": "keys", "timeout": "2s"},
                // It is not asked again for a key that is not known.
                "cache_duration": "60s",
                "async_fetch": {"fast_listener": true},
                "retry_policy": {"num_retries": 3},
            },
            // Of a query, too, if nothing is said: tokens would be in every log.
            "from_headers": [{"name": "authorization", "value_prefix": "Bearer "}],
            "payload_in_metadata": "payload",
            "normalize_payload_in_metadata": {"space_delimited_claims": ["scope", "scp"]},
            "require_expiration": true,
            "clock_skew_seconds": 30,
            "claim_to_headers": [{"header_name": USER_HEADER, "claim_name": "sub"}],
        }},
        "rules": rules,
    })
}

/// Whom a request counts for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Whose {
    /// The user whom its token names.
    User,
    /// Whoever has the client's address.
    Address,
}

impl Whose {
    fn of(gateway: &GatewaySpec) -> Self {
        if gateway.authentication.is_some() { Self::User } else { Self::Address }
    }

    /// The name under which requests are counted.
    pub fn descriptor(self) -> &'static str {
        match self {
            Self::User => "user",
            Self::Address => "remote_address",
        }
    }

    fn action(self) -> Value {
        match self {
            Self::Address => json!({"remote_address": {}}),
            // What has no name shares one budget: without a value there would be no limit.
            Self::User => json!({"metadata": {
                "descriptor_key": "user",
                "default_value": "-",
                "source": "DYNAMIC",
                "metadata_key": {"key": JWT, "path": [{"key": "payload"}, {"key": "sub"}]},
            }}),
        }
    }
}

/// Everybody for whom requests count.
pub fn counted(gateway: &GatewaySpec) -> Vec<Whose> {
    std::iter::once(Whose::of(gateway)).chain(shows_pages(gateway).then_some(Whose::Address)).collect()
}

/// True if who has no token sees the explorer, and nothing else.
fn shows_pages(gateway: &GatewaySpec) -> bool {
    gateway.authentication.as_ref().is_some_and(|authentication| authentication.public_explorer)
}

/// The second line, for when the counters that all gateways share are away. It is never stricter than they are: two full minutes may
/// meet in one moment.
fn without_counters(gateway: &GatewaySpec, whose: Whose) -> Value {
    let requests = gateway.rate_limit.requests_per_minute;
    let bucket = |most: i64, each: i64| json!({"max_tokens": most, "tokens_per_fill": each, "fill_interval": "60s"});
    let all = json!({"default_value": {"numerator": 100, "denominator": "HUNDRED"}});
    json!({
        "stat_prefix": "local",
        "token_bucket": bucket(i64::from(u32::MAX), i64::from(u32::MAX)),
        "filter_enabled": all,
        "filter_enforced": all,
        "max_dynamic_descriptors": 10_000,
        "always_consume_default_token_bucket": false,
        "rate_limited_as_resource_exhausted": true,
        "rate_limits": [{"actions": [whose.action()]}],
        "descriptors": [{
            "entries": [{"key": whose.descriptor()}], "token_bucket": bucket(i64::from(requests) * 2, requests.into()),
        }],
    })
}

/// Browsers ask before they ask with a token; nodes do not know that header.
fn cors(origins: &[String]) -> Value {
    let origin = |origin: &String| match origin.as_str() {
        "*" => json!({"safe_regex": {"regex": ".*"}}),
        exact => json!({"exact": exact}),
    };
    let origins: Vec<Value> = origins.iter().map(origin).collect();
    typed(
        "extensions.filters.http.cors.v3.CorsPolicy",
        json!({
            "allow_origin_string_match": origins,
            "allow_methods": "GET, POST",
            "allow_headers": "authorization, content-type, last-event-id, traceparent",
            "expose_headers": "location, retry-after, x-trace-id",
            "max_age": "3600",
        }),
    )
}

/// Where a route leads, and what it needs.
struct Route {
    path: Value,
    /// None for everybody.
    scope: Option<Scope>,
    cluster: &'static str,
    deadline: &'static str,
}

fn routes(gateway: &GatewaySpec) -> Vec<Value> {
    let exact = |path: &str| json!({"path": path});
    let below = |path: &str| json!({"prefix": path});
    let posted =
        json!({"prefix": "/v1/transactions", "headers": [{"name": ":method", "string_match": {"exact": "POST"}}]});
    let waits = json!({"prefix": "/", "query_parameters": [{"name": "waitMilliseconds", "present_match": true}]});
    let route = |path, scope, cluster, deadline| Route { path, scope: Some(scope), cluster, deadline };
    let pages = (!shows_pages(gateway)).then_some(Scope::Read);
    let routes = [
        Route { path: below(EXPLORER), scope: pages, cluster: "read-http", deadline: DEADLINE },
        route(exact("/bizra.node.v1.Ledger/Submit"), Scope::Submit, "submit-grpc", DEADLINE),
        route(exact("/bizra.node.v1.Ledger/SubmitStream"), Scope::Stream, "submit-grpc", STREAM),
        route(below("/bizra.node.v1.Submissions/"), Scope::Stream, "submit-grpc", STREAM),
        route(exact("/bizra.node.v1.Ledger/GetTransaction"), Scope::Read, "read-grpc", WAITING),
        route(below("/bizra.node.v1.Events/"), Scope::Events, "read-grpc", STREAM),
        route(below("/bizra.node.v1."), Scope::Read, "read-grpc", DEADLINE),
        route(below("/grpc."), Scope::Read, "read-grpc", DEADLINE),
        route(posted, Scope::Submit, "submit-http", DEADLINE),
        route(below("/v1/events"), Scope::Events, "read-http", STREAM),
        route(waits, Scope::Read, "read-http", WAITING),
        route(below("/"), Scope::Read, "read-http", DEADLINE),
    ];
    routes.iter().map(|route| route.configuration(gateway)).collect()
}

impl Route {
    fn configuration(&self, gateway: &GatewaySpec) -> Value {
        let whose = if self.scope.is_some() { Whose::of(gateway) } else { Whose::Address };
        let hash = if whose == Whose::User {
            json!({"header": {"header_name": USER_HEADER}})
        } else {
            json!({"connection_properties": {"source_ip": true}})
        };
        let mut route = json!({"cluster": self.cluster, "hash_policy": [hash]});
        if self.deadline == STREAM {
            route["timeout"] = json!("0s");
            route["idle_timeout"] = json!(STREAM);
            route["max_stream_duration"] = json!({"max_stream_duration": STREAM});
        } else {
            route["timeout"] = json!(self.deadline);
            route["max_stream_duration"] = json!({"grpc_timeout_header_max": self.deadline});
            route["retry_policy"] = self.retries();
        }
        let mut filters = json!({});
        if let Some(scope) = self.scope.filter(|_| whose == Whose::User) {
            filters["envoy.filters.http.rbac"] = typed(
                "extensions.filters.http.rbac.v3.RBACPerRoute",
                json!({"rbac": {"rules": {"action": "ALLOW", "policies": {scope.name(): {
                    "permissions": [{"any": true}], "principals": [allowed(scope)],
                }}}}}),
            );
        }
        if whose != Whose::of(gateway) {
            let limit =
                typed("extensions.filters.http.local_ratelimit.v3.LocalRateLimit", without_counters(gateway, whose));
            filters["envoy.filters.http.local_ratelimit"] = limit;
            route["rate_limits"] = json!([{"actions": [whose.action()]}]);
        }
        if self.cluster == "submit-http" {
            filters["envoy.filters.http.buffer"] = typed(
                "extensions.filters.http.buffer.v3.BufferPerRoute",
                json!({"buffer": {"max_request_bytes": BODY_MAX_BYTES}}),
            );
        }
        json!({"match": self.path, "route": route, "typed_per_filter_config": filters})
    }

    /// Another node is asked when one is gone. The same transaction twice is the same transaction, so that holds for payments as well;
    /// what a node has answered to one stands.
    fn retries(&self) -> Value {
        let mut policy = json!({
            "retry_on": "connect-failure,refused-stream,reset",
            "num_retries": 2,
            "retry_host_predicate": [{
                "name": "envoy.retry_host_predicates.previous_hosts",
                "typed_config": typed("extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate", json!({})),
            }],
            "host_selection_retry_max_attempts": 3,
        });
        if self.deadline == DEADLINE && self.cluster.starts_with("read") {
            policy["retry_on"] = json!("connect-failure,refused-stream,reset,gateway-error");
            policy["per_try_timeout"] = json!("0.9s");
        }
        policy
    }
}

/// Whoever has a token with this scope. Issuers write `scope` or `scp`, with blanks between or as a list.
fn allowed(scope: Scope) -> Value {
    let claim = |claim: &str| {
        json!({"sourced_metadata": {"metadata_matcher": {
            "filter": JWT,
            "path": [{"key": "payload"}, {"key": claim}],
            "value": {"list_match": {"one_of": {"string_match": {"exact": scope.name()}}}},
        }}})
    };
    json!({"or_ids": {"ids": [claim("scope"), claim("scp")]}})
}

/// Answers of the gateway's own, in the form of the nodes'. gRPC has another.
fn problems() -> Vec<Value> {
    let over_rest = json!({"header_filter": {"header": {
        "name": "content-type", "string_match": {"prefix": "application/grpc"}, "invert_match": true,
        "treat_missing_header_as_empty": true,
    }}});
    let known = [
        (401, "Unauthorized", false),
        (403, "Forbidden", false),
        (408, "RequestTimeout", true),
        (413, "PayloadTooLarge", false),
        (429, "TooManyRequests", true),
        (503, "Unavailable", true),
        (504, "DeadlineExceeded", true),
    ];
    let problem = |(status, title, retry): (u16, &str, bool)| {
        json!({
            "filter": {"and_filter": {"filters": [
                {"status_code_filter": {"comparison": {
                    "op": "EQ", "value": {"default_value": status, "runtime_key": format!("problem.{status}")},
                }}},
                over_rest,
            ]}},
            "body_format_override": {
                "content_type": "application/problem+json",
                "json_format": {
                    "type": "about:blank", "title": title, "status": status, "detail": "%LOCAL_REPLY_BODY%", "retry": retry,
                },
            },
        })
    };
    known.map(problem).into()
}

fn access_log() -> Value {
    let user = format!("%DYNAMIC_METADATA({JWT}:payload:sub)%");
    json!({
        "name": "envoy.access_loggers.stdout",
        "typed_config": typed("extensions.access_loggers.stream.v3.StdoutAccessLog", json!({"log_format": {"json_format": {
            "time": "%START_TIME%",
            "trace": "%TRACE_ID%",
            "user": user,
            "client": "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%",
            "method": "%REQ(:METHOD)%",
            "path": "%REQ(:PATH)%",
            "status": "%RESPONSE_CODE%",
            "grpcStatus": "%GRPC_STATUS%",
            "why": "%RESPONSE_CODE_DETAILS%",
            "milliseconds": "%DURATION%",
            "node": "%UPSTREAM_HOST%",
        }}})),
    })
}

/// Readiness and metrics, and nothing else of Envoy's own interface.
fn monitoring(platform: Platform) -> Value {
    let routes =
        ["/ready", "/stats/prometheus"].map(|path| json!({"match": {"path": path}, "route": {"cluster": "admin"}}));
    let manager = typed(
        "extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
        json!({
            "stat_prefix": "monitoring",
            "http_filters": [http_filter("router", "Router", json!({}))],
            "route_config": {"name": "monitoring", "virtual_hosts": [{"name": "own", "domains": ["*"], "routes": routes}]},
        }),
    );
    json!({
        "name": "monitoring",
        "address": anywhere(platform, bizra_proto::port::MONITORING),
        "filter_chains": [{"filters": [
            {"name": "envoy.filters.network.http_connection_manager", "typed_config": manager},
        ]}],
    })
}

fn cluster(name: &str, host: &str, port: u16, is_http2: bool) -> Value {
    let mut cluster = json!({
        "name": name,
        "cluster_type": {
            "name": "envoy.clusters.dns",
            "typed_config": typed("extensions.clusters.dns.v3.DnsCluster", json!({"dns_refresh_rate": "2s"})),
        },
        "connect_timeout": "1s",
        "load_assignment": {
            "cluster_name": name, "endpoints": [{"lb_endpoints": [{"endpoint": {"address": address(host, port)}}]}],
        },
    });
    if is_http2 {
        cluster["typed_extension_protocol_options"] = json!({
            "envoy.extensions.upstreams.http.v3.HttpProtocolOptions": typed(
                "extensions.upstreams.http.v3.HttpProtocolOptions",
                json!({"explicit_http_config": {"http2_protocol_options": {
                    // A host that is gone without a word says nothing; its connection would be used on.
                    "connection_keepalive": {"interval": "5s", "timeout": "2s"},
                }}}),
            ),
        });
    }
    cluster
}

/// A way to the nodes that are ready. Failures are counted for each way: if validators are out of reach, payments fail, and questions
/// have done nothing wrong.
fn nodes(name: &str, network: &str, port: u16, is_http2: bool) -> Value {
    let mut cluster = cluster(name, &names::backends_service(network), port, is_http2);
    cluster["lb_policy"] = json!("MAGLEV");
    // Never to all when most are out: they are out for a reason.
    cluster["common_lb_config"] = json!({"healthy_panic_threshold": {"value": 0}});
    // The breaker. All 5xx would let clients put healthy nodes out, since what nobody serves counts as one.
    cluster["outlier_detection"] = json!({
        "consecutive_gateway_failure": 5,
        "enforcing_consecutive_gateway_failure": 100,
        "enforcing_consecutive_5xx": 0,
        "enforcing_success_rate": 0,
        "interval": "1s",
        "base_ejection_time": "5s",
        "max_ejection_time": "30s",
        "max_ejection_percent": 100,
    });
    cluster["circuit_breakers"] = json!({
        "thresholds": [{"max_connections": 16_384, "max_requests": 16_384, "max_pending_requests": 4096, "max_retries": 1024}],
        "per_host_thresholds": [{"max_connections": CONNECTIONS_PER_NODE}],
    });
    cluster
}

/// Where something of somebody else's listens.
pub(super) struct Endpoint<'a> {
    host: &'a str,
    pub(super) port: u16,
    is_tls: bool,
}

impl<'a> Endpoint<'a> {
    /// Of an address or a URI, whose form the schema has checked.
    pub(super) fn of(text: &'a str) -> Self {
        let (scheme, rest) = text.split_once("://").unwrap_or(("https", text));
        let is_tls = scheme != "http";
        let authority = rest.split('/').next().unwrap_or_default();
        let usual = if is_tls { 443 } else { 80 };
        match authority.rsplit_once(':') {
            Some((host, port)) => Self { host, port: port.parse().unwrap_or(usual), is_tls },
            None => Self { host: authority, port: usual, is_tls },
        }
    }
}

/// Where the issuer publishes its keys.
fn keys(authentication: &AuthenticationSpec) -> Value {
    let Endpoint { host, port, is_tls } = Endpoint::of(&authentication.jwks_uri);
    let mut cluster = cluster("keys", host, port, false);
    if is_tls {
        cluster["transport_socket"] = json!({
            "name": "envoy.transport_sockets.tls",
            "typed_config": typed("extensions.transport_sockets.tls.v3.UpstreamTlsContext", json!({
                "sni": host,
                "common_tls_context": {"validation_context": {
                    "trusted_ca": {"filename": "/etc/ssl/certs/ca-certificates.crt"},
                    "match_typed_subject_alt_names": [{"san_type": "DNS", "matcher": {"exact": host}}],
                }},
            })),
        });
    }
    cluster
}

#[cfg(test)]
#[path = "envoy_tests.rs"]
mod tests;
