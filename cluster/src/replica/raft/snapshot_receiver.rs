//! Receives snapshots, one at a time, and tracks their progress.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use bytes::{Bytes, BytesMut};
use dashmap::DashMap;
use roost_engine::GroupId;
use roost_partition::ImportProgress;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};

use super::Raft;
use super::encoding::{get_snapshot_meta, get_vote, put_vote};
use super::machine::Import;
use super::snapshot::SnapshotData;
use super::throttle::Throttle;
use super::types::TypeConfig;
use crate::blocking;
use crate::budget::BackgroundBudget;
use crate::disk::Disks;
use crate::metrics;
use crate::net::rpc::{Stream, StreamReceiver};

type Snapshot = openraft::alias::SnapshotOf<TypeConfig, SnapshotData>;

/// How long a snapshot waits for another import to finish. After that, its sender retries.
const IMPORT_LOCK_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct SnapshotReceiver {
    /// Serializes snapshot imports, because each needs disk space next to the data that it replaces.
    import_lock: Mutex<()>,
    /// A separate lock for rate-limited snapshots, so that they do not delay repairs.
    throttled_import_lock: Mutex<()>,
    pub(super) throttle: Throttle,
    budget: BackgroundBudget,
    disks: Arc<Disks>,
    pub(super) progress: DashMap<GroupId, SnapshotProgress>,
}

/// A snapshot that a leader has begun to send.
pub(super) struct Incoming<'a> {
    pub(super) group: GroupId,
    pub(super) raft: Raft,
    /// The disk space that the sender's replica takes.
    pub(super) disk_bytes: u64,
    /// Returns the rate limit in uncompressed bytes per second, if any.
    pub(super) rate: &'a (dyn Fn() -> Option<u64> + Sync),
}

/// How much of a snapshot a replica has, in uncompressed bytes.
#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) struct SnapshotProgress {
    pub(crate) bytes: u64,
    pub(crate) total_bytes: Option<u64>,
    pub(crate) seconds_left: Option<u64>,
}

impl SnapshotProgress {
    fn new(import: ImportProgress, elapsed: Duration) -> Self {
        let bytes = import.reused + import.received;
        let total_bytes = import.total.map(|total| total.max(bytes));
        let seconds_left = total_bytes.filter(|_| elapsed.as_secs() > 0).map(|total| {
            (elapsed.as_secs_f64() * (total - bytes) as f64 / import.received as f64) as u64
        });
        Self {
            bytes,
            total_bytes,
            seconds_left,
        }
    }
}

impl SnapshotReceiver {
    pub(super) fn new(budget: BackgroundBudget, disks: Arc<Disks>) -> Self {
        Self {
            budget,
            disks,
            ..Self::default()
        }
    }

    /// Receives and installs a snapshot, and responds with the replica's vote.
    pub(super) async fn serve(&self, incoming: Incoming<'_>, header: Bytes, stream: Stream) {
        let lock = (incoming.rate)().map_or(&self.import_lock, |_| &self.throttled_import_lock);
        // Bound the wait: a blocked sender holds a database snapshot that keeps its disk space from being reclaimed.
        let Ok(_guard) = timeout(IMPORT_LOCK_TIMEOUT, lock.lock()).await else {
            return tracing::debug!("a snapshot is postponed: others are still being installed");
        };
        match self.install(&incoming, header, stream).await {
            // `Disks` logs that once, instead of at each attempt.
            Err(error) if error.kind() == io::ErrorKind::StorageFull => {}
            Err(error) => tracing::warn!(%error, "a snapshot was not installed"),
            Ok(()) => {}
        }
        self.progress.remove(&incoming.group);
    }

    async fn install(
        &self,
        incoming: &Incoming<'_>,
        mut header: Bytes,
        stream: Stream,
    ) -> io::Result<()> {
        let vote = get_vote(&mut header)?;
        let meta = get_snapshot_meta(&mut header)?;
        let import = incoming
            .raft
            .with_state_machine(|machine| {
                let import = machine.begin_import();
                Box::pin(async move { import })
            })
            .await
            .map_err(io::Error::other)??;
        let (mut sender, mut receiver) = stream.split();
        let snapshot = SnapshotData::Received(self.receive(incoming, import, &mut receiver).await?);
        let response = incoming
            .raft
            .install_full_snapshot(vote, Snapshot { meta, snapshot })
            .await
            .map_err(io::Error::other)?;
        metrics::snapshot_installed();
        let mut out = BytesMut::new();
        put_vote(&mut out, &response.vote);
        sender.send(out.freeze()).await.map_err(io::Error::other)?;
        sender.finish().await.map_err(io::Error::other)
    }

    async fn receive(
        &self,
        incoming: &Incoming<'_>,
        mut import: Import,
        receiver: &mut StreamReceiver,
    ) -> io::Result<Import> {
        let started = Instant::now();
        let mut meter = self.budget.meter();
        loop {
            let chunk = match receiver.recv().await {
                Ok(Some(chunk)) => chunk,
                Ok(None) => return blocking::run(move || import.finish().map(|()| import)).await?,
                Err(error) => {
                    blocking::run(move || import.suspend()).await??;
                    return Err(io::Error::other(error));
                }
            };
            self.check_room(incoming, 0.0)?;
            let (since, before) = (Instant::now(), import.progress().received);
            metrics::snapshot_bytes_received(chunk.len() as u64);
            import =
                blocking::run_in_background(move || import.push(chunk).map(|()| import)).await??;
            let progress = import.progress();
            if before == 0 {
                let total = progress.total.unwrap_or(0).max(1);
                self.check_room(incoming, 1.0 - progress.reused as f64 / total as f64)?;
            }
            self.progress.insert(
                incoming.group,
                SnapshotProgress::new(progress, started.elapsed()),
            );
            let bytes = (progress.received - before) as usize;
            if let Some(rate) = (incoming.rate)() {
                meter.spend(bytes).await;
                self.throttle.admit(bytes, rate, since).await;
            } else {
                self.budget.spend_on_repair(bytes).await;
            }
        }
    }

    /// Fails unless the disk has room for a `share` of the sender's replica.
    fn check_room(&self, incoming: &Incoming<'_>, share: f64) -> io::Result<()> {
        let bytes = (incoming.disk_bytes as f64 * share) as u64;
        if self.disks.has_room_for_snapshot(incoming.group, bytes) {
            return Ok(());
        }
        self.disks.note_refused_snapshot(incoming.disk_bytes);
        Err(io::ErrorKind::StorageFull.into())
    }
}
