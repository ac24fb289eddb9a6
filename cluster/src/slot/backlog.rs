//! Measures the data that backup slots retain on this node, and publishes their metrics. A slot over the limit is
//! marked as lost, and retains nothing from then on.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use roost_model::document::SiteRecord;
use roost_model::{HubId, PartitionId};
use roost_partition::SlotChange;
use tokio::time::Instant;

use super::leader::PartitionSlots;
use super::log::read_page;
use super::status::{SlotStatus, summarize};
use crate::hub::Hub;
use crate::metrics;
use crate::replica::partition::PartitionHandle;
use crate::shared::{Cluster, Shared};
use crate::store::Space;

/// The number of bytes that a slot may retain while a disk is nearly full.
const LOW_DISK_BYTES: u64 = 16 << 20;
/// How long a slot may go without advancing while a disk is nearly full. A stalled slot also retains deleted files and
/// abandoned uploads, which its measured size does not include.
const LOW_DISK_STALL: Duration = Duration::from_secs(300);
/// A [`Span`] smaller than this is merged with the next one, which bounds the number of spans.
const MIN_SPAN_BYTES: u64 = 16 << 10;

/// The sizes of the entries that one replica retains.
///
/// An entry is measured only if it is still retained at the third check, so a subscriber that keeps up causes no reads.
#[derive(Debug, Default)]
struct Backlog {
    spans: Vec<Span>,
    /// The applied index at the last two checks, the older first.
    applied: [u64; 2],
    /// The lowest slot's index, and when it was first seen.
    lowest: Option<(u64, Instant)>,
}

/// The data that one slot retains on this node.
#[derive(Debug, Default)]
struct Retained {
    bytes: u64,
    /// Whether the slot has stopped advancing. Slot renewals are log entries too, so a working subscriber advances even
    /// on an idle hub.
    is_stalled: bool,
}

/// The size of consecutive entries.
#[derive(Debug)]
struct Span {
    last_index: u64,
    bytes: u64,
    /// The size of the files that they commit.
    file_bytes: u64,
}

type Backlogs = BTreeMap<PartitionId, Backlog>;

pub(crate) async fn run(cluster: Cluster) {
    let mut backlogs: BTreeMap<HubId, Backlogs> = BTreeMap::new();
    let mut published: BTreeSet<(String, String)> = BTreeSet::new();
    let mut expecting: BTreeSet<String> = BTreeSet::new();
    loop {
        tokio::time::sleep(cluster.shared().config.raft.flush_interval).await;
        let mut previous_backlogs = std::mem::take(&mut backlogs);
        let stale = std::mem::take(&mut published);
        let were_expecting = std::mem::take(&mut expecting);
        for hub in cluster.hubs() {
            let partitions = Vec::from_iter(hub.partitions().iter().filter_map(PartitionSlots::of));
            let slots = summarize(&partitions, cluster.clock().now());
            if !partitions.is_empty() && hub.expects_slot() {
                metrics::slot_missing(&hub.label(), !slots.iter().any(SlotStatus::is_backup));
                expecting.insert(hub.label());
            }
            let site = hub.site();
            let has_standby = site.role.is_primary() && site.peer.is_some();
            if has_standby && !partitions.is_empty() && slots.iter().all(SlotStatus::is_backup) {
                metrics::slot(&hub.label(), SiteRecord::SLOT, 0, true);
                published.insert((hub.label(), SiteRecord::SLOT.to_owned()));
            }
            if slots.is_empty() {
                continue;
            }
            for slot in slots {
                metrics::slot(
                    &hub.label(),
                    &slot.name,
                    slot.lag.as_secs(),
                    slot.lost.is_some(),
                );
                published.insert((hub.label(), slot.name));
            }
            let mut own = previous_backlogs.remove(&hub.id()).unwrap_or_default();
            let retained = measure(&hub, &partitions, &mut own).await;
            enforce_limit(&hub, &partitions, retained).await;
            backlogs.insert(hub.id(), own);
        }
        for (hub, slot) in stale.difference(&published) {
            metrics::slot(hub, slot, 0, false);
        }
        for hub in were_expecting.difference(&expecting) {
            metrics::slot_missing(hub, false);
        }
    }
}

/// Returns the data that each slot retains on this node.
async fn measure(
    hub: &Hub,
    partitions: &[PartitionSlots],
    backlogs: &mut Backlogs,
) -> BTreeMap<String, Retained> {
    let mut retained: BTreeMap<String, Retained> = BTreeMap::new();
    let mut previous_backlogs = std::mem::take(backlogs);
    for state in partitions {
        let Some((replica, lowest)) = hub
            .partition(state.partition)
            .zip(state.slots.lowest_index())
        else {
            continue;
        };
        let mut backlog = previous_backlogs
            .remove(&state.partition)
            .unwrap_or_default();
        backlog.update(&replica, lowest, state.applied).await;
        let stall = backlog.measure_stall(lowest, Instant::now());
        let existing = replica
            .reader()
            .file_totals()
            .map_or(0, |totals| totals.local_bytes);
        for (name, slot) in state
            .slots
            .by_name
            .iter()
            .filter(|(_, slot)| slot.lost.is_none())
        {
            let total = retained.entry(name.clone()).or_default();
            total.bytes += backlog.bytes_after(slot.index, existing);
            total.is_stalled |= slot.index == lowest && stall > LOW_DISK_STALL;
        }
        backlogs.insert(state.partition, backlog);
    }
    retained
}

async fn enforce_limit(
    hub: &Hub,
    partitions: &[PartitionSlots],
    retained: BTreeMap<String, Retained>,
) {
    let limit = hub.backup_settings().max_log_size;
    let node = hub.shared().me;
    for (name, Retained { bytes, is_stalled }) in retained {
        let cause = if bytes > limit.bytes() {
            format!("it retained more than {limit} on node {node} (backup.max_log_size)")
        } else if (bytes > LOW_DISK_BYTES || is_stalled) && is_disk_low(hub.shared()) {
            format!("it was behind while a disk of node {node} was nearly full")
        } else {
            continue;
        };
        let mut changes = Vec::new();
        for state in partitions {
            if let Some(slot) = state.slots.by_name.get(&name) {
                changes.push((
                    state.partition,
                    SlotChange::Lose {
                        index: slot.index,
                        cause: cause.clone(),
                    },
                ));
            }
        }
        match hub.change_slot(&name, changes).await {
            Ok(_) => tracing::warn!(hub = hub.label(), slot = name, cause, "a slot is lost"),
            Err(error) => {
                tracing::warn!(hub = hub.label(), slot = name, %error, "cannot mark a slot as lost yet")
            }
        }
    }
}

fn is_disk_low(shared: &Shared) -> bool {
    let stores = shared.stores.all.lock().clone();
    stores
        .iter()
        .any(|store| matches!(store.health.lock().space, Space::NearlyFull | Space::Full))
}

impl Backlog {
    async fn update(&mut self, replica: &PartitionHandle, lowest: u64, applied: u64) {
        self.spans.retain(|span| span.last_index > lowest);
        let [due, previous] = self.applied;
        self.applied = [previous, applied];
        loop {
            let measured = self.spans.last().map_or(lowest, |span| span.last_index);
            let page = read_page(replica, measured + 1..due + 1)
                .await
                .unwrap_or_default();
            let Some(last) = page.entries.last() else {
                return;
            };
            self.push(Span {
                last_index: last.position.index,
                bytes: page
                    .entries
                    .iter()
                    .map(|entry| entry.command.len() as u64)
                    .sum(),
                file_bytes: page.files.iter().map(|content| content.size).sum(),
            });
        }
    }

    /// Records the lowest slot's index, and returns how long it has been unchanged.
    fn measure_stall(&mut self, lowest: u64, now: Instant) -> Duration {
        self.lowest = self.lowest.filter(|(index, _)| *index == lowest);
        now.duration_since(self.lowest.get_or_insert((lowest, now)).1)
    }

    fn push(&mut self, span: Span) {
        match self.spans.last_mut() {
            Some(last) if last.bytes + last.file_bytes < MIN_SPAN_BYTES => {
                last.last_index = span.last_index;
                last.bytes += span.bytes;
                last.file_bytes += span.file_bytes;
            }
            _ => self.spans.push(span),
        }
    }

    /// Returns the size of the entries after `index`. The files that they commit count only by the amount that exceeds
    /// `existing`, the size of the partition's current files. At least that amount has been deleted and is kept only
    /// for the slot.
    fn bytes_after(&self, index: u64, existing: u64) -> u64 {
        let spans = self.spans.iter().filter(|span| span.last_index > index);
        let files: u64 = spans.clone().map(|span| span.file_bytes).sum();
        spans.map(|span| span.bytes).sum::<u64>() + files.saturating_sub(existing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_lasts_until_the_lowest_slot_advances() {
        let mut backlog = Backlog::default();
        let start = Instant::now();
        let later = start + LOW_DISK_STALL;
        assert_eq!(backlog.measure_stall(5, start), Duration::ZERO);
        assert_eq!(backlog.measure_stall(5, later), LOW_DISK_STALL);
        assert_eq!(backlog.measure_stall(6, later), Duration::ZERO);
    }

    #[test]
    fn a_slot_is_charged_for_later_entries_and_their_deleted_files() {
        let mut backlog = Backlog::default();
        for (last_index, bytes, file_bytes) in [(10, MIN_SPAN_BYTES, 0), (20, 5, 100), (30, 5, 0)] {
            backlog.push(Span {
                last_index,
                bytes,
                file_bytes,
            });
        }
        assert_eq!(backlog.spans.len(), 2);
        assert_eq!(backlog.bytes_after(0, 100), MIN_SPAN_BYTES + 10);
        assert_eq!(backlog.bytes_after(10, 40), 70);
        assert_eq!(backlog.bytes_after(30, 0), 0);
    }
}
