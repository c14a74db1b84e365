//! HTTP/1.1 requests with hyper, which follows no redirects, uses no proxy and sends each path as written.
//!
//! The functions block, and call a server on the loopback interface. They return the status code and the body, or
//! `None` if the connection failed or the response was incomplete.

mod client;

use std::net::Ipv4Addr;
use std::sync::{LazyLock, mpsc};
use std::time::Duration;

use http_body_util::BodyExt as _;
use hyper::Method;
use tokio::runtime::{Builder, Runtime};

pub use client::{Answer, Client};

/// How long the server may be silent. This limit only detects a hang.
const READ_TIMEOUT: Duration = Duration::from_mins(1);

/// Runs the requests of all blocking functions.
static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap());

/// Sends a GET request.
pub fn get(port: u16, path: &str) -> Option<(u16, String)> {
    get_within(port, path, READ_TIMEOUT)
}

/// Sends a GET request and fails if the server sends nothing for `timeout`.
pub fn get_within(port: u16, path: &str, timeout: Duration) -> Option<(u16, String)> {
    exchange(port, Method::GET, path, &[], &[], timeout)
}

/// Returns true if a GET request has the status 200.
pub fn is_ok(port: u16, path: &str) -> bool {
    get(port, path).is_some_and(|(status, _)| status == 200)
}

/// Sends a POST request.
pub fn post(port: u16, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Option<(u16, String)> {
    exchange(port, Method::POST, path, headers, body, READ_TIMEOUT)
}

fn exchange(
    port: u16,
    method: Method,
    path: &str,
    headers: &[(&str, &str)],
    body: &[u8],
    timeout: Duration,
) -> Option<(u16, String)> {
    let mut client = Client::new((Ipv4Addr::LOCALHOST, port).into(), None);
    let mut headers = headers.to_vec();
    headers.push(("connection", "close"));
    let request = client.request(method, path, &headers, body.to_vec().into());
    let read = async move {
        let (_connection, mut response) = tokio::time::timeout(timeout, client.send(request)).await.ok()?.ok()?;
        let mut received = Vec::new();
        while let Some(frame) = tokio::time::timeout(timeout, response.body_mut().frame()).await.ok()? {
            received.extend_from_slice(&frame.ok()?.into_data().unwrap_or_default());
        }
        Some((response.status().as_u16(), String::from_utf8(received).ok()?))
    };
    // `block_on` would panic if the caller's thread belongs to another runtime.
    let (sender, result) = mpsc::channel();
    RUNTIME.spawn(async move { sender.send(read.await) });
    result.recv().unwrap()
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Write as _};

    fn receive(response: &'static [u8]) -> Option<(u16, String)> {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            assert!(BufReader::new(&stream).lines().any(|line| line.unwrap().is_empty()));
            stream.write_all(response).unwrap();
        });
        super::get(port, "/")
    }

    #[test]
    fn chunks_are_joined_and_a_truncated_response_is_rejected() {
        assert_eq!(receive(b"HTTP/1.1 404 Not Found\r\nA: b\r\n\r\nnone"), Some((404, "none".to_owned())));
        let chunked = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\na\r\n0123456\r\n9\r\n0\r\n\r\n";
        assert_eq!(receive(chunked), Some((200, "ab0123456\r\n9".to_owned())));
        assert_eq!(receive(&chunked[..chunked.len() - 5]), None);
    }
}
