//! The sources of the feed: each node's memory, and the audit logs.

use std::sync::Arc;
use std::time::Duration;

use roost_actors::HubClient;
use roost_model::NodeId;
use roost_model::feed::{FeedPosition, Operation};

use crate::audit::{AuditLog, is_copy_of_durable};
use crate::error::MonitorError;
use crate::merge::{Chunk, Entry, Source};

/// A packed feed position has the sequence number in this many low bits, and the node's incarnation above them.
const SEQUENCE_BITS: u32 = 40;
const SEQUENCE_MASK: u64 = (1 << SEQUENCE_BITS) - 1;
/// Maximum number of records that a node keeps.
const MAX_RECORDS_PER_NODE: u64 = 10_000;
/// The estimated memory use of a record.
const RECORD_BYTES: usize = 512;
/// How often an audit log is polled for new changes.
const AUDIT_POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Clone)]
pub(crate) enum FeedSource {
    Node(HubClient, NodeId),
    Audit(AuditLog),
}

impl FeedSource {
    /// Returns the oldest position that may still be retained, and the end position.
    pub(super) async fn bounds(&self) -> Result<(u64, u64), MonitorError> {
        match self {
            FeedSource::Node(hub, node) => {
                let page = hub
                    .read_feed(*node, FeedPosition::END, Duration::ZERO)
                    .await?;
                let end = encode_position(page.next);
                Ok((end - page.next.sequence.min(MAX_RECORDS_PER_NODE), end))
            }
            FeedSource::Audit(log) => log.head().await.map(|head| (head.first, head.next)),
        }
    }
}

impl Source for FeedSource {
    type Item = Operation;

    fn key(&self) -> String {
        match self {
            FeedSource::Node(_, node) => format!("n{}", node.get()),
            FeedSource::Audit(log) => format!("a{}", log.kind() as u8),
        }
    }

    fn label(&self) -> String {
        match self {
            FeedSource::Node(_, node) => format!("node {}", node.get()),
            FeedSource::Audit(_) => "audit log".to_owned(),
        }
    }

    async fn read(&self, from: u64, wait: Duration) -> Result<Chunk<Operation>, MonitorError> {
        match self {
            FeedSource::Node(hub, node) => read_node(hub, *node, from, wait).await,
            FeedSource::Audit(log) => {
                tokio::time::sleep(wait.min(AUDIT_POLL_INTERVAL)).await;
                log.read(from).await
            }
        }
    }

    fn distance(&self, from: u64, to: u64) -> u64 {
        // Records of earlier incarnations are gone, and their number is unknown.
        to.saturating_sub(from.max(to & !SEQUENCE_MASK))
    }
}

async fn read_node(
    hub: &HubClient,
    node: NodeId,
    from: u64,
    wait: Duration,
) -> Result<Chunk<Operation>, MonitorError> {
    let after = FeedPosition {
        incarnation: from >> SEQUENCE_BITS,
        sequence: from & SEQUENCE_MASK,
    };
    let page = hub.read_feed(node, after, wait).await?;
    let next = encode_position(page.next);
    let first = next.saturating_sub(page.operations.len() as u64);
    let visible = (first..)
        .zip(page.operations)
        .filter(|(_, operation)| !is_copy_of_durable(operation));
    let entries = visible.map(|(position, item)| {
        Arc::new(Entry {
            position,
            time: item.time,
            bytes: RECORD_BYTES,
            item,
        })
    });
    Ok(Chunk {
        entries: entries.collect(),
        next,
        end: next,
        missed: page.missed,
    })
}

fn encode_position(position: FeedPosition) -> u64 {
    (position.incarnation << SEQUENCE_BITS) | (position.sequence & SEQUENCE_MASK)
}
