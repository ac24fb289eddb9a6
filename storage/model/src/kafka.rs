//! Kafka's record batches, and the ids and commits of its consumer groups.

pub mod batch;

use std::collections::BTreeMap;
use std::fmt;

use bincode::{Decode, Encode};
use thiserror::Error;

use crate::codec::{self, CodecError};
use crate::id::PartitionId;
use crate::kv::{Key, Keyspace};
use crate::time::Timestamp;

pub const MAX_GROUP_ID_BYTES: usize = 255;
/// The default of Kafka's `offset.metadata.max.bytes`, which clients assume.
pub const MAX_COMMIT_METADATA_BYTES: usize = 4096;

/// The case-sensitive name of a group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct GroupId(String);

#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("a group id must have 1 to {MAX_GROUP_ID_BYTES} bytes")]
pub struct InvalidGroupId;

/// The value of a group's entry in [`Keyspace::KafkaCommits`]. Every group has one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct Commits {
    pub partitions: BTreeMap<PartitionId, Commit>,
    /// When the group last had a member or committed. Up to an hour behind while nothing changes.
    pub active_at: Timestamp,
}

/// A group's position in one partition.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Commit {
    /// The offset of the next event to read. Some clients commit a negative one to discard their position.
    pub offset: i64,
    pub metadata: String,
    pub committed_at: Timestamp,
}

impl GroupId {
    pub fn parse(text: &str) -> Result<Self, InvalidGroupId> {
        match text.len() {
            1..=MAX_GROUP_ID_BYTES => Ok(Self(text.to_owned())),
            _ => Err(InvalidGroupId),
        }
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn members_key(&self) -> Key {
        Key::new(Keyspace::KafkaMembers, self.as_str())
    }

    pub fn commits_key(&self) -> Key {
        Key::new(Keyspace::KafkaCommits, self.as_str())
    }
}

impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Commits {
    const VERSION: u8 = 1;

    pub fn from_bytes(bytes: &[u8]) -> Result<Self, CodecError> {
        codec::decode(Self::VERSION, bytes).map(|(_, commits)| commits)
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        codec::encode(Self::VERSION, self)
    }
}
