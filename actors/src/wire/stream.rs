//! The header of a stream between nodes.
//!
//! ```text
//! append: [partition u16]
//! export: [partition u16][1][the identity after which to begin, as text; empty: at the first]
//! files:  [0 u16][3]
//! ```

use bytes::Bytes;
use roost_model::{Identity, PartitionId};

const EXPORT: u8 = 1;
const FILES: u8 = 3;

/// Why a node opens a stream to a partition's leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum StreamPurpose {
    /// To store the telemetry of its sessions.
    Append,
    /// To read the registry.
    Export { after: Option<Identity> },
    /// To write or read the bytes of a file, at any node.
    Files,
}

impl StreamPurpose {
    pub(crate) fn header(&self, partition: PartitionId) -> Bytes {
        let mut header = partition.get().to_le_bytes().to_vec();
        if let StreamPurpose::Export { after } = self {
            header.push(EXPORT);
            if let Some(after) = after {
                header.extend_from_slice(after.to_string().as_bytes());
            }
        }
        header.extend((*self == StreamPurpose::Files).then_some(FILES));
        header.into()
    }

    /// `None` for a malformed header or an unknown purpose.
    pub(crate) fn from_header(header: &[u8]) -> Option<(PartitionId, StreamPurpose)> {
        let (partition, rest) = header.split_first_chunk()?;
        let purpose = match rest {
            [] => StreamPurpose::Append,
            [EXPORT] => StreamPurpose::Export { after: None },
            [EXPORT, after @ ..] => StreamPurpose::Export {
                after: Some(std::str::from_utf8(after).ok()?.parse().ok()?),
            },
            [FILES] => StreamPurpose::Files,
            _ => return None,
        };
        Some((PartitionId(u16::from_le_bytes(*partition)), purpose))
    }
}
