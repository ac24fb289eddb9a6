//! Serves the revocation lists of the server certificates by plain HTTP, on a port that otherwise requires TLS.
//!
//! A client downloads the list while it validates the certificate, so it cannot use TLS for that (RFC 5280 §8), and the
//! list is public and signed. Sharing the port means that whatever lets a client reach the hub also lets it reach the list.

use std::io;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::reload::ServerTls;
use crate::opening::DetectedProtocol;
use crate::proxy::Arrival;

/// The size limit of a request's head.
const MAX_HEAD_BYTES: usize = 4096;

/// A `GET` or `HEAD` request.
#[derive(Debug, PartialEq, Eq)]
struct Request<'a> {
    has_response_body: bool,
    path: &'a str,
    /// The `Host` header in lower case, without its port. Empty if it has not arrived.
    host: String,
}

impl ServerTls {
    /// Responds if the connection begins with a plain HTTP request for a revocation list, and returns whether it did.
    /// Otherwise it consumes nothing.
    ///
    /// Has no timeout of its own, so call it within the handshake timeout.
    ///
    /// # Errors
    /// Any I/O error of the socket.
    pub async fn serve_revocation_list(
        &self,
        arrival: &Arrival,
        socket: &mut TcpStream,
    ) -> io::Result<bool> {
        if arrival.opening != DetectedProtocol::Plain("HTTP") {
            return Ok(false);
        }
        let mut head = vec![0; MAX_HEAD_BYTES];
        let length = socket.peek(&mut head).await?;
        let found = Request::parse(&head[..length]).and_then(|request| {
            let list = self.revocation_list(&request.host, request.path)?;
            Some((list, request.has_response_body))
        });
        let Some((list, has_body)) = found else {
            return Ok(false);
        };
        // Closing a socket that has unread bytes resets the connection, which could discard the response.
        head.clear();
        let mut input = (&mut *socket).take(MAX_HEAD_BYTES as u64);
        while !head.ends_with(b"\r\n\r\n") && input.read_buf(&mut head).await? > 0 {}
        let mut response = format!(
            "HTTP/1.1 200 OK\r\ncontent-type: application/pkix-crl\r\ncontent-length: {}\r\nconnection: close\r\n\r\n",
            list.len()
        )
        .into_bytes();
        if has_body {
            response.extend_from_slice(&list);
        }
        socket.write_all(&response).await?;
        socket.shutdown().await?;
        Ok(true)
    }
}

impl<'a> Request<'a> {
    /// Parses a possibly truncated head.
    fn parse(head: &'a [u8]) -> Option<Self> {
        let mut lines = std::str::from_utf8(head).ok()?.lines();
        let mut words = lines.next()?.split(' ');
        let has_response_body = match words.next()? {
            "GET" => true,
            "HEAD" => false,
            _ => return None,
        };
        let path = words.next()?;
        let mut headers = lines.filter_map(|line| line.split_once(':'));
        let host = headers.find(|(name, _)| name.eq_ignore_ascii_case("host"));
        let host = host.and_then(|(_, value)| value.trim().split(':').next());
        Some(Request {
            has_response_body,
            path,
            host: host.unwrap_or_default().to_ascii_lowercase(),
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_get_and_head_requests_are_parsed() {
        let expected = Request {
            has_response_body: true,
            path: "/a.crl",
            host: "hub.example".to_owned(),
        };
        let head = b"GET /a.crl HTTP/1.1\r\nHOST: Hub.example:443\r\n\r\n";
        assert_eq!(Request::parse(head), Some(expected));
        assert!(
            !Request::parse(b"HEAD /a.crl HTTP/1.0\r\n")
                .unwrap()
                .has_response_body
        );
        assert_eq!(Request::parse(b"PUT /a.crl HTTP/1.1\r\n\r\n"), None);
    }

    proptest! {
        #[test]
        fn any_head_is_parsed_without_a_panic(rest: String) {
            let _ = Request::parse(format!("GET {rest}").as_bytes());
        }
    }
}
