//! The event stream readers that are connected to this node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use roost_model::{PartitionId, shorten};
use tokio::sync::{Notify, watch};

use super::{Context, ServeAtNode};
use crate::node::metrics;
use crate::wire::error::HubError;
use crate::wire::readers::{
    EvictReaders, LeaseDenial, LeaseStamp, PromptLeaseRenewal, ReaderClaim,
};
use crate::wire::reply::ReplyPort;

/// The most readers of one partition at one node, over all groups, that hold or request a lease.
const MAX_READERS: usize = 1_024;
/// A reader's name is truncated to this many bytes.
const MAX_NAME_BYTES: usize = 128;

/// All readers of this node.
#[derive(Debug)]
pub(crate) struct ReaderTable {
    state: Mutex<State>,
    /// Wakes the lease renewal task.
    pub(crate) renewal_needed: Notify,
}

#[derive(Debug)]
struct State {
    next: u64,
    partitions: BTreeMap<PartitionId, BTreeMap<u64, Arc<LocalReader>>>,
    /// Partitions whose leases must be renewed now.
    changed: BTreeSet<PartitionId>,
}

/// A reader at this node.
#[derive(Debug)]
pub(crate) struct LocalReader {
    number: u64,
    group: String,
    level: Option<i64>,
    name: String,
    granted: Mutex<Option<LeaseStamp>>,
    evicted: watch::Sender<Option<LeaseDenial>>,
}

// === impl ReaderTable ===

impl ReaderTable {
    /// `first` is the number of the first reader. It must exceed all numbers used before this node restarted.
    pub(crate) fn new(first: u64) -> ReaderTable {
        let state = State {
            next: first,
            partitions: BTreeMap::new(),
            changed: BTreeSet::new(),
        };
        ReaderTable {
            state: Mutex::new(state),
            renewal_needed: Notify::new(),
        }
    }

    /// Registers a reader and assigns its number.
    pub(crate) fn insert(
        &self,
        partition: PartitionId,
        reader: LocalReader,
    ) -> Result<Arc<LocalReader>, HubError> {
        let mut state = self.state.lock();
        let number = state.next;
        let readers = state.partitions.entry(partition).or_default();
        if readers.len() >= MAX_READERS {
            let reason = "too many readers of this partition are attaching at this node";
            return Err(HubError::unavailable(reason));
        }
        let reader = Arc::new(LocalReader { number, ..reader });
        readers.insert(number, Arc::clone(&reader));
        state.next += 1;
        drop(state);
        // The renewal task has no timer while this node has no readers.
        self.renewal_needed.notify_one();
        Ok(reader)
    }

    /// Removes a reader, and schedules a renewal so that the leader learns of it.
    pub(crate) fn remove(&self, partition: PartitionId, reader: &LocalReader) {
        let mut state = self.state.lock();
        if let Some(readers) = state.partitions.get_mut(&partition) {
            readers.remove(&reader.number);
            if readers.is_empty() {
                state.partitions.remove(&partition);
            }
        }
        state.changed.insert(partition);

        drop(state);
        self.renewal_needed.notify_one();
    }

    /// Schedules an immediate renewal of the partition's leases.
    pub(crate) fn request_renewal(&self, partition: PartitionId) {
        let mut state = self.state.lock();
        if state.partitions.contains_key(&partition) {
            state.changed.insert(partition);
            drop(state);
            self.renewal_needed.notify_one();
        }
    }

    /// Ends a reader's lease. Returns `false` if it was already removed or evicted.
    pub(crate) fn evict(&self, partition: PartitionId, number: u64, denial: LeaseDenial) -> bool {
        let state = self.state.lock();
        let readers = state.partitions.get(&partition);
        let reader = readers.and_then(|readers| readers.get(&number));
        reader.is_some_and(|reader| reader.evict(denial))
    }

    pub(crate) fn count(&self) -> usize {
        self.state
            .lock()
            .partitions
            .values()
            .map(BTreeMap::len)
            .sum()
    }

    /// Returns the content of a renewal request: the number that the next reader will get, and the partition's current
    /// readers.
    pub(crate) fn claims(&self, partition: PartitionId) -> (u64, Vec<ReaderClaim>) {
        let state = self.state.lock();
        let readers = state.partitions.get(&partition);
        let readers = readers.into_iter().flat_map(BTreeMap::values);
        // An evicted reader is about to leave, and must not renew its lease.
        let active = readers.filter(|reader| reader.evicted.borrow().is_none());
        (state.next, active.map(|reader| reader.claim()).collect())
    }

    /// Takes the partitions whose leases must be renewed now.
    pub(crate) fn take_changed(&self) -> BTreeSet<PartitionId> {
        std::mem::take(&mut self.state.lock().changed)
    }

    /// Returns the partitions that have readers on this node.
    pub(crate) fn partitions(&self) -> Vec<PartitionId> {
        self.state.lock().partitions.keys().copied().collect()
    }
}

// === impl LocalReader ===

impl LocalReader {
    /// Creates a reader. Its number is assigned when it is inserted into the table.
    pub(crate) fn new(group: &str, level: Option<i64>, name: &str) -> LocalReader {
        LocalReader {
            number: 0,
            group: group.to_ascii_lowercase(),
            level,
            name: shorten(name, MAX_NAME_BYTES).to_owned(),
            granted: Mutex::new(None),
            evicted: watch::channel(None).0,
        }
    }

    pub(crate) fn claim(&self) -> ReaderClaim {
        ReaderClaim {
            number: self.number,
            group: self.group.clone(),
            level: self.level,
            name: self.name.clone(),
            granted: *self.granted.lock(),
        }
    }

    pub(crate) fn granted(&self, stamp: LeaseStamp) {
        *self.granted.lock() = Some(stamp);
    }

    fn evict(&self, denial: LeaseDenial) -> bool {
        self.evicted.send_if_modified(|evicted| {
            let first = evicted.is_none();
            if first {
                evicted.replace(denial);
            }
            first
        })
    }

    /// Resolves with the reason of an eviction, or with `None` when the reader leaves.
    pub(crate) fn evicted(&self) -> impl Future<Output = Option<HubError>> + Send + use<> {
        let mut evicted = self.evicted.subscribe();
        async move {
            let denial = evicted.wait_for(Option::is_some).await.ok()?;
            denial.as_ref().map(HubError::from)
        }
    }
}

impl Context {
    /// Ends the lease of one of this node's readers, at the request of the partition's leader.
    pub(crate) fn evict_reader(&self, partition: PartitionId, number: u64, denial: LeaseDenial) {
        let reason = denial.label();
        if self.readers.evict(partition, number, denial) {
            metrics::reader_evicted(&self.hub, reason);
        }
    }
}

impl ServeAtNode for PromptLeaseRenewal {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        context.readers.request_renewal(self.partition);
        reply.send(());
    }
}

impl ServeAtNode for EvictReaders {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        for (number, denial) in self.readers {
            context.evict_reader(self.partition, number, denial);
        }
        reply.send(());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTITION: PartitionId = PartitionId(3);

    fn insert(table: &ReaderTable, name: &str) -> Arc<LocalReader> {
        table
            .insert(PARTITION, LocalReader::new("$Default", None, name))
            .unwrap()
    }

    #[tokio::test]
    async fn an_evicted_reader_is_notified_once_and_not_renewed() {
        let table = ReaderTable::new(40);
        let reader = insert(&table, "a");
        let other = insert(&table, "b");
        let eviction = reader.evicted();
        table.evict(PARTITION, 40, LeaseDenial::Crowded { limit: 5 });
        table.evict(PARTITION, 40, LeaseDenial::Crowded { limit: 6 });
        let error = eviction.await.unwrap();
        assert_eq!(error.code(), roost_model::ErrorCode::IotHubQuotaExceeded);
        assert!(error.to_string().starts_with("5 readers"), "{error}");
        assert_eq!(table.claims(PARTITION), (42, vec![other.claim()]));
    }

    #[tokio::test]
    async fn removing_a_reader_schedules_a_lease_renewal() {
        let table = ReaderTable::new(0);
        let reader = insert(&table, "a");
        let eviction = reader.evicted();
        assert!(
            table.take_changed().is_empty(),
            "a new reader needs no renewal"
        );
        table.remove(PARTITION, &reader);
        assert_eq!(table.take_changed(), [PARTITION].into());
        assert_eq!(table.claims(PARTITION), (1, vec![]));
        assert!(table.partitions().is_empty());
        drop(reader);
        assert_eq!(eviction.await, None);
    }

    #[test]
    fn the_first_reader_wakes_the_renewal_task() {
        use futures::FutureExt as _;
        let table = ReaderTable::new(0);
        assert_eq!(table.renewal_needed.notified().now_or_never(), None);
        insert(&table, "a");
        assert_eq!(table.renewal_needed.notified().now_or_never(), Some(()));
    }

    #[test]
    fn names_are_truncated_and_groups_are_lowercased() {
        let table = ReaderTable::new(0);
        let claim = insert(&table, &"ä".repeat(100)).claim();
        assert_eq!(claim.group, "$default");
        assert_eq!(claim.name.len(), MAX_NAME_BYTES);
    }
}
