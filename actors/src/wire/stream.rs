//! The header of a stream between nodes.
//!
//! ```text
//! append: [partition u16]
//! export: [partition u16][1][the identity to resume after, as text; empty to start at the first]
//! files:  [0 u16][3]
//! tunnel: [0 u16][2][slot u64][the client's address, as text]
//! ```

use bytes::Bytes;
use roost_model::{Identity, PartitionId};

const EXPORT: u8 = 1;
const FILES: u8 = 3;
const TUNNEL: u8 = 2;

/// Why a node opens a stream to another one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum StreamPurpose {
    /// To store the telemetry of its sessions.
    Append,
    /// To read the registry.
    Export { after: Option<Identity> },
    /// To write or read the bytes of a file, at any node.
    Files,
    /// To join the second end of a device stream to the first.
    Tunnel { slot: u64, peer: String },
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
        if let StreamPurpose::Tunnel { slot, peer } = self {
            header.push(TUNNEL);
            header.extend_from_slice(&slot.to_le_bytes());
            header.extend_from_slice(peer.as_bytes());
        }
        header.into()
    }

    /// Parses a header. Returns `None` for a malformed header or an unknown purpose.
    pub(crate) fn from_header(header: &[u8]) -> Option<(PartitionId, StreamPurpose)> {
        let (partition, rest) = header.split_first_chunk()?;
        let purpose = match rest {
            [] => StreamPurpose::Append,
            [EXPORT] => StreamPurpose::Export { after: None },
            [EXPORT, after @ ..] => StreamPurpose::Export {
                after: Some(std::str::from_utf8(after).ok()?.parse().ok()?),
            },
            [FILES] => StreamPurpose::Files,
            [TUNNEL, rest @ ..] => {
                let (slot, peer) = rest.split_first_chunk()?;
                StreamPurpose::Tunnel {
                    slot: u64::from_le_bytes(*slot),
                    peer: std::str::from_utf8(peer).ok()?.to_owned(),
                }
            }
            _ => return None,
        };
        Some((PartitionId(u16::from_le_bytes(*partition)), purpose))
    }
}
