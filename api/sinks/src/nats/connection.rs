//! A connection that publishes and reads the replies. async-nats is not used, because it opens its own connections and
//! does not limit response sizes.
//!
//! Source: NATS documentation, "Client Protocol".

use std::io::Write as _;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::rand::{SecureRandom as _, SystemRandom};
use roost_actors::sink::{Cause, SinkError};
use roost_model::routing::FailureKind;
use serde_json::json;
use tokio::io::{
    AsyncBufRead, AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader,
};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::Connect;

use super::login::Login;
use super::protocol::ServerInfo;
use crate::dial::{Dialer, Server};
use crate::failure::transient;
use crate::metered::{Meter, Metered};
use crate::tls::{Stream, Tls, finish_handshake};

/// Maximum size of a protocol line or a reply.
const MAX_INCOMING_BYTES: usize = 64 << 10;
/// The timeout per server, which leaves time to try the others.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Connection {
    stream: BufReader<Metered<Box<dyn Stream>>>,
    meter: Meter,
    out: Vec<u8>,
    /// Replies come to `{inbox}.{batch}.{index}`.
    inbox: String,
    batch: u64,
    pub(super) max_payload: usize,
}

pub(super) enum Reply {
    Payload(Vec<u8>),
    NoResponders,
}

enum Incoming {
    Pong,
    Message(String, Reply),
}

impl Connection {
    /// Connects and authenticates. The flag in `tls` says whether TLS is required.
    pub(super) async fn open(
        dialer: &Dialer,
        server: &Server,
        tls: (&Tls, bool),
        login: &Login,
        name: &str,
    ) -> Result<Self, SinkError> {
        let opening = Box::pin(async {
            let (stream, info) = connect_and_read_info(dialer, server, tls).await?;
            let meter = Meter::default();
            let mut random = [0; 15];
            let filled = SystemRandom::new().fill(&mut random);
            filled.map_err(|_| {
                SinkError::new(FailureKind::InternalError, "cannot generate random bytes")
            })?;
            let mut connection = Self {
                stream: BufReader::new(meter.attach(stream)),
                meter,
                out: Vec::new(),
                inbox: format!("_INBOX.{}", URL_SAFE_NO_PAD.encode(random)),
                batch: 0,
                max_payload: info.max_payload,
            };
            let mut fields = login.fields(&info.nonce);
            for (field, value) in [
                ("verbose", false),
                ("headers", true),
                ("no_responders", true),
            ] {
                fields[field] = json!(value);
            }
            (fields["name"], fields["protocol"]) = (json!(name), json!(1));
            let _ = write!(
                connection.out,
                "CONNECT {fields}\r\nSUB {}.> 1\r\nPING\r\n",
                connection.inbox
            );
            while !matches!(connection.next().await?, Incoming::Pong) {}
            Ok(connection)
        });
        let timed_out = |_| {
            SinkError::new(
                FailureKind::Timeout,
                format!("{server} did not answer within {CONNECT_TIMEOUT:?}"),
            )
        };
        timeout(CONNECT_TIMEOUT, opening).await.map_err(timed_out)?
    }

    /// Starts a new batch. Replies to earlier ones are ignored from now on.
    pub(super) fn begin_batch(&mut self) {
        self.meter.reset();
        self.batch += 1;
    }

    /// Queues a message; [`Self::next_reply`] sends it.
    pub(super) fn publish(&mut self, subject: &str, index: usize, headers: &str, body: &[u8]) {
        let inbox = &self.inbox;
        let batch = self.batch;
        let total = headers.len() + body.len();
        let _ = write!(
            self.out,
            "HPUB {subject} {inbox}.{batch}.{index} {} {total}\r\n{headers}",
            headers.len()
        );
        self.out.extend_from_slice(body);
        self.out.extend_from_slice(b"\r\n");
    }

    /// Returns the next reply, with its message's index in the batch.
    pub(super) async fn next_reply(&mut self) -> Result<(usize, Reply), SinkError> {
        loop {
            if let Incoming::Message(subject, reply) = self.next().await?
                && let [.., batch, index] = subject.split('.').collect::<Vec<_>>()[..]
                && batch.parse() == Ok(self.batch)
                && let Ok(index) = index.parse()
            {
                return Ok((index, reply));
            }
        }
    }

    async fn next(&mut self) -> Result<Incoming, SinkError> {
        loop {
            // If the server has closed the connection, its last replies and its reason can still be read.
            if !self.out.is_empty() && self.stream.write_all(&self.out).await.is_ok() {
                let _ = self.stream.flush().await;
            }
            self.out.clear();
            let line = read_line(&mut self.stream).await?;
            match line.split_ascii_whitespace().collect::<Vec<_>>()[..] {
                ["PING"] => self.out.extend_from_slice(b"PONG\r\n"),
                ["PONG"] => return Ok(Incoming::Pong),
                ["+OK" | "INFO", ..] => {}
                ["-ERR", ..] => return Err(server_error(&line)),
                ["MSG", subject, .., total] => return self.read_message(subject, "0", total).await,
                ["HMSG", subject, .., headers, total] => {
                    return self.read_message(subject, headers, total).await;
                }
                _ => return Err(not_nats()),
            }
        }
    }

    async fn read_message(
        &mut self,
        subject: &str,
        headers: &str,
        total: &str,
    ) -> Result<Incoming, SinkError> {
        let size = |text: &str| text.parse().ok().filter(|size| *size <= MAX_INCOMING_BYTES);
        let sizes = size(headers)
            .zip(size(total))
            .filter(|(headers, total)| headers <= total);
        let (headers, total): (usize, usize) = sizes.ok_or_else(too_long)?;
        let mut bytes = vec![0; total + 2];
        self.stream
            .read_exact(&mut bytes)
            .await
            .map_err(transient)?;
        let reply = if bytes[..headers].starts_with(b"NATS/1.0 503") {
            Reply::NoResponders
        } else {
            Reply::Payload(bytes[headers..total].to_vec())
        };
        Ok(Incoming::Message(subject.to_owned(), reply))
    }
}

/// Connects with TLS if either side requires it, and reads the server's `INFO`.
async fn connect_and_read_info(
    dialer: &Dialer,
    server: &Server,
    (tls, is_required): (&Tls, bool),
) -> Result<(Box<dyn Stream>, ServerInfo), SinkError> {
    let mut plain = BufReader::new(dialer.connect(server).await?);
    if is_required {
        return secure_and_read_info(plain, server, tls).await;
    }
    if plain.fill_buf().await.is_ok_and(<[u8]>::is_empty) {
        let reason = "the server closed the connection; if it has handshake_first, use tls://";
        return Err(SinkError::new(FailureKind::Transient, reason));
    }
    let info = read_info(&mut plain).await?;
    if info.tls_required {
        Ok((tls.handshake(server, plain.into_inner()).await?, info))
    } else {
        Ok((Box::new(plain), info))
    }
}

/// A server sends its `INFO` before the TLS handshake, or with `handshake_first` after it. Sending the ClientHello at once
/// suits both, and the server's first byte tells them apart.
async fn secure_and_read_info(
    plain: BufReader<TcpStream>,
    server: &Server,
    tls: &Tls,
) -> Result<(Box<dyn Stream>, ServerInfo), SinkError> {
    let mut handshake = tls.begin_handshake(server, plain).await?;
    if let Some(plain) = Connect::get_mut(&mut handshake)
        && plain.fill_buf().await.map_err(transient)?.starts_with(b"I")
    {
        let info = read_info(plain).await?;
        if !info.tls_required && !info.tls_available {
            let reason = format!("{server} has no TLS; use nats:// to connect without it");
            return Err(
                SinkError::new(FailureKind::Transient, reason).with_cause(Cause::TlsHandshake)
            );
        }
        return Ok((finish_handshake(server, handshake).await?, info));
    }
    let mut secure = BufReader::new(finish_handshake(server, handshake).await?);
    let info = read_info(&mut secure).await?;
    Ok((Box::new(secure), info))
}

async fn read_info(stream: &mut (impl AsyncBufRead + Unpin)) -> Result<ServerInfo, SinkError> {
    let line = read_line(stream).await?;
    let info = line
        .strip_prefix("INFO")
        .and_then(|json| serde_json::from_str(json).ok());
    info.ok_or_else(not_nats)
}

async fn read_line(stream: &mut (impl AsyncBufRead + Unpin)) -> Result<String, SinkError> {
    let mut limited = stream.take(MAX_INCOMING_BYTES as u64);
    let mut line = Vec::new();
    limited
        .read_until(b'\n', &mut line)
        .await
        .map_err(transient)?;
    match line.last() {
        Some(b'\n') => Ok(String::from_utf8_lossy(&line).into_owned()),
        _ if line.len() == MAX_INCOMING_BYTES => Err(too_long()),
        _ => Err(SinkError::new(
            FailureKind::Transient,
            "the server closed the connection",
        )),
    }
}

/// Converts a `-ERR 'reason'` line to a failure.
fn server_error(line: &str) -> SinkError {
    let reason = line
        .trim()
        .trim_start_matches("-ERR")
        .trim()
        .trim_matches('\'');
    let lower = reason.to_ascii_lowercase();
    if lower.starts_with("permissions violation") {
        let hint =
            "the user must be allowed to publish to the subject and to subscribe to _INBOX.>";
        return SinkError::new(FailureKind::Unauthorized, format!("{reason}; {hint}"))
            .with_cause(Cause::ForbiddenSubject);
    }
    if lower.contains("authorization") || lower.contains("authentication") {
        SinkError::new(FailureKind::Unauthorized, lower)
    } else {
        SinkError::new(FailureKind::Transient, reason)
    }
}

fn too_long() -> SinkError {
    SinkError::new(
        FailureKind::InternalError,
        format!("the server's response exceeds {MAX_INCOMING_BYTES} bytes"),
    )
}

fn not_nats() -> SinkError {
    SinkError::new(
        FailureKind::InternalError,
        "the server does not speak the NATS protocol",
    )
}
