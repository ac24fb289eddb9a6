//! Many connections in one device stream: yamux, and the greeting with which each of its streams begins.
//!
//! ```text
//! service:  [version][length u8][the target's name]
//! agent:    [status][length u8][reason]              then both send records
//! ```

use std::io;

use futures::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_util::compat::{Compat, TokioAsyncReadCompatExt as _};
use yamux::{Config, DEFAULT_CREDIT, Mode, Stream};

use crate::websocket::{MAX_MESSAGE_BYTES, WebSocket};

/// The version of this protocol.
pub const VERSION: u8 = 1;
/// Maximum number of connections that the service opens per stream.
pub(crate) const MAX_CONNECTIONS: usize = 64;
/// Maximum number of connections that the agent serves per stream. It is higher, because the agent may still be
/// flushing connections that the service has closed.
pub(crate) const MAX_AGENT_CONNECTIONS: usize = MAX_CONNECTIONS + 16;
/// Maximum number of yamux streams. Exceeding it ends the whole tunnel, so the limit leaves room for connections that
/// are being refused.
const MAX_YAMUX_STREAMS: usize = MAX_AGENT_CONNECTIONS + 2 * MAX_CONNECTIONS;
/// The total number of bytes by which a tunnel's receive windows may grow to adapt to the round-trip time. Each window
/// starts at 256 KiB.
const WINDOW_GROWTH_BYTES: usize = 16 * 1024 * 1024;
/// The payload size at which a yamux frame fills one WebSocket message.
pub(crate) const MAX_FRAME_BYTES: usize = MAX_MESSAGE_BYTES - 12;

pub(crate) type Multiplexer = yamux::Connection<Compat<WebSocket>>;

/// The agent's response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Connected = 0,
    NotAllowed = 1,
    Unreachable = 2,
    TimedOut = 3,
    Busy = 4,
    UnknownVersion = 5,
}

pub(crate) fn multiplexer(socket: WebSocket, mode: Mode) -> Multiplexer {
    let window = MAX_YAMUX_STREAMS * DEFAULT_CREDIT as usize + WINDOW_GROWTH_BYTES;
    let mut config = Config::default();
    config
        .set_max_num_streams(MAX_YAMUX_STREAMS)
        .set_max_connection_receive_window(Some(window))
        .set_split_send_size(MAX_FRAME_BYTES);
    yamux::Connection::new(socket.compat(), config, mode)
}

/// Writes a version or status, followed by `text` truncated to 255 bytes.
pub(crate) async fn write_greeting(stream: &mut Stream, code: u8, text: &str) -> io::Result<()> {
    let text = &text.as_bytes()[..text.floor_char_boundary(u8::MAX.into())];
    stream
        .write_all(&[&[code, text.len() as u8], text].concat())
        .await
}

pub(crate) async fn read_greeting(stream: &mut Stream) -> io::Result<(u8, String)> {
    let mut head = [0; 2];
    stream.read_exact(&mut head).await?;
    let mut text = vec![0; head[1].into()];
    stream.read_exact(&mut text).await?;
    Ok((head[0], String::from_utf8_lossy(&text).into_owned()))
}
