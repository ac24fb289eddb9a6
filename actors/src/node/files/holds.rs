//! Holds, which suspend the garbage collection of a hub's files while a backup runs.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use roost_model::PartitionId;
use roost_partition::Reader;
use tokio::time::Instant;

use crate::node::{Context, ServeAtNode};
use crate::wire::files::HoldFiles;
use crate::wire::reply::ReplyPort;

/// The maximum number of backups that may suspend a hub's garbage collection at once.
const MAX_HOLDS: usize = 64;

/// The holds on one hub's files at this node.
#[derive(Debug, Default)]
pub(crate) struct Holds {
    /// The expiry of each hold, by id.
    expiries: Mutex<BTreeMap<u64, Instant>>,
    /// Each replica's [`Reader::released_file_bytes`] when garbage collection was suspended.
    released_before: Mutex<BTreeMap<PartitionId, i128>>,
}

impl Holds {
    pub(super) fn is_active(&self) -> bool {
        let now = Instant::now();
        self.expiries.lock().values().any(|until| now < *until)
    }

    /// Returns the size of the content that a replica keeps only because of a hold.
    pub(crate) fn held_bytes(&self, partition: PartitionId, reader: &Reader) -> u64 {
        if !self.is_active() {
            return 0;
        }
        let Ok(released) = reader.released_file_bytes() else {
            return 0;
        };
        let mut before = self.released_before.lock();
        u64::try_from(released - *before.entry(partition).or_insert(released)).unwrap_or(0)
    }
}

impl ServeAtNode for HoldFiles {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<()>) {
        let holds = &context.files.holds;
        if !holds.is_active() {
            let replicas = context.hub.partitions();
            let released = replicas.iter().filter_map(|replica| {
                Some((replica.id(), replica.reader().released_file_bytes().ok()?))
            });
            *holds.released_before.lock() = released.collect();
        }
        let mut expiries = holds.expiries.lock();
        let now = Instant::now();
        expiries.retain(|id, until| now < *until && *id != self.id);
        if expiries.len() < MAX_HOLDS {
            expiries.insert(self.id, now + self.duration);
        }
        drop(expiries);
        reply.send(());
    }
}
