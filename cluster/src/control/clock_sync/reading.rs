//! A node's reading of its clocks, as it is sent to peers.

use std::time::Duration;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use roost_model::Timestamp;

use crate::replica::raft::encoding::Malformed;
use crate::time::millis;

/// A node's clocks, all read at the same moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Reading {
    /// How long the machine has been up.
    pub(super) uptime: Duration,
    /// Its own wall clock.
    pub(super) wall: Timestamp,
    /// The cluster's time, if the node knows it.
    pub(super) agreed: Option<Timestamp>,
    /// How much longer the node suspends the expiry of events by age.
    pub(super) expiry_suspended_for: Duration,
}

// === impl Reading ===

impl Reading {
    pub(super) fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(32);
        out.put_u64_le(millis(self.uptime));
        out.put_u64_le(self.wall.as_millis());
        out.put_u64_le(self.agreed.unwrap_or_default().as_millis());
        out.put_u64_le(millis(self.expiry_suspended_for));
        out.freeze()
    }

    /// Ignores trailing bytes, since a later release may append more fields.
    pub(super) fn decode(mut bytes: Bytes) -> Result<Reading, Malformed> {
        Ok(Reading {
            uptime: Duration::from_millis(bytes.try_get_u64_le()?),
            wall: Timestamp(bytes.try_get_u64_le()?),
            agreed: Some(Timestamp(bytes.try_get_u64_le()?)).filter(|at| !at.is_never()),
            expiry_suspended_for: Duration::from_millis(bytes.try_get_u64_le()?),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reading_round_trips() {
        for agreed in [None, Some(Timestamp(7))] {
            let reading = Reading {
                uptime: Duration::from_millis(5),
                wall: Timestamp(6),
                agreed,
                expiry_suspended_for: Duration::from_millis(8),
            };
            assert_eq!(Reading::decode(reading.encode()).unwrap(), reading);
        }
        assert!(Reading::decode(Bytes::from_static(&[0; 31])).is_err());
    }
}
