//! Connection shutdown.

use futures::{FutureExt as _, StreamExt as _};
use roost_edge::Departure;
use tokio::task::unconstrained;

use super::Connection;
use crate::codec::performative::AmqpError;
use crate::engine::{SessionId, Side};
use crate::metrics;

impl Connection {
    /// Logs the close of the AMQP connection and records whether it was clean.
    pub(super) fn on_closed(&mut self, by: Side, error: Option<AmqpError>) {
        let peer = &self.peer;
        self.is_clean = by == Side::Client && error.is_none();
        if let Some(error) = &error {
            let side = if by == Side::Client { "client" } else { "hub" };
            let description = error.description.as_deref().unwrap_or("no description");
            let condition = error.condition.to_string();
            self.set_close_cause(format_args!(
                "the {side} closed the connection: {description:.200} ({condition:.100})"
            ));
        }
        match (by, error) {
            (Side::Server, Some(error)) => {
                if self.open_gauge.is_none() {
                    metrics::refused("Protocol");
                }
                let description = error.description.unwrap_or_default();
                tracing::warn!(hub = self.hub_label(), %peer, condition = %error.condition, "connection ended: {description}");
            }
            (Side::Client, Some(error)) => {
                let description = error.description.unwrap_or_default();
                tracing::info!(hub = self.hub_label(), %peer, condition = %error.condition, "connection closed by the client: {description:.200}");
            }
            (_, None) => tracing::debug!(%peer, "connection closed"),
        }
    }

    /// Logs a session that the hub has ended for a violation of the protocol.
    pub(super) fn log_session_fault(&self, session: SessionId, error: Option<AmqpError>) {
        if let Some(error) = error.filter(|_| self.engine.is_ending(session)) {
            let (peer, description) = (&self.peer, error.description.unwrap_or_default());
            tracing::warn!(hub = self.hub_label(), %peer, condition = %error.condition, "session ended: {description}");
        }
    }

    pub(super) fn on_invalid_tls(&self, error: &std::io::Error) {
        tracing::warn!(hub = self.hub_label(), peer = %self.peer, "connection ended: invalid TLS data: {error}");
        self.set_close_cause(error);
    }

    /// Records the close cause in every device session.
    pub(super) fn set_close_cause(&self, cause: impl std::fmt::Display) {
        for session in self
            .devices
            .values()
            .filter_map(|device| device.session.as_ref())
        {
            session.set_close_cause(&cause);
        }
    }

    /// Detaches all device sessions.
    pub(super) async fn finish(&mut self) {
        let departure = if self.is_clean {
            Departure::Clean
        } else {
            Departure::Lost
        };
        // Operations for the last frames may not have been polled yet. Polling them queues their telemetry if there is
        // room. Their results are discarded.
        while let Some(Some(_)) = unconstrained(self.work.next()).now_or_never() {}
        self.work.clear();
        self.links.clear();
        let sessions = self.devices.drain();
        let sessions = sessions.filter_map(|(_, device)| device.session);
        let detached = sessions.map(|session| async move { session.detach(departure).await });
        futures::future::join_all(detached).await;
    }
}
