//! Carries one connection's bytes in a yamux stream, as length-prefixed records.
//!
//! ```text
//! [length u32][bytes] … [0 u32]      the empty record is the half-close
//! ```
//!
//! yamux's own half-close is not used: after it, the crate sends no reset, so the other side of an aborted download
//! would wait for credit forever. Here every stream ends with a reset, and is complete if the empty record came first.

use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use futures::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::error::TunnelError;
use crate::mux::MAX_FRAME_BYTES;

const HEADER_BYTES: usize = 4;
/// How long to keep forwarding a local peer's output after it has stopped reading.
const FINAL_OUTPUT_TIMEOUT: Duration = Duration::from_secs(2);

/// How long standard input may be idle after the target has closed its side.
const IDLE_INPUT_TIMEOUT: Duration = Duration::from_secs(1);

/// The condition that ends a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EndCondition {
    BothClosed,
    /// The remote side has closed. This is used for standard I/O, where the reader sees EOF only when the process
    /// exits. Input is still sent until it goes idle.
    RemoteClosed,
}

/// Copies data in both directions between `stream` and the local connection, until the condition `until` is met.
pub(crate) async fn forward(
    stream: yamux::Stream,
    input: impl AsyncRead + Unpin,
    output: impl AsyncWrite + Unpin,
    until: EndCondition,
) -> Result<(), TunnelError> {
    let (mut reader, mut writer) = stream.split();
    let read_counter = AtomicU64::new(0);
    let mut sending = pin!(send(input, &mut writer, &read_counter));
    let mut is_sent = false;
    let received = {
        let mut receiving = pin!(receive(&mut reader, output));
        tokio::select! {
            received = &mut receiving => received,
            sent = &mut sending => {
                sent?;
                is_sent = true;
                Ok(receiving.await?)
            }
        }
    };
    match received {
        Ok(()) => {
            let mut scratch = [0];
            let mut reset = reader.read(&mut scratch);
            if !is_sent {
                tokio::select! {
                    sent = sending => sent?,
                    _ = &mut reset => return Ok(()),
                    () = wait_for_idle_input(&read_counter), if until == EndCondition::RemoteClosed => return Ok(()),
                }
            }
            // Exiting now would lose queued data. Wait for the agent's reset, which confirms that it has everything.
            if until == EndCondition::RemoteClosed {
                let _ = reset.await;
            }
            Ok(())
        }
        Err(error @ TunnelError::Local(_)) => {
            let _ = tokio::time::timeout(FINAL_OUTPUT_TIMEOUT, sending).await;
            Err(error)
        }
        Err(error) => Err(error),
    }
}

/// Resolves once [`send`] has been blocked in a single read for [`IDLE_INPUT_TIMEOUT`].
async fn wait_for_idle_input(read_counter: &AtomicU64) {
    loop {
        let before = read_counter.load(Relaxed);
        tokio::time::sleep(IDLE_INPUT_TIMEOUT).await;
        if before % 2 == 1 && read_counter.load(Relaxed) == before {
            return;
        }
    }
}

/// Sends until the end of the input; `read_counter` is odd while it reads. Never returns after a reset, which the
/// receiving side reports.
async fn send(
    mut input: impl AsyncRead + Unpin,
    stream: &mut (impl futures::AsyncWrite + Unpin),
    read_counter: &AtomicU64,
) -> Result<(), TunnelError> {
    let mut record = vec![0; MAX_FRAME_BYTES];
    loop {
        read_counter.fetch_add(1, Relaxed);
        let read = input.read(&mut record[HEADER_BYTES..]).await;
        read_counter.fetch_add(1, Relaxed);
        let count = read.map_err(TunnelError::Local)?;
        record[..HEADER_BYTES].copy_from_slice(&(count as u32).to_be_bytes());
        if stream
            .write_all(&record[..HEADER_BYTES + count])
            .await
            .is_err()
        {
            return std::future::pending().await;
        }
        if count == 0 {
            return Ok(());
        }
    }
}

/// Receives until the half-close, then shuts down `output`.
async fn receive(
    stream: &mut (impl futures::AsyncRead + Unpin),
    mut output: impl AsyncWrite + Unpin,
) -> Result<(), TunnelError> {
    let mut header = [0; HEADER_BYTES];
    let mut buffer = vec![0; MAX_FRAME_BYTES];
    let reset = |_| TunnelError::Reset;
    loop {
        stream.read_exact(&mut header).await.map_err(reset)?;
        let record = buffer.get_mut(..u32::from_be_bytes(header) as usize);
        let record = record.ok_or(TunnelError::Reset)?;
        if record.is_empty() {
            return output.shutdown().await.map_err(TunnelError::Local);
        }
        stream.read_exact(record).await.map_err(reset)?;
        output.write_all(record).await.map_err(TunnelError::Local)?;
        output.flush().await.map_err(TunnelError::Local)?;
    }
}
