//! Delivers feedback and file notifications to a back end.

use std::time::Duration;

use bytes::Bytes;
use roost_actors::client::{HubClient, HubError};
use roost_model::{HubName, LockToken};
use roost_service::prelude::*;

use super::{Connection, Done};
use crate::engine::{LinkId, Outgoing};
use crate::error;
use crate::link::Kind;
use crate::link::service_queue::ServiceQueue;
use crate::message;

/// Delay between polls of an empty queue.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl Connection {
    /// Polls the link's queue if the client has given credit.
    pub(super) fn poll_service_queue(&mut self, id: LinkId) {
        let available = self.engine.available(id);
        let Some(link) = self.links.get_mut(&id) else {
            return;
        };
        let Kind::ServiceQueue(state) = &mut link.kind else {
            return;
        };
        if state.is_polling || available == 0 || !link.outbox.is_empty() {
            return;
        }
        state.is_polling = true;
        let queue = state.queue;
        let hub = self.edge.client().clone();
        let name = self.edge.hub();
        self.start_work(async move {
            let result = receive(&hub, &name, queue).await;
            if matches!(result, Ok(None)) || result.as_ref().is_err_and(HubError::is_transient) {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            Done::ServiceQueue { link: id, result }
        });
    }

    pub(super) fn on_service_queue_polled(
        &mut self,
        id: LinkId,
        result: Result<Option<(LockToken, Bytes)>, HubError>,
    ) {
        let Some(link) = self.links.get_mut(&id) else {
            // The message's lock expires, and another receiver gets it.
            return;
        };
        let Kind::ServiceQueue(state) = &mut link.kind else {
            return;
        };
        state.is_polling = false;
        match result {
            Ok(Some((lock, sections))) => {
                state.next_token += 1;
                let token = state.next_token;
                state.locks.insert(token, lock);
                let outgoing = Outgoing {
                    tag: Some(*lock.as_bytes()),
                    token,
                    ..Outgoing::new(sections)
                };
                self.send(id, outgoing, None);
            }
            Err(failure) if !failure.is_transient() => {
                return self.detach(id, error::error(&failure.into()));
            }
            Ok(None) | Err(_) => {}
        }
        self.poll_service_queue(id);
    }
}

/// Locks the next message, and encodes it.
async fn receive(
    hub: &HubClient,
    name: &HubName,
    queue: ServiceQueue,
) -> Result<Option<(LockToken, Bytes)>, HubError> {
    Ok(match queue {
        ServiceQueue::Feedback => {
            let received = hub.receive_feedback().await?;
            received.map(|item| (item.lock, message::encode_feedback(name, &item)))
        }
        ServiceQueue::FileNotifications => {
            let received = hub.receive_file_notification().await?;
            received.map(|item| (item.lock, message::encode_file_notification(name, &item)))
        }
    })
}
