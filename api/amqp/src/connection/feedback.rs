//! Feedback about cloud-to-device messages.

use std::time::Duration;

use roost_actors::client::{HubError, ReceivedFeedback};

use super::{Connection, Done};
use crate::engine::{LinkId, Outgoing};
use crate::error;
use crate::link::Kind;
use crate::message;

/// Between looks while there is nothing. Feedback waits up to 15 s for more of its kind anyway.
const PAUSE: Duration = Duration::from_secs(1);

impl Connection {
    /// Looks for a batch if the client takes one.
    pub(super) fn poll_feedback(&mut self, id: LinkId) {
        let available = self.engine.available(id);
        let Some(link) = self.links.get_mut(&id) else {
            return;
        };
        let Kind::Feedback(feedback) = &mut link.kind else {
            return;
        };
        if feedback.looking || available == 0 || !link.outbox.is_empty() {
            return;
        }
        feedback.looking = true;
        let hub = self.edge.client().clone();
        self.start_work(async move {
            let mut result = hub.receive_feedback().await;
            if matches!(result, Ok(None)) || result.as_ref().is_err_and(HubError::is_transient) {
                tokio::time::sleep(PAUSE).await;
                result = hub.receive_feedback().await;
            }
            Done::Feedback { link: id, result }
        });
    }

    pub(super) fn feedback_found(
        &mut self,
        id: LinkId,
        result: Result<Option<ReceivedFeedback>, HubError>,
    ) {
        let Some(link) = self.links.get_mut(&id) else {
            // Its lock lapses, and another receiver gets it.
            return;
        };
        let Kind::Feedback(feedback) = &mut link.kind else {
            return;
        };
        feedback.looking = false;
        match result {
            Ok(Some(received)) => {
                feedback.next_token += 1;
                let token = feedback.next_token;
                feedback.open.insert(token, received.lock);
                let outgoing = Outgoing {
                    tag: Some(*received.lock.as_bytes()),
                    token,
                    ..Outgoing::new(message::feedback(&self.edge.hub(), &received))
                };
                self.send(id, outgoing, None);
            }
            Err(refused) if !refused.is_transient() => {
                return self.detach(id, error::error(&refused.into()));
            }
            Ok(None) | Err(_) => {}
        }
        self.poll_feedback(id);
    }
}
