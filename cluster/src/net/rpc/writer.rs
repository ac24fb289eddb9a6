//! Writes queued frames and periodic pings.

use std::collections::VecDeque;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut as _, BytesMut};
use tokio::io::{AsyncWrite, AsyncWriteExt as _};
use tokio::time::{MissedTickBehavior, interval};

use super::connection::Connection;
use super::frame::{Frame, FrameKind, HEAD};
use super::outbox::{KEPT_FRAMES, Outbound};

/// Payloads up to this size are coalesced in a buffer; larger ones are written directly.
const MAX_COALESCED_BYTES: usize = 8 * 1024;
/// The buffer is written out when it reaches this size.
const CHUNK: usize = 64 * 1024;
/// Maximum buffer capacity that an idle connection retains.
const IDLE_BUFFER_BYTES: usize = 16 * 1024;

/// Writes frames until a write fails or the connection is closed, which shuts the stream down cleanly.
pub(crate) async fn write(
    connection: Arc<Connection>,
    mut io: impl AsyncWrite + Unpin,
    ping_every: Duration,
) -> io::Result<()> {
    let mut ticks = interval(ping_every.max(Duration::from_millis(1)));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut batch = VecDeque::new();
    let mut frames = 0;
    let mut buffer = BytesMut::new();
    let mut closed = pin!(connection.closed().cancelled());
    loop {
        tokio::select! {
            () = &mut closed => return io.shutdown().await,
            () = connection.outbox().filled() => {}
            _ = ticks.tick() => connection.signal(Frame::signal(FrameKind::Ping, 0)),
        }
        // If the last flush carried several frames, yield so that other senders can add theirs to this one.
        if frames > 1 {
            tokio::task::yield_now().await;
        }
        frames = 0;
        let mut bytes = 0;
        while connection.outbox().take(&mut batch) {
            frames += batch.len() as u64;
            bytes += write_batch(&mut io, &mut buffer, &mut batch).await?;
        }
        if frames > 0 {
            io.flush().await?;
            connection.traffic.flushed(frames, bytes);
        }
        if buffer.capacity() > IDLE_BUFFER_BYTES {
            buffer = BytesMut::new();
        }
        if batch.capacity() > KEPT_FRAMES {
            batch = VecDeque::new();
        }
    }
}

/// Writes out the whole batch and returns its size in bytes. A frame's reservation is released once its bytes are
/// copied or written.
async fn write_batch(
    io: &mut (impl AsyncWrite + Unpin),
    buffer: &mut BytesMut,
    batch: &mut VecDeque<Outbound>,
) -> io::Result<u64> {
    let mut bytes = 0;
    while let Some(Outbound { frame, reservation }) = batch.pop_front() {
        bytes += (HEAD + frame.payload.len()) as u64;
        buffer.put_slice(&frame.head());
        if frame.payload.len() <= MAX_COALESCED_BYTES {
            buffer.put_slice(&frame.payload);
        } else {
            io.write_all(buffer).await?;
            buffer.clear();
            io.write_all(&frame.payload).await?;
        }
        drop(reservation);
        if buffer.len() >= CHUNK {
            io.write_all(buffer).await?;
            buffer.clear();
        }
    }
    io.write_all(buffer).await?;
    buffer.clear();
    Ok(bytes)
}
