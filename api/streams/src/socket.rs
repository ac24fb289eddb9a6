//! Relays between one WebSocket and its pipe, the message channel that leads to the stream's other end.

use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use roost_actors::{PipeReceiver, PipeSender, StreamPipe};
use roost_model::device_stream::Side;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::{Notify, watch};

use crate::frame::{Decoded, Decoder, PING, PONG, close_frame, control_frame};
use crate::message::{Cause, End, Message, NORMAL};

const PING_INTERVAL: Duration = Duration::from_secs(30);
const MAX_UNANSWERED_PINGS: u32 = 3;
/// How long a client may take to read the close frame and to close its side.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The close reason and byte counts of one WebSocket.
#[derive(Debug)]
pub(crate) struct RelayOutcome {
    pub(crate) end: End,
    /// Payload bytes from the client.
    pub(crate) read: u64,
    /// Payload bytes to the client.
    pub(crate) written: u64,
}

/// The state that both directions share.
#[derive(Default)]
struct Shared {
    /// Whether the client has sent data, or unblocked a pending write by reading, since the last ping.
    is_alive: AtomicBool,
    /// Reading is paused because the pipe is full, so missing pongs do not count against the client.
    is_blocked: AtomicBool,
    ping_due: Notify,
    /// The payload of the client's latest ping; earlier ones need no pong (RFC 6455, 5.5.3).
    last_ping: watch::Sender<Bytes>,
    read: AtomicU64,
    written: AtomicU64,
}

/// Writes whole frames. An interrupted write is completed by the next one.
struct Writer<W> {
    socket: W,
    unwritten: Bytes,
}

/// Relays until the client, the pipe or `stop` ends the stream, then notifies the remaining sides.
pub(crate) async fn relay_socket(
    socket: impl AsyncRead + AsyncWrite,
    side: Side,
    pipe: StreamPipe,
    stop: impl Future<Output = ()>,
) -> RelayOutcome {
    let (mut reader, socket) = tokio::io::split(socket);
    let unwritten = Bytes::new();
    let mut writer = Writer { socket, unwritten };
    let shared = Shared::default();
    let mut sender = pipe.sender;
    let mut receiver = pipe.receiver;
    // Subscribed here, because `inbound` may read a ping before `outbound` is first polled.
    let pings = shared.last_ping.subscribe();
    let (end, is_from_pipe) = tokio::select! {
        end = outbound(&mut receiver, pings, &mut writer, &shared) => (end, true),
        end = inbound(&mut reader, &mut sender, side, &shared) => (end, false),
        end = keep_alive(side, &shared) => (end, false),
        () = stop => (End::node_stopping(), false),
    };
    drop(receiver);
    let notify_pipe = async {
        if !is_from_pipe {
            let _ = sender.send(end.encode()).await;
        }
    };
    let close = async {
        writer.write(close_frame(end.code, &end.reason)).await?;
        writer.socket.shutdown().await?;
        // Closing a socket with unread input resets it, and the client may lose unread data.
        tokio::io::copy(&mut reader, &mut tokio::io::sink()).await
    };
    let _ = tokio::join!(notify_pipe, tokio::time::timeout(CLOSE_TIMEOUT, close));
    RelayOutcome {
        end,
        read: shared.read.into_inner(),
        written: shared.written.into_inner(),
    }
}

/// Forwards from the client to the pipe until the client ends the stream.
async fn inbound(
    socket: &mut (impl AsyncRead + Unpin),
    pipe: &mut PipeSender,
    side: Side,
    shared: &Shared,
) -> End {
    // Do not return when the pipe closes: `outbound` must still deliver its buffered messages.
    let mut decoder = Decoder::default();
    let mut is_open = true;
    loop {
        match decoder.decode() {
            Ok(Some(Decoded::Frames(message))) => {
                if let Message::Frames { payload_bytes, .. } = Message::decode(Ok(&message)) {
                    shared.read.fetch_add(payload_bytes.into(), Relaxed);
                }
                shared.is_blocked.store(true, Relaxed);
                is_open = is_open && pipe.send(message).await.is_ok();
                shared.is_blocked.store(false, Relaxed);
                // Let other connections on this thread run.
                tokio::task::yield_now().await;
            }
            Ok(Some(Decoded::Ping(payload))) => drop(shared.last_ping.send_replace(payload)),
            Ok(Some(Decoded::Pong)) => {}
            Ok(Some(Decoded::Close(code, reason))) => return End::closed_by(side, code, reason),
            Ok(None) => match socket.read_buf(decoder.buffer()).await {
                // Azure's samples end a stream by dropping the socket.
                Ok(0) | Err(_) => return End::closed_by(side, NORMAL, String::new()),
                Ok(_) => drop(shared.is_alive.fetch_or(is_open, Relaxed)),
            },
            Err(violation) => {
                let reason = format!("invalid frame from the {}: {violation}", side.name());
                return End::new(Cause::InvalidFrame, reason);
            }
        }
    }
}

/// Forwards from the pipe to the client until the pipe ends the stream.
async fn outbound(
    pipe: &mut PipeReceiver,
    mut pings: watch::Receiver<Bytes>,
    writer: &mut Writer<impl AsyncWrite + Unpin>,
    shared: &Shared,
) -> End {
    loop {
        let frames = tokio::select! {
            received = pipe.recv() => match Message::decode(received.as_ref().map_err(|end| *end)) {
                Message::Frames { frames, payload_bytes } => {
                    shared.written.fetch_add(payload_bytes.into(), Relaxed);
                    frames
                }
                Message::End(end) => return end,
            },
            _ = pings.changed() => control_frame(PONG, &pings.borrow_and_update()),
            () = shared.ping_due.notified() => control_frame(PING, &[]),
        };
        // A failed write is ignored: the other direction reads the client's last frames, and then the error.
        let mut write = pin!(writer.write(frames));
        if futures::poll!(&mut write).is_pending() && write.await.is_ok() {
            shared.is_alive.store(true, Relaxed);
        }
    }
}

/// Pings the client, and returns when it is unresponsive.
async fn keep_alive(side: Side, shared: &Shared) -> End {
    let mut unanswered = 0;
    loop {
        tokio::time::sleep(PING_INTERVAL).await;
        if shared.is_alive.swap(false, Relaxed) || shared.is_blocked.load(Relaxed) {
            unanswered = 0;
        }
        if unanswered == MAX_UNANSWERED_PINGS {
            let reason = format!("the {} does not answer pings", side.name());
            return End::new(Cause::Unresponsive, reason);
        }
        unanswered += 1;
        shared.ping_due.notify_one();
    }
}

impl<W: AsyncWrite + Unpin> Writer<W> {
    async fn write(&mut self, frames: Bytes) -> io::Result<()> {
        self.socket.write_all_buf(&mut self.unwritten).await?;
        self.unwritten = frames;
        self.socket.write_all_buf(&mut self.unwritten).await?;
        self.unwritten = Bytes::new();
        self.socket.flush().await
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::io::DuplexStream;
    use tokio::task::JoinHandle;
    use tokio::time::{Instant, timeout};

    use super::*;
    use crate::frame::tests::masked;

    fn connect() -> (DuplexStream, StreamPipe, JoinHandle<RelayOutcome>) {
        let (client, server) = tokio::io::duplex(1024);
        let (ours, theirs) = StreamPipe::pair();
        let relay_task = tokio::spawn(relay_socket(server, Side::Device, ours, pending()));
        (client, theirs, relay_task)
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_misses_three_pings_is_closed() {
        let (mut client, _pipe, relay_task) = connect();
        let started_at = Instant::now();
        let mut received = Vec::new();
        client.read_to_end(&mut received).await.unwrap();
        assert_eq!(started_at.elapsed(), PING_INTERVAL * 4);
        assert!(received.starts_with(b"\x89\0\x89\0\x89\0\x88"));
        assert_eq!(relay_task.await.unwrap().end.cause, Cause::Unresponsive);
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_pipe_blocks_the_client_without_ending_its_stream() {
        let (mut client, mut pipe, relay_task) = connect();
        let frame = masked(0x82, &[7; 60_000]);
        let mut sent = 0;
        while timeout(PING_INTERVAL * 10, client.write_all(&frame))
            .await
            .is_ok()
        {
            sent += 1;
        }
        assert_eq!(
            sent, 2,
            "one frame in the pipe, and one waiting to enter it"
        );
        assert!(!relay_task.is_finished());
        drop(client);
        for _ in 0..sent {
            assert_eq!(pipe.receiver.recv().await.unwrap().len(), 4 + 60_000 + 5);
        }
        assert_eq!(relay_task.await.unwrap().end.cause, Cause::Device);
    }

    /// Repeats, because the two directions are polled in random order.
    #[tokio::test(start_paused = true)]
    async fn a_ping_is_answered_even_as_the_first_frame() {
        for _ in 0..100 {
            let (mut client, _pipe, _) = connect();
            client.write_all(&masked(0x89, b"hi")).await.unwrap();
            let response = client.read_u32().await.unwrap();
            assert_eq!(response.to_be_bytes(), *b"\x8a\x02hi");
        }
    }
}
