//! A client's WebSocket as a stream of bytes.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Buf as _, Bytes, BytesMut};
use futures::{SinkExt as _, StreamExt as _};
use reqwest::header::{
    CONNECTION, SEC_WEBSOCKET_ACCEPT, SEC_WEBSOCKET_KEY, SEC_WEBSOCKET_VERSION, UPGRADE,
};
use reqwest::{RequestBuilder, StatusCode, Upgraded};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{Role, WebSocketConfig};

use crate::error::TunnelError;

/// Maximum payload size. With its header, a message fills four TLS records, and stays below the 64 KiB that Azure's
/// clients expect.
pub(crate) const MAX_MESSAGE_BYTES: usize = 64 * 1024 - 8;
/// The read buffer fits one TLS record, the most that a read returns. More would waste time: the library zeroes it
/// before each read.
const READ_BUFFER_BYTES: usize = 17 * 1024;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(20);
/// The idle timeout allows for three missed pings, which the hub sends every 30 seconds.
const IDLE_TIMEOUT: Duration = Duration::from_secs(95);
/// The GUID from which `Sec-WebSocket-Accept` is derived (RFC 6455, 1.3).
const ACCEPT_SUFFIX: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

/// A WebSocket used as a byte stream. Reads return the message payloads in order. Writes are buffered and sent as
/// binary messages.
#[derive(Debug)]
pub struct WebSocket {
    messages: WebSocketStream<Upgraded>,
    unread: Bytes,
    unsent: BytesMut,
    idle_timer: Pin<Box<Sleep>>,
    close_state: CloseState,
}

/// The close reason of a [`WebSocket`]: unset while it is open, and `None` after a normal close.
#[derive(Debug, Clone, Default)]
pub(crate) struct CloseState(Arc<OnceLock<Option<String>>>);

/// Why a WebSocket was not opened.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    #[error(transparent)]
    Request(#[from] reqwest::Error),
    #[error("the WebSocket was refused with {status}: {}", hub_message(body))]
    Refused { status: StatusCode, body: String },
    #[error("the response to the WebSocket handshake has a wrong Sec-WebSocket-Accept")]
    WrongAccept,
    #[error("no response to the WebSocket handshake within {HANDSHAKE_TIMEOUT:?}")]
    TimedOut,
}

/// Sends a GET request as a WebSocket handshake, and returns the connection.
///
/// # Errors
/// [`HandshakeError`].
pub async fn upgrade(request: RequestBuilder) -> Result<Upgraded, HandshakeError> {
    let key = STANDARD.encode(rand::random::<[u8; 16]>());
    let accept = digest(
        &SHA1_FOR_LEGACY_USE_ONLY,
        format!("{key}{ACCEPT_SUFFIX}").as_bytes(),
    );
    let request = request
        .header(CONNECTION, "Upgrade")
        .header(UPGRADE, "websocket")
        .header(SEC_WEBSOCKET_VERSION, "13")
        .header(SEC_WEBSOCKET_KEY, key);
    let handshake = async {
        let response = request.send().await?;
        let status = response.status();
        if status != StatusCode::SWITCHING_PROTOCOLS {
            let body = response.text().await.unwrap_or_default();
            return Err(HandshakeError::Refused { status, body });
        }
        match response.headers().get(SEC_WEBSOCKET_ACCEPT) {
            Some(actual) if *actual == STANDARD.encode(accept) => Ok(response.upgrade().await?),
            _ => Err(HandshakeError::WrongAccept),
        }
    };
    let result = tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await;
    result.unwrap_or(Err(HandshakeError::TimedOut))
}

/// Returns the message of a hub error body, or else the start of the body.
fn hub_message(body: &str) -> String {
    let document: serde_json::Value = serde_json::from_str(body).unwrap_or_default();
    let message = document["Message"].as_str().unwrap_or(body);
    roost_model::shorten(message, 300).to_owned()
}

impl WebSocket {
    /// Opens the WebSocket at a GET request's URL.
    ///
    /// # Errors
    /// [`HandshakeError`].
    pub async fn connect(request: RequestBuilder) -> Result<WebSocket, HandshakeError> {
        let config = WebSocketConfig::default().read_buffer_size(READ_BUFFER_BYTES);
        let config = Some(config.write_buffer_size(0));
        let connection = upgrade(request).await?;
        Ok(WebSocket {
            messages: WebSocketStream::from_raw_socket(connection, Role::Client, config).await,
            unread: Bytes::new(),
            unsent: BytesMut::new(),
            idle_timer: Box::pin(tokio::time::sleep(IDLE_TIMEOUT)),
            close_state: CloseState::default(),
        })
    }

    pub(crate) fn close_state(&self) -> CloseState {
        self.close_state.clone()
    }

    /// Reads the next message into `unread`, or records the close reason.
    fn poll_message(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Poll::Ready(message) = self.messages.poll_next_unpin(cx) else {
            ready!(self.idle_timer.as_mut().poll(cx));
            self.close_state
                .set(Some("the hub does not answer".to_owned()));
            return Poll::Ready(());
        };
        self.idle_timer
            .as_mut()
            .reset(Instant::now() + IDLE_TIMEOUT);
        match message {
            Some(Ok(Message::Close(frame))) => {
                let frame = frame.filter(|frame| frame.code != CloseCode::Normal);
                self.close_state.set(frame.map(|frame| {
                    if frame.reason.is_empty() {
                        format!("closed with code {}", frame.code)
                    } else {
                        frame.reason.to_string()
                    }
                }));
            }
            Some(Ok(data @ (Message::Binary(_) | Message::Text(_)))) => {
                self.unread = data.into_data()
            }
            Some(Ok(_)) => {}
            Some(Err(error)) => {
                tracing::debug!(%error, "WebSocket read failed");
                self.close_state.set(Some(CONNECTION_LOST.to_owned()));
            }
            None => self.close_state.set(None),
        }
        Poll::Ready(())
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.unsent.is_empty() {
            ready!(self.messages.poll_ready_unpin(cx)).map_err(io::Error::other)?;
            let message = Message::Binary(self.unsent.split().freeze());
            self.messages
                .start_send_unpin(message)
                .map_err(io::Error::other)?;
        }
        Poll::Ready(Ok(()))
    }
}

const CONNECTION_LOST: &str = "the connection to the hub was lost";

impl CloseState {
    fn set(&self, reason: Option<String>) {
        let _ = self.0.set(reason);
    }

    /// Marks the connection as lost, unless a close reason is already recorded.
    pub(crate) fn set_lost(&self) {
        self.set(Some(CONNECTION_LOST.to_owned()));
    }

    /// Returns the close reason, if the WebSocket has closed.
    pub(crate) fn error(&self) -> Option<TunnelError> {
        let reason = self.0.get()?.as_deref();
        let reason = reason.unwrap_or("closed by the peer");
        Some(TunnelError::Ended(reason.to_owned()))
    }
}

impl AsyncRead for WebSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        while self.unread.is_empty() {
            match self.close_state.0.get() {
                Some(None) => return Poll::Ready(Ok(())),
                Some(Some(reason)) => return Poll::Ready(Err(io::Error::other(reason.clone()))),
                None => ready!(self.poll_message(cx)),
            }
        }
        let count = self.unread.len().min(buffer.remaining());
        buffer.put_slice(&self.unread[..count]);
        self.unread.advance(count);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for WebSocket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.unsent.len() == MAX_MESSAGE_BYTES {
            ready!(self.poll_send(cx))?;
        }
        let count = bytes.len().min(MAX_MESSAGE_BYTES - self.unsent.len());
        self.unsent.extend_from_slice(&bytes[..count]);
        Poll::Ready(Ok(count))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        self.messages.poll_flush_unpin(cx).map_err(io::Error::other)
    }

    /// Sends a close frame, which ends both directions.
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        self.messages.poll_close_unpin(cx).map_err(io::Error::other)
    }
}
