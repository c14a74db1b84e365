//! Query parameters that concern every route: their number, `minHeight`, and the parameters of other routes, which are
//! rejected.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::extract::{MatchedPath, Query, Request, State};
use axum::http::Uri;
use axum::middleware::Next;
use axum::response::Response;
use utoipa::openapi::path::{ParameterBuilder, ParameterIn};
use utoipa::openapi::{OpenApi, RefOr, Required};

use super::Api;
use super::problem::Problem;
use super::queries::MinHeight;

/// The lowest height at which a request may be answered.
const MIN_HEIGHT: &str = "minHeight";
const WAIT: &str = "waitMilliseconds";

/// Maximum parameters in a query string. No route has more than ten, and the longest URL could hold 65,000.
const PARAMETERS_MAX: usize = 100;

fn name(parameter: &str) -> &str {
    parameter.split('=').next().unwrap_or_default()
}

/// Adds `minHeight` to every query of the API description.
pub(super) fn describe_min_height(document: &mut OpenApi) {
    let parameter = ParameterBuilder::new()
        .name(MIN_HEIGHT)
        .parameter_in(ParameterIn::Query)
        .required(Required::False)
        .description(Some("Lowest height at which the query may be answered."))
        .schema(Some(<u64 as utoipa::PartialSchema>::schema()))
        .build();
    for query in document.paths.paths.values_mut().filter_map(|path| path.get.as_mut()) {
        query.parameters.get_or_insert_default().push(parameter.clone().into());
    }
}

/// Rejects a query string with too many parameters, before any other code looks at each.
pub(super) async fn limit_count(request: Request, next: Next) -> Result<Response, Problem> {
    let query = request.uri().query().unwrap_or_default();
    if query.split('&').nth(PARAMETERS_MAX).is_some() {
        return Err(Problem::bad_request(format!("a request may have at most {PARAMETERS_MAX} query parameters")));
    }
    Ok(next.run(request).await)
}

/// Replaces `minHeight` in the query string by a [`MinHeight`] extension, and waits until the node has reached it.
pub(super) async fn wait_for_height(
    State(api): State<Api>,
    mut request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let query = request.uri().query().unwrap_or_default();
    let (minimums, rest): (Vec<_>, Vec<_>) = query.split('&').partition(|part| name(part) == MIN_HEIGHT);
    let heights = minimums.iter().map(|part| part.split_once('=')?.1.parse::<u64>().ok());
    let heights: Vec<u64> =
        heights.collect::<Option<_>>().ok_or_else(|| Problem::bad_request("minHeight must be a block height"))?;

    if let Some(minimum) = heights.into_iter().max().map(MinHeight::new) {
        let uri = format!("{}?{}", request.uri().path(), rest.join("&")).parse();
        *request.uri_mut() = uri.map_err(|_| Problem::bad_request("the address is not valid"))?;
        request.extensions_mut().insert(minimum);
        // A batch waits after reading its body, which would otherwise block the other requests on its connection.
        if request.uri().path() != super::batch::PATH {
            api.wait_for_height(minimum).await?;
        }
    }
    Ok(next.run(request).await)
}

/// The names of the query parameters of each described route.
#[derive(Clone)]
pub(super) struct Described(Arc<BTreeMap<String, BTreeSet<String>>>);

impl Described {
    pub(super) fn in_document(document: &OpenApi) -> Self {
        let routes = document.paths.paths.iter().map(|(route, path)| {
            let parameters = path.get.iter().chain(&path.post).flat_map(|method| method.parameters.iter().flatten());
            let names = parameters.filter_map(|parameter| match parameter {
                RefOr::T(parameter) if parameter.parameter_in == ParameterIn::Query => Some(parameter.name.clone()),
                _ => None,
            });
            (route.clone(), names.chain([MIN_HEIGHT.to_owned()]).collect())
        });
        Self(Arc::new(routes.collect()))
    }
}

/// True if the query has the parameter [`WAIT`] only under a percent-encoded name.
fn has_encoded_wait(uri: &Uri, query: &str) -> bool {
    if !query.contains('%') {
        return false;
    }
    let Ok(Query(decoded)) = Query::<BTreeMap<String, String>>::try_from_uri(uri) else { return false };
    decoded.contains_key(WAIT) && !query.split('&').any(|parameter| name(parameter) == WAIT)
}

/// Rejects a parameter that only other routes have, such as `height` for a validator set, because the client would
/// take the response for one that honors it. Names without a meaning in the API, such as cache busters, pass.
pub(super) async fn reject_foreign(
    State(Described(routes)): State<Described>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let own = request.extensions().get::<MatchedPath>().and_then(|route| routes.get(route.as_str()));
    if let Some(own) = own
        && let Some(query) = request.uri().query()
    {
        // A gateway would not recognize it, would apply its short timeout, and would eject the node for being slow.
        if has_encoded_wait(request.uri(), query) {
            return Err(Problem::bad_request(format!("write the name {WAIT} without percent-encoding")));
        }

        let is_foreign = |name: &&str| !own.contains(*name) && routes.values().any(|names| names.contains(*name));
        if let Some(foreign) = query.split('&').map(name).find(is_foreign) {
            let accepted = own.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
            return Err(Problem::bad_request(format!("this route has no parameter {foreign}; it accepts {accepted}")));
        }
    }
    Ok(next.run(request).await)
}
