//! A blocking HTTP/1.1 client for servers on the loopback interface.
//!
//! A response is a status code and a body. `None` means that the connection failed or the response was incomplete.

use std::fmt::Write as _;
use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::time::Duration;

/// How long the server may be silent. This limit only detects a hang.
const READ_TIMEOUT: Duration = Duration::from_mins(1);

/// Sends a GET request.
pub fn get(port: u16, path: &str) -> Option<(u16, String)> {
    get_within(port, path, READ_TIMEOUT)
}

/// Sends a GET request and fails if the server sends nothing for `timeout`.
pub fn get_within(port: u16, path: &str, timeout: Duration) -> Option<(u16, String)> {
    exchange(port, format!("{}\r\n", head("GET", path, &[])).as_bytes(), timeout)
}

/// Returns true if a GET request has the status 200.
pub fn is_ok(port: u16, path: &str) -> bool {
    get(port, path).is_some_and(|(status, _)| status == 200)
}

/// Sends a POST request.
pub fn post(port: u16, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Option<(u16, String)> {
    let head = format!("{}Content-Length: {}\r\n\r\n", head("POST", path, headers), body.len());
    exchange(port, &[head.as_bytes(), body].concat(), READ_TIMEOUT)
}

fn head(method: &str, path: &str, headers: &[(&str, &str)]) -> String {
    let mut head = format!("{method} {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n");
    for (name, value) in headers {
        write!(head, "{name}: {value}\r\n").unwrap();
    }
    head
}

fn exchange(port: u16, request: &[u8], timeout: Duration) -> Option<(u16, String)> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).ok()?;
    stream.set_read_timeout(Some(timeout)).ok()?;
    stream.write_all(request).ok()?;
    let mut response = Vec::new();
    stream.read_to_end(&mut response).ok()?;
    parse(&response)
}

fn parse(response: &[u8]) -> Option<(u16, String)> {
    let (head, body) = split_text(response, b"\r\n\r\n")?;
    let status = head.split_whitespace().nth(1)?.parse().ok()?;
    let is_chunked = head.lines().any(|line| line.eq_ignore_ascii_case("transfer-encoding: chunked"));
    let body = if is_chunked { join_chunks(body)? } else { body.to_vec() };
    Some((status, String::from_utf8(body).ok()?))
}

fn join_chunks(mut chunks: &[u8]) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let (length, rest) = split_text(chunks, b"\r\n")?;
        let (chunk, rest) = rest.split_at_checked(usize::from_str_radix(length, 16).ok()?)?;
        if chunk.is_empty() {
            return Some(body);
        }
        body.extend_from_slice(chunk);
        chunks = rest.strip_prefix(b"\r\n")?;
    }
}

/// Returns the text before the first separator and the bytes after it.
fn split_text<'a>(bytes: &'a [u8], separator: &[u8]) -> Option<(&'a str, &'a [u8])> {
    let position = bytes.windows(separator.len()).position(|window| window == separator)?;
    Some((std::str::from_utf8(&bytes[..position]).ok()?, &bytes[position + separator.len()..]))
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn chunks_are_joined_and_a_truncated_response_is_rejected() {
        assert_eq!(parse(b"HTTP/1.1 404 Not Found\r\nA: b\r\n\r\nnone"), Some((404, "none".to_owned())));
        let chunked = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\na\r\n0123456\r\n9\r\n0\r\n\r\n";
        assert_eq!(parse(chunked), Some((200, "ab0123456\r\n9".to_owned())));
        assert_eq!(parse(&chunked[..chunked.len() - 5]), None);
    }
}
