//! A node's cluster id and supported level.
//!
//! The identity follows the hello in a ping frame, flagged in the hello's header.
//!
//! ```text
//!  u8 tag │ u16 length │ value        repeated; unknown tags are skipped
//! ```

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut, TryGetError};
use roost_model::Level;
use roost_model::lineage::{Lineage, Relation};

const CLUSTER: u8 = 1;
const LEVELS: u8 = 2;
const STANDING: u8 = 3;

/// The state of a node's cluster, which decides who goes on serving when two clusters meet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Standing {
    /// The node reaches no majority of its cluster.
    #[default]
    Unknown = 0,
    /// The node was restored or rescued, and its cluster is not established yet.
    Provisional = 1,
    /// The node reaches a majority of an established cluster.
    Quorum = 2,
}

/// The cluster and the release that a node names in its handshake.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClusterIdentity {
    /// The cluster's random id; `None` until it is formed.
    pub cluster: Option<u128>,
    /// The level at which the cluster works.
    pub level: Level,
    /// The highest level that the node's release supports.
    pub newest_level: Level,
}

// === impl ClusterIdentity ===

impl ClusterIdentity {
    /// The identity of a node of this release that belongs to no cluster yet.
    pub(crate) fn unformed() -> Self {
        Self {
            newest_level: Level::NEWEST,
            ..Self::default()
        }
    }

    pub(crate) fn encode(&self, standing: Standing) -> Bytes {
        let mut out = BytesMut::with_capacity(32);
        let mut field = |tag, value: &[u8]| {
            out.put_u8(tag);
            // The cast cannot truncate: a value has at most 16 bytes.
            out.put_u16_le(value.len() as u16);
            out.put_slice(value);
        };
        if let Some(cluster) = self.cluster {
            field(CLUSTER, &cluster.to_le_bytes());
        }
        field(LEVELS, &[self.level.0, self.newest_level.0]);
        field(STANDING, &[standing as u8]);
        out.freeze()
    }

    pub(crate) fn decode(mut bytes: Bytes) -> Result<(ClusterIdentity, Standing), TryGetError> {
        let mut identity = ClusterIdentity::default();
        let mut standing = Standing::Unknown;
        while bytes.has_remaining() {
            let tag = bytes.try_get_u8()?;
            let length = usize::from(bytes.try_get_u16_le()?);
            if bytes.remaining() < length {
                return Err(TryGetError {
                    requested: length,
                    available: bytes.remaining(),
                });
            }
            let mut value = bytes.split_to(length);
            match tag {
                CLUSTER => identity.cluster = Some(value.try_get_u128_le()?),
                LEVELS => {
                    identity.level = Level(value.try_get_u8()?);
                    identity.newest_level = Level(value.try_get_u8()?);
                }
                STANDING => {
                    standing = match value.try_get_u8()? {
                        1 => Standing::Provisional,
                        2 => Standing::Quorum,
                        _ => Standing::Unknown,
                    };
                }
                _ => {}
            }
        }
        Ok((identity, standing))
    }

    /// Returns the ids of both clusters, this one first, if both are formed and differ.
    pub(super) fn conflict_with(&self, theirs: &ClusterIdentity) -> Option<(u128, u128)> {
        let (ours, theirs) = self.cluster.zip(theirs.cluster)?;
        let relation =
            Lineage::with_unknown_parent(ours).relation_to(&Lineage::with_unknown_parent(theirs));
        (relation != Relation::Same).then_some((ours, theirs))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn an_identity_round_trips_and_unknown_fields_are_skipped() {
        let identity = ClusterIdentity {
            cluster: Some(7),
            level: Level::FLOOR,
            newest_level: Level::FLOOR,
        };
        let mut bytes = vec![99, 2, 0, 1, 2];
        bytes.extend_from_slice(&identity.encode(Standing::Quorum));
        assert_eq!(
            ClusterIdentity::decode(bytes.into()),
            Ok((identity, Standing::Quorum))
        );
    }

    proptest! {
        #[test]
        fn damaged_identities_never_panic(bytes: Vec<u8>) {
            let _ = ClusterIdentity::decode(bytes.into());
        }
    }
}
