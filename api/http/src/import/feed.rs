//! Forwards the request body to the import task.

use std::time::Duration;

use actix_web::web::{self, Bytes};
use futures::StreamExt;
use roost_model::text::{Decoder, InvalidText};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// The size limit of a body that is read before it is imported.
const MAX_BUFFERED_BYTES: usize = 16 << 20;
/// Such a body is forwarded in chunks of this size.
const CHUNK_BYTES: usize = 32 << 10;

/// Why a body ended early.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum BodyError {
    #[error("the request ended early")]
    Truncated,
    #[error("no data was received for a minute")]
    IdleTimeout,
    #[error("the node is stopping")]
    Stopping,
    #[error("a buffered import has at most {} MiB; `roost import` has no limit", MAX_BUFFERED_BYTES >> 20)]
    TooLarge,
    #[error(transparent)]
    Encoding(#[from] InvalidText),
}

/// Forwards the body to `chunks`, with back-pressure.
pub(super) async fn run(
    mut payload: web::Payload,
    chunks: mpsc::Sender<Result<Bytes, BodyError>>,
    shutdown: CancellationToken,
) {
    while let Some(next) = next_chunk(&mut payload, &shutdown).await {
        let is_last = next.is_err();
        if chunks.send(next).await.is_err() || is_last {
            return;
        }
    }
}

/// Like [`run`], but reads and decodes the whole body first. If that fails, only the error is forwarded.
pub(super) async fn run_buffered(
    mut payload: web::Payload,
    chunks: mpsc::Sender<Result<Bytes, BodyError>>,
    shutdown: CancellationToken,
) {
    let mut text = match read_text(&mut payload, &shutdown).await {
        Ok(text) => Bytes::from(text),
        Err(error) => {
            // Sending fails only if the import has already ended.
            let _ = chunks.send(Err(error)).await;
            return;
        }
    };
    while !text.is_empty() {
        let next = if shutdown.is_cancelled() {
            text.clear();
            Err(BodyError::Stopping)
        } else {
            Ok(text.split_to(text.len().min(CHUNK_BYTES)))
        };
        if chunks.send(next).await.is_err() {
            return;
        }
    }
}

async fn read_text(
    payload: &mut web::Payload,
    shutdown: &CancellationToken,
) -> Result<String, BodyError> {
    let mut decoder = Decoder::default();
    let mut text = String::new();
    let mut decoded = Ok(());
    let mut size = 0;
    while let Some(chunk) = next_chunk(payload, shutdown).await {
        let chunk = chunk?;
        size += chunk.len();
        if size > MAX_BUFFERED_BYTES {
            return Err(BodyError::TooLarge);
        }
        // Reading continues after an error, because the client reads no response until it has sent everything.
        decoded = decoded.and_then(|()| decoder.push(&chunk, &mut text));
    }
    decoded?;
    decoder.finish(&mut text)?;
    Ok(text)
}

async fn next_chunk(
    payload: &mut web::Payload,
    shutdown: &CancellationToken,
) -> Option<Result<Bytes, BodyError>> {
    tokio::select! {
        biased;
        () = shutdown.cancelled() => Some(Err(BodyError::Stopping)),
        next = tokio::time::timeout(IDLE_TIMEOUT, payload.next()) => match next {
            Ok(Some(Ok(bytes))) => Some(Ok(bytes)),
            Ok(Some(Err(_))) => Some(Err(BodyError::Truncated)),
            Ok(None) => None,
            Err(_) => Some(Err(BodyError::IdleTimeout)),
        },
    }
}
