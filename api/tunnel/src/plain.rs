//! Forwards one connection per stream, as Azure's proxy samples do. A WebSocket has no half-close.

use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::{sleep, timeout};

use crate::error::TunnelError;
use crate::websocket::{MAX_MESSAGE_BYTES, WebSocket};

/// How long the hub may take to confirm the close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(60);

/// Copies both ways until one side ends. After the local end of input, the stream stays open until nothing has arrived
/// for `linger`.
pub(crate) async fn forward(
    socket: WebSocket,
    mut input: impl AsyncRead + Unpin,
    mut output: impl AsyncWrite + Unpin,
    linger: Duration,
) -> Result<(), TunnelError> {
    let (mut reader, mut writer) = tokio::io::split(socket);
    let has_received = AtomicBool::new(false);
    let mut receive = pin!(async {
        let mut buffer = vec![0; MAX_MESSAGE_BYTES];
        loop {
            let read = reader.read(&mut buffer).await;
            match read.map_err(|error| TunnelError::Ended(error.to_string()))? {
                0 => return output.shutdown().await.map_err(TunnelError::Local),
                count => output.write_all(&buffer[..count]).await,
            }
            .and(output.flush().await)
            .map_err(TunnelError::Local)?;
            has_received.store(true, Relaxed);
        }
    });
    let send = async {
        let mut buffer = vec![0; MAX_MESSAGE_BYTES];
        while let count @ 1.. = input.read(&mut buffer).await.map_err(TunnelError::Local)? {
            if writer.write_all(&buffer[..count]).await.is_err() || writer.flush().await.is_err() {
                // The receiving half reports the error.
                return Ok(());
            }
        }
        sleep(linger).await;
        while !linger.is_zero() && has_received.swap(false, Relaxed) {
            sleep(linger).await;
        }
        let _ = writer.shutdown().await;
        Ok(())
    };
    tokio::select! {
        received = &mut receive => return received,
        sent = send => sent?,
    }
    // Dropping the socket before the hub has read all of it could lose the last bytes.
    timeout(CLOSE_TIMEOUT, receive).await.unwrap_or(Ok(()))
}
