//! Resumes message delivery after a leader change.

use roost_partition::Reader;

use crate::leader::Leadership;

/// Leader task: wakes the actors of subscribed devices that have queued messages.
pub(crate) async fn wake_receivers(leadership: Leadership) {
    if leadership.reader().queue_statistics().queued == 0 {
        return;
    }
    match leadership.read(Reader::waiting_receivers).await {
        Ok(identities) => {
            for identity in identities {
                leadership.wake_device(identity);
            }
        }
        Err(refused) => tracing::error!(?refused, "cannot list the devices subscribed to messages"),
    }
}
