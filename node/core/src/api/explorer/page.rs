//! What all pages share: the response headers, the frame with the navigation, and the error page.

use std::time::Duration;

use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use bizra_monitoring::block_age;
use bizra_transaction::AddressError;
use maud::{DOCTYPE, Markup, html};

use super::markup::{age, time};
use crate::api::Api;
use crate::api::queries::{Chain, QueryError};
use crate::description::grouped;
use crate::util::clock::now_milliseconds;

/// Forbids external resources, inline scripts and framing.
const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; img-src data:; \
    form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// An idle chain finalizes a block every second, so a much older last block means that it has stopped.
const STALLED_AFTER: Duration = Duration::from_secs(15);

const ICON: &str = "data:image/svg+xml,%3Csvg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 32 32'%3E\
    %3Crect width='32' height='32' rx='8' fill='%230b6e63'/%3E\
    %3Cpath d='M9 10h10M9 16h14M9 22h8' stroke='%23fff' stroke-width='3' stroke-linecap='round'/%3E%3C/svg%3E";

/// The navigation: each entry's path below `/explorer`, and its name, which is also the title of its page.
const SECTIONS: [(&str, &str); 6] = [
    ("", "Overview"),
    ("/transactions", "Transactions"),
    ("/assets", "Assets"),
    ("/validators", "Validators"),
    ("/blocks", "Blocks"),
    ("/parameters", "Parameters"),
];

/// A rendered page or error page.
pub(super) struct Page(StatusCode, Markup);

impl IntoResponse for Page {
    fn into_response(self) -> Response {
        let headers = [
            (header::CONTENT_TYPE, "text/html; charset=utf-8"),
            (header::CONTENT_SECURITY_POLICY, POLICY),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (header::REFERRER_POLICY, "no-referrer"),
            (header::CACHE_CONTROL, "no-store"),
        ];
        (self.0, headers, self.1.into_string()).into_response()
    }
}

/// The status and message of an error page.
pub(super) struct PageError(pub(super) StatusCode, pub(super) String);

impl PageError {
    pub(super) fn bad_request(message: impl Into<String>) -> Self {
        Self(StatusCode::BAD_REQUEST, message.into())
    }
}

impl From<QueryError> for PageError {
    fn from(error: QueryError) -> Self {
        let status = match &error {
            QueryError::NotFound(_)
            | QueryError::NotYet(_)
            | QueryError::NoReceiptSince { .. }
            | QueryError::Future { .. }
            | QueryError::NoHistory => StatusCode::NOT_FOUND,
            QueryError::HistoryAway => StatusCode::FAILED_DEPENDENCY,
            QueryError::Pruned { .. } | QueryError::HistoryPruned(_) => StatusCode::GONE,
            QueryError::Invalid(_) => StatusCode::BAD_REQUEST,
            QueryError::Busy => StatusCode::TOO_MANY_REQUESTS,
            QueryError::Behind { .. } | QueryError::HistoryBehind { .. } | QueryError::LinksBehind { .. } => {
                StatusCode::PRECONDITION_FAILED
            }
            QueryError::Stopping | QueryError::Stale(_) | QueryError::Storage(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self(status, super::markup::explanation(&error))
    }
}

impl From<PathRejection> for PageError {
    fn from(rejection: PathRejection) -> Self {
        Self::bad_request(rejection.body_text())
    }
}

impl From<QueryRejection> for PageError {
    fn from(rejection: QueryRejection) -> Self {
        Self::bad_request(rejection.body_text())
    }
}

impl From<AddressError> for PageError {
    fn from(error: AddressError) -> Self {
        Self::bad_request(error.to_string())
    }
}

/// Data shown on every page.
struct Head {
    chain: Chain,
    /// Unix time of the last block.
    time_milliseconds: u64,
    /// False if the node is behind the network, or cannot confirm its state.
    is_current: bool,
}

impl Head {
    fn status(&self) -> Markup {
        let age = block_age(self.time_milliseconds, now_milliseconds());
        html! {
            @if !self.is_current { span .badge.warn { "Node not in sync" } }
            @else if age.is_err() { span .badge.bad { "Block time is in the future" } }
            @else if age.is_ok_and(|age| age > STALLED_AFTER) { span .badge.bad { "Network stalled" } }
            @else { span .badge.good { "Network live" } }
        }
    }
}

impl Api {
    async fn head(&self) -> Result<Head, QueryError> {
        let read = |api: &Self| {
            let chain = api.read_chain()?;
            let time_milliseconds = api.blocks.block(chain.height)?.map_or(0, |last| last.header.time_milliseconds);
            Ok(Head { chain, time_milliseconds, is_current: api.check_current().is_ok() })
        };
        self.read(read).await
    }

    /// Renders a page from `content`, or an error page if that fails. The title is also the label of a metric.
    pub(super) async fn page(
        &self,
        title: &'static str,
        content: impl Future<Output = Result<Markup, PageError>>,
    ) -> Page {
        let (head, content) = match self.head().await {
            Ok(head) => (Some(head), content.await),
            Err(error) => (None, Err(error.into())),
        };
        let (status, content) = match content {
            Ok(content) => (StatusCode::OK, content),
            Err(error) => (error.0, error_content(&error)),
        };

        self.metrics.count("explorer", title, status.as_str());
        Page(status, frame(title, &self.chain.to_string(), head.as_ref(), &content))
    }
}

fn frame(title: &str, chain: &str, head: Option<&Head>, content: &Markup) -> Markup {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · " (chain) }
                link rel="stylesheet" href="/explorer/style.css";
                link rel="icon" href=(ICON);
                script src="/explorer/live.js" defer {}
            }
            body {
                a .skip href="#content" { "Skip to the content" }
                (banner(title, chain, head))
                main #content tabindex="-1" { (content) }
                footer #footer {
                    @if let Some(head) = head {
                        "As of block " (grouped(head.chain.height.0)) ", " (time(head.time_milliseconds))
                        " (" (age(head.time_milliseconds)) ")"
                    }
                }
            }
        }
    }
}

fn banner(title: &str, chain: &str, head: Option<&Head>) -> Markup {
    html! {
        header {
            a .brand href="/explorer" { img src=(ICON) alt=""; "BIZRA " span { (chain) } }
            div #status { @if let Some(head) = head { (head.status()) } }
            form action="/explorer/search" role="search" {
                input name="q" type="search" aria-label="Search" placeholder="Address, transaction, asset code or block";
            }
            nav aria-label="Sections" {
                @for (path, name) in SECTIONS {
                    a href={ "/explorer" (path) } aria-current=[(name == title).then_some("page")] { (name) }
                }
            }
        }
    }
}

fn error_content(PageError(status, message): &PageError) -> Markup {
    let title = match *status {
        StatusCode::NOT_FOUND => "Not found",
        StatusCode::BAD_REQUEST => "Invalid request",
        _ => "Not available",
    };
    html! {
        div .card.error {
            h1 { (title) }
            p { (message) }
            a .button href="/explorer" { "Go to the overview" }
        }
    }
}
