//! Reads a hub's final events and message queues, after all faults have been removed.

mod routed;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use parking_lot::Mutex;
use roost_actors::{HubClient, HubError, ReadFrom};
use roost_model::{
    DeviceId, ErrorCode, HubId, Identity, MessageSource, PartitionId, SequenceNumber, Timestamp,
};

use super::event::{EventPosition, StoredEvent};
use super::history::Operation;
use super::node::SimNode;
use super::timekeeping::UncertainPeriods;
use super::workload::{DEVICES, GUESTS, number};
pub(super) use routed::Routed;

const PAGE: usize = 500;
/// An upper bound on simulated pauses.
const MAX_PAUSE: Duration = Duration::from_secs(60);

/// A hub's final client-visible state, plus the events that have expired.
#[derive(Debug, Clone, Default)]
pub(super) struct Audit {
    /// Telemetry by position, including events removed by retention.
    pub(super) events: BTreeMap<EventPosition, StoredEvent>,
    /// The ids of the cloud-to-device messages that are still queued.
    pub(super) waiting: BTreeSet<u64>,
    /// The ids of the dead-lettered messages.
    pub(super) dead_letters: BTreeSet<u64>,
    /// The names of the consumer groups.
    pub(super) groups: BTreeSet<String>,
    /// The names under which checkpoints are stored.
    pub(super) checkpoints: BTreeSet<String>,
    /// Periods in which some node's time was wrong.
    pub(super) uncertain_periods: UncertainPeriods,
    /// For how long the hub keeps events.
    pub(super) retention: Duration,
    /// Whether the hub was deleted. If so, `events` holds only the events seen before that, and any data may be
    /// missing.
    pub(super) is_deleted: bool,
    /// The final state of the hub's route, or `None` if it has no route.
    pub(super) routed: Option<Routed>,
}

impl Audit {
    /// Returns whether an event may have been past retention on arrival. A resumed virtual machine's clock is seconds
    /// behind, which matters when retention is that short.
    pub(super) fn may_expire_on_arrival(&self, sent: &Operation) -> bool {
        self.retention < MAX_PAUSE
            && self
                .uncertain_periods
                .overlaps(sent.asked_at, sent.answered_at)
    }

    /// Adds the consumer groups and checkpoints that one node holds. This also works where the hub refuses clients.
    pub(super) fn read_groups(&mut self, hub: &HubClient) -> anyhow::Result<()> {
        self.groups.extend(hub.consumer_groups());
        for replica in hub.cluster_hub().partitions() {
            let checkpoints = replica.reader().checkpoints()?;
            self.checkpoints.extend(checkpoints.into_keys());
        }
        Ok(())
    }
}

/// A slot that receives the audit when it completes.
pub(super) type PendingAudit = Arc<Mutex<Option<Audit>>>;

/// Starts reading a hub's state through `node`, retrying until that succeeds.
pub(super) fn begin(node: &SimNode, hub: HubId) -> PendingAudit {
    let result = PendingAudit::default();
    if let Some(services) = node.services_of(hub) {
        let hub = services.system.hub();
        let result_slot = Arc::clone(&result);
        node.spawn(async move {
            loop {
                match read_hub(&hub).await {
                    Ok(audit) => {
                        *result_slot.lock() = Some(audit);
                        return;
                    }
                    Err(error) => tracing::info!(%error, "retrying the audit"),
                }
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        });
    }
    result
}

async fn read_hub(hub: &HubClient) -> anyhow::Result<Audit> {
    let mut audit = Audit::default();
    for partition in (0..hub.partition_count()).map(PartitionId) {
        let end = hub.partition_info(partition).await?.next_sequence;
        let mut from = SequenceNumber(0);
        let mut before = Timestamp::NEVER;
        while from < end {
            let begin = ReadFrom::Sequence(from);
            let page = hub
                .read_events(partition, begin, PAGE, Duration::ZERO)
                .await?;
            ensure!(page.next > from, "partition {partition} stops at {from}");
            from = page.next;
            for event in page.events {
                let record = &event.record;
                if record.source() == MessageSource::Telemetry {
                    let position = (partition, event.sequence);
                    let stored = StoredEvent::read(position, event.enqueued_at, before, record)?;
                    audit.events.insert(position, stored);
                }
                before = event.enqueued_at;
            }
        }
    }
    for device in 0..DEVICES + GUESTS {
        let identity = Identity::device(DeviceId::parse(&format!("d{device}"))?);
        match read_queue(hub, &identity, &mut audit).await {
            // The workload deletes some devices (the guests) to test revocation.
            Err(error) if error.code() == ErrorCode::DeviceNotFound => {}
            read => read?,
        }
    }
    audit.read_groups(hub)?;
    Ok(audit)
}

async fn read_queue(
    hub: &HubClient,
    identity: &Identity,
    audit: &mut Audit,
) -> Result<(), HubError> {
    let mut after = None;
    loop {
        let page = hub.waiting_messages(identity, after, 100).await?;
        let Some(last) = page.last() else { break };
        after = Some(last.sequence);
        let waiting = page.iter().map(|message| number(&message.content));
        audit.waiting.extend(waiting);
    }
    let letters = hub.dead_letters(identity, None, 100).await?;
    let letters = letters.iter().map(|letter| number(&letter.content));
    audit.dead_letters.extend(letters);
    Ok(())
}
