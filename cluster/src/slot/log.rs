//! Serves applied log entries to the subscriber of a backup slot, such as `roost backup --follow`, from any replica
//! that has them.

use std::io;
use std::ops::Range;
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::Bytes;
use openraft::EntryPayload;
use roost_model::codec::Extension;
use roost_model::document::SiteRecord;
use roost_model::{NodeId, PartitionId, codec};
use roost_partition::{EntryDigest, LogPage, SlotChange, SlotRefusal};
use tokio::time::{Instant, timeout};

use super::SlotError;
use super::leader::PartitionSlots;
use crate::blocking;
use crate::hub::Hub;
use crate::net::message_kinds;
use crate::net::rpc::{Lane, Stream};
use crate::replica::partition::PartitionHandle;
use crate::replica::raft::encoding::position;

const VERSION: u8 = 1;
const BARRIER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long another replica may take for a page, in addition to the request's own wait.
const PEER_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, Encode, Decode)]
struct LogRequest {
    partition: PartitionId,
    extension: Extension<LogField>,
    slot: String,
    timeline: u128,
    from: u64,
    wait: Duration,
}

/// The optional fields of a request for entries.
#[derive(Debug, Clone, Copy, Encode, Decode)]
pub enum LogField {
    /// The last command that the subscriber has, which precedes the requested entries.
    Previous(EntryDigest),
}

#[derive(Debug, Encode, Decode)]
enum LogResponse {
    Page(LogPage),
    Refused(SlotRefusal),
    /// The replica lacks the requested entries, for example because it was restored from a snapshot.
    Purged,
    /// The log lacks the entry of [`LogField::Previous`], or has another one at its index.
    Diverged,
}

impl Hub {
    /// Returns a partition's applied entries, beginning at `from`. Waits up to `wait` for the first.
    ///
    /// # Errors
    /// [`SlotError`], for example if the slot is lost. It becomes lost if no replica has the entries.
    pub async fn read_log(
        &self,
        partition: PartitionId,
        slot: &str,
        timeline: u128,
        from: u64,
        wait: Duration,
    ) -> Result<LogPage, SlotError> {
        self.read_log_with(partition, slot, timeline, from, wait, Extension::default())
            .await
    }

    /// Like [`Hub::read_log`], but ends the timeline if the subscriber has another history than the log.
    ///
    /// # Errors
    /// [`SlotError`].
    pub async fn read_log_with(
        &self,
        partition: PartitionId,
        slot: &str,
        timeline: u128,
        from: u64,
        wait: Duration,
        extension: Extension<LogField>,
    ) -> Result<LogPage, SlotError> {
        let shared = self.shared();
        let request = LogRequest {
            partition,
            extension,
            slot: slot.to_owned(),
            timeline,
            from,
            wait,
        };
        let mut nodes = vec![shared.me];
        nodes.extend(self.other_replicas(partition));
        let mut purged = Vec::new();
        for node in nodes {
            let response = if node == shared.me {
                Box::pin(read_local(self, &request)).await
            } else {
                let remote = Box::pin(read_remote(self, node, &request));
                timeout(wait + PEER_TIMEOUT, remote).await.ok().flatten()
            };
            match response {
                Some(LogResponse::Page(mut page)) => {
                    page.revision = Box::pin(record_revision(self, slot))
                        .await
                        .ok_or(SlotError::NoMetaLeader)?;
                    return Ok(page);
                }
                Some(LogResponse::Refused(refusal)) => return Err(refusal.into()),
                Some(LogResponse::Purged) => purged.push(node),
                Some(LogResponse::Diverged) => {
                    Box::pin(self.end_timeline(slot, timeline)).await?;
                    let cause = "the hub's data was rolled back to an earlier copy".to_owned();
                    return Box::pin(self.lose_slot(partition, slot, u64::MAX, cause)).await;
                }
                None => {}
            }
        }
        let members = shared.meta_state().members(self.id(), partition);
        if !members.iter().all(|node| purged.contains(node)) {
            return Err(SlotError::NoReplica(partition));
        }
        let cause = format!("no replica of partition {partition} has entry {from}");
        Box::pin(self.lose_slot(partition, slot, from.saturating_sub(1), cause)).await
    }

    /// Marks a slot as lost unless it has passed `index`, and returns the error for its subscriber.
    async fn lose_slot(
        &self,
        partition: PartitionId,
        slot: &str,
        index: u64,
        cause: String,
    ) -> Result<LogPage, SlotError> {
        let mark_lost = SlotChange::Lose {
            index,
            cause: cause.clone(),
        };
        tracing::warn!(
            hub = self.label(),
            slot,
            cause,
            "a subscriber cannot continue"
        );
        self.change_slot(slot, vec![(partition, mark_lost)]).await?;
        Err(SlotRefusal::Lost(cause).into())
    }
}

/// Returns a revision number for the hub's meta state. It reflects every change acknowledged before the call.
async fn record_revision(hub: &Hub, slot: &str) -> Option<u64> {
    hub.shared()
        .catch_up_on_meta(Instant::now() + BARRIER_TIMEOUT)
        .await?;
    let meta = hub.shared().meta_state();
    if slot == SiteRecord::SLOT {
        meta.standby_revision(hub.id())
    } else {
        meta.record_revision(hub.id())
    }
}

/// Returns `None` if this node has no replica that is up to date.
async fn read_local(hub: &Hub, request: &LogRequest) -> Option<LogResponse> {
    let replica = hub.partition(request.partition)?;
    if !request.wait.is_zero() {
        let _ = timeout(request.wait, replica.inner.group.applied(request.from)).await;
    }
    let before_barrier = hub.cluster().clock().now();
    let replica = hub
        .caught_up_replicas(&[request.partition], BARRIER_TIMEOUT)
        .await?
        .pop()?;
    let state = PartitionSlots::of(&replica)?;
    let confirmed = match state.slots.live(&request.slot, request.timeline) {
        Ok(slot) => slot.index,
        Err(refusal) => return Some(LogResponse::Refused(refusal)),
    };
    let end = state.applied + 1;
    if let Some(&LogField::Previous(previous)) = request.extension.0.first() {
        if request.from > end {
            return Some(LogResponse::Diverged);
        }
        let stored = read_page(&replica, previous.index..request.from).await?;
        if let Some(mismatch) = compare_history(previous, &stored, confirmed) {
            return Some(mismatch);
        }
    }
    if request.from > end {
        return Some(LogResponse::Refused(SlotRefusal::PastEnd(state.applied)));
    }
    let mut page = read_page(&replica, request.from..end).await?;
    if page
        .entries
        .first()
        .map_or(end, |entry| entry.position.index)
        != request.from
    {
        return Some(LogResponse::Purged);
    }
    if request.from + page.entries.len() as u64 == end {
        page.replicated_at = Some(before_barrier);
    }
    Some(LogResponse::Page(page))
}

/// Returns the response to a subscriber whose `previous` command this replica cannot vouch for. `stored` is its log from
/// that index on, and `confirmed` the slot's position, up to which the subscriber is known to have this history.
fn compare_history(previous: EntryDigest, stored: &LogPage, confirmed: u64) -> Option<LogResponse> {
    match stored.entries.first() {
        Some(entry) if entry.position.index == previous.index => {
            (entry.digest() != Some(previous)).then_some(LogResponse::Diverged)
        }
        _ => (previous.index > confirmed).then_some(LogResponse::Purged),
    }
}

/// Reads the first entries of `range` that the replica has, a few megabytes at most. Logs a failure.
pub(super) async fn read_page(replica: &PartitionHandle, range: Range<u64>) -> Option<LogPage> {
    let mut page = LogPage::default();
    if range.is_empty() {
        return Some(page);
    }
    let log = replica.inner.group.log.clone();
    let read = blocking::run(move || -> io::Result<LogPage> {
        for entry in log.read(range)? {
            let command = match entry.payload {
                EntryPayload::Normal(proposal) => proposal.command()?,
                _ => Bytes::new(),
            };
            page.push(position(&entry.log_id), command)
                .map_err(io::Error::other)?;
        }
        Ok(page)
    });
    let read = read.await.ok()?;
    read.inspect_err(|error| tracing::warn!(%error, "cannot read the log for a slot"))
        .ok()
}

async fn read_remote(hub: &Hub, node: NodeId, request: &LogRequest) -> Option<LogResponse> {
    let (kind, header) = hub.envelope(
        message_kinds::LOG_PAGE,
        codec::encode(VERSION, request).into(),
    );
    let mut stream = hub
        .shared()
        .network
        .open(node, Lane::Bulk, kind, header)
        .await
        .ok()?;
    let bytes = stream.recv().await.ok()??;
    codec::decode(VERSION, &bytes)
        .ok()
        .map(|(_, response)| response)
}

/// Serves [`message_kinds::LOG_PAGE`]. Drops the stream on failure, so that the peer tries another node.
pub(crate) async fn serve_peer(hub: Hub, header: Bytes, mut stream: Stream) -> Option<()> {
    let (_, request) = codec::decode::<LogRequest>(VERSION, &header).ok()?;
    let response = Box::pin(read_local(&hub, &request)).await?;
    stream
        .send(Bytes::from(codec::encode(VERSION, &response)))
        .await
        .ok()?;
    stream.finish().await.ok().map(drop)
}

#[cfg(test)]
mod tests {
    use roost_model::Level;
    use roost_partition::{LogEntry, Position};

    use super::*;

    fn page(index: u64, content: u8) -> LogPage {
        let command = codec::encode(Level::FLOOR.0, &content).into();
        let mut page = LogPage::default();
        page.entries
            .push(LogEntry::new(Position { index, term: 1 }, None, command));
        page
    }

    #[test]
    fn a_replica_serves_only_a_subscriber_that_is_known_to_share_its_history() {
        let previous = page(7, 1).entries[0].digest().unwrap();
        let compare = |stored, confirmed| compare_history(previous, &stored, confirmed);
        assert!(compare(page(7, 1), 6).is_none());
        assert!(matches!(
            compare(page(7, 2), 6),
            Some(LogResponse::Diverged)
        ));
        for purged in [LogPage::default(), page(8, 1)] {
            assert!(compare(purged.clone(), 7).is_none());
            assert!(matches!(compare(purged, 6), Some(LogResponse::Purged)));
        }
    }
}
