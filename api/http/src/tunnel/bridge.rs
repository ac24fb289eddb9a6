//! Copies bytes between a WebSocket and a local socket.

use std::io::Write as _;
use std::time::Duration;

use actix_web::web::{Bytes, BytesMut};
use actix_ws::{CloseCode, CloseReason, Item, Message, MessageStream, Session};
use futures::FutureExt as _;
use futures::future::{self, Either};
use tokio::io::AsyncWriteExt;
use tokio::net::UnixStream;
use tokio::net::unix::{ReadHalf, WriteHalf};
use tokio_util::sync::CancellationToken;

use crate::transport::Abort;

/// The buffer size towards the device. It is allocated only when data is ready, so idle connections cost nothing.
const CHUNK: usize = 8 * 1024;
/// How long a device that is not reading may delay the protocol's final bytes, and then the close frame.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Why no more bytes come from the device.
enum Inbound {
    /// The device closed the WebSocket, disconnected, or violated the protocol.
    Ended(CloseCode),
    /// The local side accepts no more bytes, but may still have some to send.
    Refused,
}

/// Copies bytes both ways until one side closes. At shutdown, the protocol listener on the local side closes its
/// connections one by one. With `abort`, a local side that has closed its socket ends the connection abruptly.
pub(super) async fn relay(
    session: Session,
    messages: MessageStream,
    mut local: UnixStream,
    abort: Option<Abort>,
    peer: &str,
    shutdown: CancellationToken,
) {
    let (reader, writer) = local.split();
    let ended = match copy_bidirectional(session.clone(), messages, reader, writer).await {
        CloseCode::Normal if shutdown.is_cancelled() => CloseCode::Away,
        code => code,
    };
    if let Some(cause) = violation(ended) {
        tracing::warn!(peer, "WebSocket closed: {cause}");
    }
    let is_closed = is_closed_by_peer(local);
    if let Some(abort) = abort.filter(|_| is_closed) {
        // Dropping the session wakes the framework.
        return abort.request();
    }
    let close = session.close(Some(CloseReason::from(ended)));
    // Delivery of the close frame is best effort.
    let _ = tokio::time::timeout(CLOSE_TIMEOUT, close).await;
}

/// Returns what the device has done wrong, if that is why the WebSocket closes with `code`.
fn violation(code: CloseCode) -> Option<&'static str> {
    match code {
        CloseCode::Unsupported => {
            Some("the client sent a text frame; MQTT and AMQP need binary frames")
        }
        CloseCode::Size => Some("the client sent a frame that exceeds the largest message"),
        CloseCode::Protocol => {
            Some("the client sent a frame that is unmasked or otherwise invalid")
        }
        _ => None,
    }
}

/// Closes the socket, and returns whether the peer had closed it rather than only shut down its sending side.
fn is_closed_by_peer(socket: UnixStream) -> bool {
    let written = socket.into_std().and_then(|mut socket| socket.write(&[]));
    written.is_err_and(|error| error.kind() != std::io::ErrorKind::WouldBlock)
}

async fn copy_bidirectional(
    session: Session,
    messages: MessageStream,
    reader: ReadHalf<'_>,
    writer: WriteHalf<'_>,
) -> CloseCode {
    let inbound = Box::pin(inbound(session.clone(), messages, writer));
    let outbound = Box::pin(outbound(session, reader));
    match future::select(inbound, outbound).await {
        Either::Left((Inbound::Ended(code), _)) => code,
        Either::Left((Inbound::Refused, outbound)) => {
            let drained = tokio::time::timeout(CLOSE_TIMEOUT, outbound).await;
            drained.ok().flatten().unwrap_or(CloseCode::Normal)
        }
        Either::Right((Some(code), _)) => code,
        // The device's last frames may still be unread.
        Either::Right((None, inbound)) => match inbound.await {
            Inbound::Ended(code) => code,
            Inbound::Refused => CloseCode::Normal,
        },
    }
}

/// Copies from the device to the hub.
async fn inbound(
    mut session: Session,
    mut messages: MessageStream,
    mut writer: WriteHalf<'_>,
) -> Inbound {
    let mut has_failed = false;
    loop {
        // The stream reports an invalid frame before the valid ones that preceded it in the same read.
        let next = if has_failed {
            messages.recv().now_or_never().flatten()
        } else {
            messages.recv().await
        };
        let Some(message) = next else { break };
        let bytes = match message {
            Ok(Message::Binary(bytes)) => bytes,
            Ok(Message::Continuation(
                Item::FirstBinary(bytes) | Item::Continue(bytes) | Item::Last(bytes),
            )) => bytes,
            Ok(Message::Ping(payload)) => {
                if session.pong(&payload).await.is_err() {
                    return Inbound::Ended(CloseCode::Normal);
                }
                continue;
            }
            Ok(Message::Pong(_) | Message::Nop) => continue,
            Ok(Message::Close(_)) => return Inbound::Ended(CloseCode::Normal),
            Ok(Message::Text(_) | Message::Continuation(Item::FirstText(_))) => {
                return Inbound::Ended(CloseCode::Unsupported);
            }
            Err(actix_ws::ProtocolError::Overflow) => return Inbound::Ended(CloseCode::Size),
            Err(_) if has_failed => break,
            Err(_) => {
                has_failed = true;
                continue;
            }
        };
        if writer.write_all(&bytes).await.is_err() {
            return Inbound::Refused;
        }
    }
    Inbound::Ended(if has_failed {
        CloseCode::Protocol
    } else {
        CloseCode::Normal
    })
}

/// Copies from the hub to the device. Returns `None` if the device has disconnected.
async fn outbound(mut session: Session, reader: ReadHalf<'_>) -> Option<CloseCode> {
    loop {
        if reader.readable().await.is_err() {
            return Some(CloseCode::Normal);
        }
        let mut chunk = BytesMut::with_capacity(CHUNK);
        match reader.try_read_buf(&mut chunk) {
            Ok(0) => return Some(CloseCode::Normal),
            Ok(_) => {}
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => continue,
            Err(_) => return Some(CloseCode::Normal),
        }
        if session.binary(Bytes::from(chunk)).await.is_err() {
            return None;
        }
    }
}
