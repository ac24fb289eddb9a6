//! Computes the status of each backup slot (a subscriber's position in a hub's logs) from its row in every partition.

use std::collections::BTreeMap;
use std::time::Duration;

use bincode::{Decode, Encode};
use futures::future::join_all;
use roost_model::document::SiteRecord;
use roost_model::{HubId, NodeId, Timestamp, duration};

use super::leader::PartitionSlots;
use crate::hub::Hub;
use crate::net::message_kinds;
use crate::net::peer_call::{self, PeerCall};
use crate::net::rpc::Refused;
use crate::shared::Shared;

/// How long a new slot may be missing from some partitions.
const CREATION_PERIOD: Duration = Duration::from_secs(10);

/// A slot across the partitions of its hub.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SlotStatus {
    pub name: String,
    pub timeline: u128,
    pub holder: String,
    /// The last durable entry of each partition.
    pub positions: Vec<u64>,
    /// The newest time that the subscriber can restore.
    pub replicated_at: Option<Timestamp>,
    /// The time since `replicated_at`, or since the slot's creation if that is `None`, in whole seconds.
    pub lag: Duration,
    pub is_in_use: bool,
    /// Why the log is no longer retained for it.
    pub lost: Option<String>,
}

/// Asks for the slots of the partitions that a node leads, in one hub or in all.
#[derive(Debug, Encode, Decode)]
pub(crate) struct SlotsRequest(Option<HubId>);

type Report = Vec<(HubId, PartitionSlots)>;

impl PeerCall for SlotsRequest {
    const KIND: u8 = message_kinds::LED_SLOTS;
    const TIMEOUT: Duration = Duration::from_secs(1);
    type Response = Report;
}

impl SlotStatus {
    /// The beginning of each problem and note about a slot in the cluster's status.
    pub const LINE_PREFIX: &str = "backup slot ";

    /// Describes the age of the newest restorable time.
    pub fn describe_lag(&self) -> String {
        let lag = duration::to_text(self.lag);
        match self.replicated_at {
            Some(_) => format!("the newest restorable time is {lag} old"),
            None => format!("nothing is restorable yet, after {lag}"),
        }
    }

    /// Returns whether the slot belongs to a continuous backup, and not to the standby site.
    pub(crate) fn is_backup(&self) -> bool {
        self.name != SiteRecord::SLOT
    }

    pub(crate) fn line(&self, hub: &str) -> String {
        let subject = format!("{}{} of {hub}", Self::LINE_PREFIX, self.name);
        let lag = self.describe_lag();
        match &self.lost {
            Some(cause) => format!(
                "{subject} is lost, because {cause}; {lag}: run `roost backup --follow` again, or `roost backup slot delete`"
            ),
            None => format!("{subject}: {lag}"),
        }
    }
}

impl Hub {
    /// Like [`Hub::slots`], but uses only the leaders that respond. Needs no quorum, and may lack positions. Omits
    /// the slot of the standby site.
    pub async fn reported_slots(&self) -> Vec<SlotStatus> {
        let mut hubs = collect(self.shared(), Some(self.id())).await;
        let mut slots = hubs.remove(&self.id()).unwrap_or_default();
        slots.retain(SlotStatus::is_backup);
        slots
    }
}

/// Returns the slots of one hub or of all, with one call to each node.
pub(crate) async fn collect(
    shared: &Shared,
    hub_id: Option<HubId>,
) -> BTreeMap<HubId, Vec<SlotStatus>> {
    let meta = shared.meta_state();
    let mut calls = Vec::new();
    for node in meta.nodes.keys() {
        calls.push(fetch_report(shared, *node, SlotsRequest(hub_id)));
    }
    let reports = join_all(calls).await;
    let mut hubs: BTreeMap<HubId, Vec<PartitionSlots>> = BTreeMap::new();
    for (hub, partition) in reports.into_iter().flatten() {
        hubs.entry(hub).or_default().push(partition);
    }
    let now = shared.time.now();
    hubs.into_iter()
        .map(|(hub, partitions)| (hub, summarize(&partitions, now)))
        .collect()
}

async fn fetch_report(shared: &Shared, node: NodeId, call: SlotsRequest) -> Report {
    if node == shared.me {
        handle_request(shared, call).await.unwrap_or_default()
    } else {
        peer_call::call_peer(&shared.network, node, &call)
            .await
            .unwrap_or_default()
    }
}

pub(crate) async fn handle_request(shared: &Shared, call: SlotsRequest) -> Result<Report, Refused> {
    let replicas = shared.partitions().into_iter();
    let led = replicas
        .filter(|replica| replica.is_elected() && call.0.is_none_or(|hub| hub == replica.hub_id()));
    Ok(led
        .filter_map(|replica| Some((replica.hub_id(), PartitionSlots::of(&replica)?)))
        .collect())
}

/// Returns each slot's worst state in any of the partitions.
pub(super) fn summarize(partitions: &[PartitionSlots], now: Timestamp) -> Vec<SlotStatus> {
    let mut all = BTreeMap::new();
    for state in partitions {
        for (name, slot) in &state.slots.by_name {
            all.entry(name).or_insert((state.slots.timeline, slot));
        }
    }
    let statuses = all.into_iter().map(|(name, (timeline, first))| {
        let mut status = SlotStatus {
            name: name.clone(),
            timeline: timeline.unwrap_or_default(),
            holder: first.holder.clone(),
            replicated_at: first.replicated_at,
            is_in_use: first.is_in_use(now),
            ..SlotStatus::default()
        };
        for state in partitions {
            let slot = state.slots.by_name.get(name);
            status.positions.push(slot.map_or(0, |slot| slot.index));
            if let Some(slot) = slot {
                status.replicated_at = status.replicated_at.min(slot.replicated_at);
                status.lost = status.lost.or_else(|| slot.lost.clone());
            } else if now.since(first.created_at) >= CREATION_PERIOD {
                status.lost = Some(format!(
                    "partition {} lacks it, as after a rescue",
                    state.partition
                ));
            }
        }
        let lag = now.since(status.replicated_at.unwrap_or(first.created_at));
        status.lag = Duration::from_secs(lag.as_secs());
        status
    });
    statuses.collect()
}

/// Returns whether a slot is still being added to the partitions after the first.
pub(super) fn is_being_created(partitions: &[PartitionSlots], now: Timestamp) -> bool {
    let Some((first, others)) = partitions.split_first() else {
        return false;
    };
    let mut slots = first.slots.by_name.values();
    slots.any(|slot| now.since(slot.created_at) < CREATION_PERIOD)
        && others
            .iter()
            .any(|other| other.slots.timeline != first.slots.timeline)
}

#[cfg(test)]
mod tests {
    use roost_model::PartitionId;
    use roost_partition::{Slot, Slots};

    use super::*;
    use crate::slot::common_timeline;

    #[test]
    fn a_slot_has_the_oldest_time_of_its_partitions_and_is_lost_if_one_is_forked() {
        let mut partitions = [0, 1].map(|number: u16| {
            let slot = Slot {
                replicated_at: Some(Timestamp::from_secs(95 - u64::from(number))),
                ..Slot::default()
            };
            let mut slots = Slots {
                timeline: Some(7),
                ..Slots::default()
            };
            slots.by_name.insert("a".to_owned(), slot);
            PartitionSlots {
                partition: PartitionId(number),
                applied: 0,
                slots,
            }
        });
        let now = Timestamp::from_secs(100);
        let line = summarize(&partitions, now)[0].line("h");
        assert_eq!(
            line,
            "backup slot a of h: the newest restorable time is 6s old"
        );
        assert_eq!(common_timeline(&partitions), Some(7));
        assert!(!is_being_created(&partitions, Timestamp::from_secs(1)));

        partitions[1].slots = Slots::default();
        assert!(summarize(&partitions, now)[0].lost.is_some());
        assert_eq!(common_timeline(&partitions), None);
        assert!(is_being_created(&partitions, Timestamp::from_secs(1)));
        assert!(!is_being_created(&partitions, now));
    }
}
