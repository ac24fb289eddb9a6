//! The stored form of a session.

use std::num::NonZeroU16;

use bincode::{Decode, Encode};
use roost_actors::HubClient;
use roost_edge::Refusal;
use roost_model::{Identity, PartitionId, Timestamp, codec};

use super::rights::KeptRights;
use crate::entry::{self, StoredEntry};
use crate::subscription::SubscriptionOptions;

/// The format version that includes an [`Extension`].
const EXTENDED_VERSION: u8 = 2;

/// The epoch of the connection that wrote a value, and the number of that write.
pub(super) type Fence = (u64, u64);

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct StoredSession {
    pub(super) fence: Fence,
    pub(crate) expires_at: Timestamp,
    pub(crate) subscriptions: Vec<KeptSubscription>,
    pub(crate) progress: Progress,
    /// `None` if the session was stored in version 1, which has only the cursors of `progress`.
    pub(crate) extension: Option<Extension>,
}

/// Version 1 of [`StoredSession`], which was written before release 0.4.
#[derive(Decode)]
struct StoredSessionV1 {
    fence: Fence,
    expires_at: Timestamp,
    subscriptions: Vec<KeptSubscription>,
    cursors: Vec<u64>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Extension {
    /// The epoch of the session's first connection.
    pub(crate) id: u64,
    /// Whether the session outlives its connection. If not, the entry exists only so that command publishers can read
    /// the connection's filters.
    pub(crate) is_persistent: bool,
    pub(crate) is_connected: bool,
    /// The session's rights at `rights_at`; `None` before its first save.
    pub(crate) rights: Option<KeptRights>,
    pub(crate) rights_at: Timestamp,
    pub(crate) saved_at: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct KeptSubscription {
    /// The filter as the client sent it.
    pub(crate) filter: String,
    pub(crate) options: SubscriptionOptions,
    /// The offsets at which the subscription began. Empty once the session's cursors have passed them.
    pub(crate) from: Vec<u64>,
}

/// The part of a session that changes with its messages.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Progress {
    /// The epoch and number of the save that wrote this value.
    pub(crate) fence: (u64, u64),
    /// For each partition, the first event that is neither acknowledged nor in `deliveries`.
    pub(crate) cursors: Vec<u64>,
    /// The incomplete deliveries, in send order.
    pub(crate) deliveries: Vec<KeptDelivery>,
    pub(crate) replays: Vec<KeptReplay>,
    /// Acknowledged commands that may still be in the device's queue.
    pub(crate) completed_commands: Vec<u64>,
    /// Earlier rights that apply to the backlog, each with the time at which they were replaced.
    pub(crate) earlier_rights: Vec<(KeptRights, Timestamp)>,
}

impl Progress {
    /// Returns the events of the deliveries that may have to be sent again.
    pub(crate) fn undelivered_events(&self) -> impl Iterator<Item = (PartitionId, u64)> {
        let undelivered = self.deliveries.iter().filter(|kept| !kept.is_received);
        undelivered.filter_map(|kept| match kept.location {
            Location::Event(partition, sequence) => Some((partition, sequence)),
            Location::Retained(..) | Location::Queue(_) => None,
        })
    }
}

/// A message of QoS 1 or 2 whose delivery is not complete.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct KeptDelivery {
    pub(crate) location: Location,
    /// The packet identifier, or `None` if the message has not been sent.
    pub(crate) packet_id: Option<NonZeroU16>,
    pub(crate) qos: u8,
    pub(crate) retain: bool,
    pub(crate) identifier: Option<u32>,
    /// The sequence number of the queued command to complete when this delivery is acknowledged.
    pub(crate) command: Option<u64>,
    /// Whether the client has sent PUBREC.
    pub(crate) is_received: bool,
}

/// Where a message can be read again. The encoding depends on the order of the variants, so add new ones at the end.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Location {
    Event(PartitionId, u64),
    /// A retained message's event, and the topic under which the message can be found once the event has expired.
    Retained(PartitionId, u64, String),
    /// A sequence number in the device's queue.
    Queue(u64),
}

/// The retained messages that a subscription has not received yet.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct KeptReplay {
    pub(crate) filter: String,
    /// The end offsets. Empty if they equal those of the previous replay.
    pub(crate) ends: Vec<u64>,
    pub(crate) after: Option<String>,
}

impl StoredSession {
    /// Reads a session, which may have expired.
    pub(crate) async fn read(
        client: &HubClient,
        identity: &Identity,
    ) -> Result<Option<Self>, Refusal> {
        let found = StoredEntry::of_session(client, identity)
            .read_bytes()
            .await?;
        found.map(|(_, bytes)| Self::from_bytes(&bytes)).transpose()
    }

    pub(crate) fn id(&self) -> Option<u64> {
        self.extension.as_ref().map(|extension| extension.id)
    }

    pub(crate) fn is_persistent(&self) -> bool {
        self.extension
            .as_ref()
            .is_none_or(|extension| extension.is_persistent)
    }

    pub(crate) fn is_connected(&self) -> bool {
        self.extension
            .as_ref()
            .is_some_and(|extension| extension.is_connected)
    }

    /// Takes the value of the progress entry, if that was saved after the main entry.
    pub(super) fn update_progress(&mut self, progress: Option<Progress>) {
        if let Some(progress) = progress.filter(|progress| progress.fence > self.progress.fence) {
            self.progress = progress;
        }
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Result<Self, Refusal> {
        if codec::version(bytes) == Some(EXTENDED_VERSION) {
            return entry::decode_version(EXTENDED_VERSION, bytes);
        }
        let StoredSessionV1 {
            fence,
            expires_at,
            subscriptions,
            cursors,
        } = entry::decode(bytes)?;
        let progress = Progress {
            cursors,
            ..Progress::default()
        };
        Ok(Self {
            fence,
            expires_at,
            subscriptions,
            progress,
            extension: None,
        })
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        codec::encode(EXTENDED_VERSION, self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Timestamps share a keyspace with sessions. The sweep must not mistake them for expired sessions.
    #[test]
    fn a_timestamp_does_not_decode_as_a_session() {
        for millis in [0, 1_800_000_000_000, u64::MAX] {
            assert!(StoredSession::from_bytes(&entry::encode(&Timestamp(millis))).is_err());
        }
    }

    #[test]
    fn a_session_of_version_1_is_decoded_and_can_be_stored_again() {
        let mut stored = StoredSession::from_bytes(&[1, 3, 4, 99, 0, 2, 10, 20]).unwrap();
        assert_eq!(stored.progress.cursors, [10, 20]);
        stored.progress.deliveries.push(KeptDelivery {
            location: Location::Event(PartitionId(1), 15),
            packet_id: NonZeroU16::new(7),
            qos: 1,
            retain: false,
            identifier: None,
            command: None,
            is_received: false,
        });
        stored.extension = Some(Extension::default());
        assert_eq!(StoredSession::from_bytes(&stored.to_bytes()), Ok(stored));
    }
}
