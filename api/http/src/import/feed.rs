//! Forwards the request body to the import task.

use std::time::Duration;

use actix_web::web::{self, Bytes};
use futures::StreamExt;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Why a body ended early.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum BodyError {
    #[error("the request ended early")]
    Truncated,
    #[error("no data was received for a minute")]
    IdleTimeout,
    #[error("the node is stopping")]
    Stopping,
}

/// Forwards the body to `chunks`, with back-pressure.
pub(super) async fn run(
    mut payload: web::Payload,
    chunks: mpsc::Sender<Result<Bytes, BodyError>>,
    shutdown: CancellationToken,
) {
    loop {
        let next = tokio::select! {
            biased;
            () = shutdown.cancelled() => Some(Err(BodyError::Stopping)),
            next = tokio::time::timeout(IDLE_TIMEOUT, payload.next()) => match next {
                Ok(Some(Ok(bytes))) => Some(Ok(bytes)),
                Ok(Some(Err(_))) => Some(Err(BodyError::Truncated)),
                Ok(None) => None,
                Err(_) => Some(Err(BodyError::IdleTimeout)),
            },
        };
        let Some(next) = next else { return };
        let is_last = next.is_err();
        if chunks.send(next).await.is_err() || is_last {
            return;
        }
    }
}
