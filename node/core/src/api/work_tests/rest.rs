//! The REST routes and the explorer's pages.

use std::collections::BTreeSet;

use axum::http::Method;
use bizra_ledger::events::EventKind;
use bizra_proto::codec::TRANSACTIONS_MAX;
use bizra_test_support::http::Client;
use bizra_transaction::{FORMAT_2_MAX_BYTES, TransactionId};
use serde_json::json;

use super::{MeasuredNode, Size};
use crate::api::tests::{address, transfer};
use crate::api::{batch, router};

/// Nearly the longest URL that the HTTP server accepts.
const URL_BYTES: usize = 65_000;
const BATCH_BYTES: usize = 1 << 20;
const SUBMIT: &str = "/v1/transactions";

/// The query that asks a route for the most work, with every parameter that takes text.
struct Case {
    route: &'static str,
    query: String,
    status: u16,
}

/// The test's node has no checkpoint, certificates, assets or read model, which explains the status 404.
fn query_cases() -> Vec<Case> {
    let types = EventKind::ALL.iter().map(|kind| kind.name()).collect::<Vec<_>>().join(",");
    let accounts = (0..100).map(|seed| address(seed).to_bech32m()).collect::<Vec<_>>().join(",");
    let assets = (0..100).map(|asset: u32| asset.to_string()).collect::<Vec<_>>().join(",");
    let events = format!("from=1:0&after=1:0&follow=false&types={types}&accounts={accounts}&assets={assets}");
    let holder = format!("holder={}&before=9:0&holders=&changes=", address(1));
    let indices = format!("indices={}", ["0"; TRANSACTIONS_MAX].join(","));
    let search = format!("q={}", address(9));

    let cases = [
        ("/", "", 200),
        ("/v1", "", 200),
        ("/v1/openapi.json", "", 200),
        ("/v1/chain", "minHeight=1", 200),
        ("/v1/transactions/{id}", "waitMilliseconds=30000", 200),
        ("/v1/transactions/{id}/proof", "", 404),
        ("/v1/accounts/{address}", "height=1", 200),
        ("/v1/accounts/{address}/keys", "", 200),
        ("/v1/accounts/{address}/tags", "from=0", 200),
        ("/v1/accounts/{address}/tagged-transactions", "from=0&limit=1000", 404),
        ("/v1/accounts/{address}/transactions", "before=9:0&limit=100", 404),
        ("/v1/accounts/{address}/statements/{asset}", "after=&limit=1000", 404),
        ("/v1/accounts/{address}/holdings", "after=&limit=1000", 200),
        ("/v1/accounts/{address}/changes", "after=&limit=1000", 404),
        ("/v1/assets", "limit=100", 200),
        ("/v1/assets/{asset}", "", 404),
        ("/v1/assets/{asset}/holders", "after=&limit=1000", 404),
        ("/v1/assets/{asset}/changes", "after=&limit=1000", 404),
        ("/v1/assets/{asset}/holdings/{address}", "", 404),
        ("/v1/validators/{owner}", "", 200),
        ("/v1/validator-sets/{epoch}", "", 200),
        ("/v1/checkpoints/{height}", "", 404),
        ("/v1/checkpoints/{height}/headers", "", 404),
        ("/v1/headers/{height}", "", 404),
        ("/v1/epochs", "limit=32&changesOnly=true", 200),
        ("/v1/epochs/{epoch}", "", 404),
        ("/v1/blocks", "from=1&limit=100", 200),
        ("/v1/blocks/{height}", "", 200),
        ("/v1/blocks/{height}/outcomes", &indices, 404),
        ("/v1/genesis", "offset=0", 404),
        ("/v1/events", &events, 200),
        ("/explorer", "", 200),
        ("/explorer/blocks", "before=9", 200),
        ("/explorer/blocks/{height}", "from=0", 200),
        ("/explorer/transactions", "before=9:0", 200),
        ("/explorer/transactions/{id}", "", 200),
        ("/explorer/accounts/{address}", "before=9:0&holdings=&changes=", 200),
        ("/explorer/accounts/{address}/statements/{asset}", "from=&to=&after=", 404),
        ("/explorer/accounts/{address}/statements/{asset}/csv", "from=&to=&after=", 404),
        ("/explorer/assets", "code=EUR", 200),
        ("/explorer/assets/{number}", &holder, 404),
        ("/explorer/validators", "", 200),
        ("/explorer/parameters", "", 200),
        ("/explorer/search", &search, 404),
        ("/explorer/style.css", "", 200),
        ("/explorer/live.js", "", 200),
    ];
    cases.into_iter().map(|(route, query, status)| Case { route, query: query.to_owned(), status }).collect()
}

/// Fills in the parameters of a route.
fn path_of(route: &str) -> String {
    let fill = |part: &str| match part {
        "{id}" => TransactionId::of(&transfer(0, 1)).to_string(),
        "{address}" | "{owner}" => address(1).to_string(),
        "{epoch}" => "0".to_owned(),
        "{height}" | "{asset}" | "{number}" => "1".to_owned(),
        literal => literal.to_owned(),
    };
    route.split('/').map(fill).collect::<Vec<_>>().join("/")
}

impl MeasuredNode {
    /// Returns the status.
    fn request(&self, method: Method, url: String, body: String, results: usize) -> u16 {
        let case = format!("{method} {url:.150} {body:.30}");
        // Both the router and the handler parse a URL, and a page may quote and escape it.
        let size = Size { bytes: 2 * url.len() + body.len(), results };
        let mut client = Client::new(self.node.http, None);
        self.measure(&case, size, async move { client.ask(method, &url, &[], body).await.unwrap().status })
    }

    fn get(&self, url: String) -> u16 {
        self.request(Method::GET, url, String::new(), 0)
    }

    fn post(&self, path: &str, body: String, results: usize) -> u16 {
        self.request(Method::POST, path.to_owned(), body, results)
    }
}

#[test]
fn every_route_does_bounded_work_for_its_densest_legal_query() {
    let node = MeasuredNode::start();
    let cases = query_cases();

    // A router lists its routes only in this form.
    let described = format!("{:?}", router(node.node.api.clone()));
    let is_route = |text: &&str| text.starts_with('/') && !text.contains("fallback");
    let routes: BTreeSet<&str> = described.split('"').filter(is_route).collect();
    let covered = cases.iter().map(|case| case.route).chain([SUBMIT, batch::PATH]);
    assert_eq!(covered.collect::<BTreeSet<_>>(), routes, "every route needs a case");

    for Case { route, query, status } in cases {
        let found = node.get(format!("{}?{query}", path_of(route)));
        node.check(found == status, format!("{route} returns {found}"));
    }
}

#[test]
fn every_route_does_bounded_work_for_the_longest_url() {
    let node = MeasuredNode::start();
    node.get("/".repeat(URL_BYTES));

    for Case { route, query, .. } in query_cases() {
        let path = path_of(route);
        assert_eq!(node.get(format!("{path}?minHeight=1{}", "&".repeat(URL_BYTES))), 400, "{route}");

        for filling in [",", "%3C", "9"] {
            let long = filling.repeat(URL_BYTES / filling.len());
            for name in query.split('&').filter_map(|parameter| Some(parameter.split_once('=')?.0)) {
                node.get(format!("{path}?{name}={long}"));
            }
            if let Some((before, parameter)) = route.split_once('{') {
                let (_, after) = parameter.split_once('}').unwrap();
                node.get(format!("{before}{long}{}", path_of(after)));
            }
        }
    }
}

#[test]
fn the_submission_routes_do_bounded_work_for_their_densest_bodies() {
    let node = MeasuredNode::start();
    let batch_of = |count, bytes| json!({ "transactions": vec!["02".repeat(bytes); count] }).to_string();

    let longest = json!({ "transaction": "02".repeat(FORMAT_2_MAX_BYTES) }).to_string();
    assert_eq!(node.post(SUBMIT, longest, 1), 400);
    assert_eq!(node.post(SUBMIT, " ".repeat(5_000), 0), 413);

    assert_eq!(node.post(batch::PATH, batch_of(TRANSACTIONS_MAX, 0), TRANSACTIONS_MAX), 200);
    assert_eq!(node.post(batch::PATH, batch_of(TRANSACTIONS_MAX, 510), TRANSACTIONS_MAX), 200);
    assert_eq!(node.post(batch::PATH, batch_of(1, BATCH_BYTES / 2 - 20), 1), 200);
    assert_eq!(node.post(batch::PATH, batch_of(TRANSACTIONS_MAX + 1, 0), 0), 413);
    assert_eq!(node.post(batch::PATH, batch_of(BATCH_BYTES / 3 - 20, 0), 0), 413);
    assert_eq!(node.post(batch::PATH, "[".repeat(BATCH_BYTES), 0), 400);
}
