//! Asking a process on loopback over HTTP, without a client library.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

/// The value of a metric without labels; none if nobody answers or there is none of that name.
pub fn metric(port: u16, name: &str) -> Option<f64> {
    let (_, text) = get(port, "/metrics")?;
    let line = text.lines().find(|line| line.split_whitespace().next() == Some(name))?;
    line.split_whitespace().nth(1)?.parse().ok()
}

/// A plain HTTP/1.0 GET: status and body; none if nobody answers within five seconds.
pub fn get(port: u16, path: &str) -> Option<(u16, String)> {
    ask(port, path, "1.0")
}

/// Whether somebody answers there, and is content.
pub fn is_well(port: u16, path: &str) -> bool {
    get(port, path).is_some_and(|(status, _)| status == 200)
}

/// The status alone, of whoever speaks nothing older than HTTP/1.1, in which a body may come in chunks.
pub fn status(port: u16, path: &str) -> Option<u16> {
    ask(port, path, "1.1").map(|(status, _)| status)
}

/// The same with a body that is sent.
pub fn post(port: u16, path: &str, body: &[u8]) -> Option<(u16, String)> {
    let head = format!("POST {path} HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/octet-stream");
    exchange(port, &[format!("{head}\r\nContent-Length: {}\r\n\r\n", body.len()).as_bytes(), body].concat())
}

fn ask(port: u16, path: &str, version: &str) -> Option<(u16, String)> {
    exchange(port, format!("GET {path} HTTP/{version}\r\nHost: localhost\r\nConnection: close\r\n\r\n").as_bytes())
}

fn exchange(port: u16, request: &[u8]) -> Option<(u16, String)> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(5))).ok()?;
    stream.write_all(request).ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let status = answer.split_whitespace().nth(1)?.parse().ok()?;
    let body = answer.split_once("\r\n\r\n").map(|(_, body)| body.to_owned()).unwrap_or_default();
    Some((status, body))
}
