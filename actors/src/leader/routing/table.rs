//! The lanes' records in the leader's memory. They outlive the lanes' tasks, and are ahead of the rows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use roost_model::routing::{LaneId, LaneRecord};
use roost_partition::StoredLane;
use tokio::sync::Notify;

use super::pages::Page;
use super::peers::PeerCache;

#[derive(Debug, Default)]
pub(in crate::leader) struct LaneTable {
    /// Each with whether it has changed since it was last proposed.
    lanes: Mutex<BTreeMap<LaneId, (StoredLane, bool)>>,
    changed: Notify,
    /// The last page that was read near the stream's end, for the other lanes that stand there.
    pub(super) newest_page: tokio::sync::Mutex<Option<Arc<Page>>>,
    pub(super) peers: PeerCache,
}

impl LaneTable {
    /// Adds a lane. One that is there keeps its record and takes the routing's version.
    pub(super) fn admit(&self, lane: StoredLane) {
        let (id, routing) = (lane.id, lane.routing);
        self.lanes
            .lock()
            .entry(id)
            .or_insert((lane, true))
            .0
            .routing = routing;
        self.update(id, |_| ());
    }

    pub(super) fn retain(&self, wanted: &BTreeSet<LaneId>) {
        self.lanes.lock().retain(|id, _| wanted.contains(id));
    }

    pub(super) fn inspect<T: Default>(&self, id: LaneId, look: impl FnOnce(&LaneRecord) -> T) -> T {
        let lanes = self.lanes.lock();
        lanes
            .get(&id)
            .map(|(lane, _)| look(&lane.record))
            .unwrap_or_default()
    }

    /// Changes a record, which is then saved within a second.
    pub(super) fn update(&self, id: LaneId, change: impl FnOnce(&mut LaneRecord)) {
        if let Some((lane, has_changed)) = self.lanes.lock().get_mut(&id) {
            change(&mut lane.record);
            *has_changed = true;
            self.changed.notify_one();
        }
    }

    pub(super) fn all(&self) -> Vec<StoredLane> {
        self.lanes
            .lock()
            .values()
            .map(|(lane, _)| lane.clone())
            .collect()
    }

    /// Waits for a change, and gives the lanes that have one.
    pub(super) async fn take_changed(&self) -> Vec<StoredLane> {
        self.changed.notified().await;
        let mut lanes = self.lanes.lock();
        lanes
            .values_mut()
            .filter_map(|(lane, has_changed)| std::mem::take(has_changed).then(|| lane.clone()))
            .collect()
    }
}
