//! Resumes message delivery after a leader change.

use roost_cluster::blocking;

use crate::leader::Leadership;

/// Duty: wakes the actors of subscribed devices that have queued messages.
pub(crate) async fn wake_receivers(leadership: Leadership) {
    let reader = leadership.reader().clone();
    if reader.queue_statistics().queued == 0 {
        return;
    }
    let found = blocking::run(move || {
        let wanting = reader.session_names_where(|session| session.channels.wants_messages())?;
        let mut found = Vec::new();
        for roost_partition::EndedSession { identity, .. } in wanting {
            if reader.queue_depth(&identity)? > 0 {
                found.push(identity);
            }
        }
        Ok::<_, roost_partition::PartitionError>(found)
    });
    match found.await {
        Ok(Ok(identities)) => {
            for identity in identities {
                leadership.wake_device(identity);
            }
        }
        Ok(Err(error)) => tracing::error!(%error, "cannot list the devices that wait for messages"),
        Err(error) => tracing::error!(%error, "cannot list the devices that wait for messages"),
    }
}
