//! An asynchronous client without a pool, so that a test decides which requests share a connection.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::SendRequest;
use hyper::{HeaderMap, Method, Request, Response};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::net::TcpStream;

/// An HTTP response.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The status code.
    pub status: u16,
    /// The response headers.
    pub headers: HeaderMap,
    /// The body as text.
    pub body: String,
    /// The duration of the request.
    pub took: Duration,
}

impl Answer {
    /// Returns the body as JSON, or null if it is not valid JSON.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_default()
    }

    /// Returns a header as text, or an empty string if it is missing.
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
    }
}

#[allow(clippy::needless_pass_by_value, reason = "`map_err` passes the error by value")]
fn error_text(error: impl std::error::Error) -> String {
    error.to_string()
}

/// A client with one connection, which is reopened when it closes.
pub struct Client {
    address: SocketAddr,
    token: Option<String>,
    sender: Option<SendRequest<Full<Bytes>>>,
}

impl Client {
    /// Creates a client for `address`, with an optional bearer token.
    pub fn new(address: SocketAddr, token: Option<&str>) -> Self {
        Self { address, token: token.map(str::to_owned), sender: None }
    }

    /// Sets the token for later requests.
    pub fn set_token(&mut self, token: &str) {
        self.token = Some(token.to_owned());
    }

    /// Sends a GET request.
    pub async fn get(&mut self, path: &str) -> Answer {
        self.ask(Method::GET, path, &[], Bytes::new()).await.unwrap()
    }

    /// Sends a request. Returns an error only if the connection fails.
    pub async fn ask(
        &mut self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Bytes>,
    ) -> Result<Answer, String> {
        let begun = Instant::now();
        let request = self.request(method, path, headers, body.into());
        let (sender, answer) = self.send(request).await?;
        let (head, body) = answer.into_parts();
        let body = String::from_utf8_lossy(&body.collect().await.map_err(error_text)?.to_bytes()).into_owned();
        self.sender = Some(sender);
        Ok(Answer { status: head.status.as_u16(), headers: head.headers, body, took: begun.elapsed() })
    }

    /// Reads the first `count` server-sent events that have an ID, and disconnects. Returns their IDs, or the status
    /// code of a refusal.
    pub async fn event_ids(mut self, path: &str, headers: &[(&str, &str)], count: usize) -> Result<Vec<String>, u16> {
        let request = self.request(Method::GET, path, headers, Bytes::new());
        let (_connection, mut response) = self.send(request).await.unwrap();
        if response.status() != 200 {
            return Err(response.status().as_u16());
        }
        let mut received = Vec::new();
        loop {
            let frame = response.body_mut().frame().await.expect("the stream ended early").unwrap();
            received.extend_from_slice(&frame.into_data().unwrap_or_default());
            let text = String::from_utf8_lossy(&received);
            let (complete, _) = text.rsplit_once("\n\n").unwrap_or_default();
            let ids = complete.lines().filter_map(|line| Some(line.strip_prefix("id:")?.trim().to_owned()));
            let ids: Vec<String> = ids.take(count).collect();
            if ids.len() == count {
                return Ok(ids);
            }
        }
    }

    pub(super) fn request(
        &self,
        method: Method,
        path: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Request<Full<Bytes>> {
        let mut request = Request::builder().method(method).uri(path).header("host", "localhost");
        if let Some(token) = &self.token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        request.body(Full::new(body)).unwrap()
    }

    /// Returns the connection, which is busy until the body has been read, and the response.
    pub(super) async fn send(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> Result<(SendRequest<Full<Bytes>>, Response<Incoming>), String> {
        let mut sender = if let Some(sender) = self.sender.take().filter(|sender| !sender.is_closed()) {
            sender
        } else {
            let stream = TcpStream::connect(self.address).await.map_err(error_text)?;
            let (sender, connection) =
                hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(error_text)?;
            tokio::spawn(connection);
            sender
        };
        sender.ready().await.map_err(error_text)?;
        let response = sender.send_request(request).await.map_err(error_text)?;
        Ok((sender, response))
    }
}
