//! The events that stop a node or a development cluster: signals, and optionally the end of standard input.

use std::io;

use tokio::io::AsyncReadExt as _;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// Ctrl-C, SIGTERM and the closing of the terminal.
#[derive(Debug)]
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
    /// `None` if SIGHUP does not stop this process.
    hang_up: Option<Signal>,
    /// Cancelled when standard input closes, after [`Signals::until_stdin_closes`].
    input_ended: CancellationToken,
}

impl Signals {
    /// # Errors
    /// The signals cannot be caught.
    pub fn listen() -> io::Result<Self> {
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hang_up: Some(signal(SignalKind::hangup())?),
            input_ended: CancellationToken::new(),
        })
    }

    /// Stops treating SIGHUP as a stop signal. A node uses it to reload its certificates.
    pub fn without_hang_up(mut self) -> Self {
        self.hang_up = None;
        self
    }

    /// Also stops when standard input closes, so that this process exits even if its parent is killed.
    pub fn until_stdin_closes(self) -> Self {
        let ended = self.input_ended.clone();
        tokio::spawn(async move {
            let mut input = tokio::io::stdin();
            let mut ignored = [0; 256];
            while input.read(&mut ignored).await.is_ok_and(|count| count > 0) {}
            ended.cancel();
        });
        self
    }

    /// Waits for a stop signal. Cancel-safe, and may be called again.
    pub async fn stop(&mut self) {
        let input_ended = tokio::select! {
            _ = self.interrupt.recv() => false,
            _ = self.terminate.recv() => false,
            () = recv_optional(&mut self.hang_up) => false,
            () = self.input_ended.cancelled() => true,
        };
        if input_ended {
            // Report the closed input only once, so that the next call waits for a signal.
            self.input_ended = CancellationToken::new();
        }
    }
}

async fn recv_optional(signal: &mut Option<Signal>) {
    match signal {
        Some(signal) => drop(signal.recv().await),
        None => std::future::pending().await,
    }
}
