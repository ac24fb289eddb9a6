//! Entries of the plain MQTT wills that have outlived their session and are not published yet.
//!
//! | key in [`Keyspace::Partition`] | value |
//! |---|---|
//! | `will:`, device, 0, module | [`PendingWill`] |
//! | `will due:`, time, identity key | [`Identity`] |

use bincode::{Decode, Encode};
use roost_model::kv::{Key, Keyspace};
use roost_model::plain::{is_plain, will_delay};
use roost_model::{
    AuthMethod, ConnectionEpoch, Event, Generation, Identity, Timestamp, identity_key,
};

use crate::session::SessionState;

pub(crate) const PREFIX: &[u8] = b"will:";
pub(crate) const DUE_PREFIX: &[u8] = b"will due:";

/// The will of a session that has ended.
#[derive(Debug, Encode, Decode)]
pub(crate) struct PendingWill {
    pub(crate) identity: Identity,
    pub(crate) generation: Generation,
    pub(crate) auth: AuthMethod,
    pub(crate) epoch: ConnectionEpoch,
    /// The last time at which the client is known to have been connected.
    pub(crate) last_seen_at: Timestamp,
    pub(crate) due_at: Timestamp,
    pub(crate) event: Event,
}

impl PendingWill {
    /// Returns the will of a session that ends `now`, if it is a plain MQTT session and has one.
    pub(crate) fn of(
        identity: &Identity,
        state: &SessionState,
        last_seen_at: Timestamp,
        now: Timestamp,
    ) -> Option<Self> {
        let will = state.will.as_ref().filter(|_| is_plain(state.protocol))?;
        Some(Self {
            identity: identity.clone(),
            generation: state.generation,
            auth: state.auth,
            epoch: state.epoch,
            last_seen_at,
            due_at: now.saturating_add(will_delay(&will.0)),
            event: will.0.clone(),
        })
    }

    pub(crate) fn due_key(&self) -> Key {
        let mut key = due_prefix(self.due_at);
        key.bytes.extend(identity_key(&self.identity));
        key
    }
}

/// Returns the key of an identity's will. A device's key is a prefix of its modules' keys.
pub(crate) fn key(identity: &Identity) -> Key {
    let device = identity.device.as_str().as_bytes();
    let module = identity.module.as_ref().map_or("", |id| id.as_str());
    Key::new(
        Keyspace::Partition,
        [PREFIX, device, &[0], module.as_bytes()].concat(),
    )
}

/// Returns the prefix of the index entries of the wills that are due at exactly this time.
pub(crate) fn due_prefix(at: Timestamp) -> Key {
    Key::new(
        Keyspace::Partition,
        [DUE_PREFIX, &at.0.to_be_bytes()[..]].concat(),
    )
}
