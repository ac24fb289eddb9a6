//! How full the nodes' data disks are, as far as this node knows.
//!
//! ```text
//!  free space:   1.5 × reserve          reserve          reserve / 2
//!  ──── Sufficient ────┼────── Low ────────┼───── Short ──────┼───── Full ────► 0
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bincode::{Decode, Encode};
use parking_lot::{Mutex, RwLock};
use roost_engine::{GroupId, MissingFile};
use roost_model::NodeId;
use tokio::time::Instant;

use crate::ids::META_GROUP;
use crate::pacer::Pacer;

/// How long a peer's notice or a refused snapshot counts without being repeated.
const NOTICE_LIFETIME: Duration = Duration::from_secs(5);
/// How long a rewritten file is reported. Clean-up jobs usually run once a day.
const REWRITTEN_FILE_LIFETIME: Duration = Duration::from_secs(25 * 3600);
/// How long a lost file is reported after the last check that missed it.
const LOST_FILE_LIFETIME: Duration = Duration::from_secs(30);

/// How close a disk is to running out of space.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) enum DiskPressure {
    #[default]
    Sufficient,
    /// Space is freed eagerly, and hubs that allow it delete their oldest events.
    Low,
    /// The node does not count towards the quorum that a hub needs to accept events.
    Short,
    /// The node gives up its leaderships, and pauses the replicas that no quorum needs.
    Full,
}

/// Whether each partition of a hub has a quorum with enough disk space.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HubSpace {
    /// A quorum is close to its reserve, or past it, even with the nodes that are down.
    pub is_low: bool,
    /// Events and other bulk writes must wait or be refused.
    pub refuses_events: bool,
}

/// The free and total bytes of a file system.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FreeSpace {
    pub(crate) free: u64,
    pub(crate) size: u64,
}

/// A measurement of one node's disk, in bytes.
#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) struct DiskSpace {
    /// The space that is free once the tables are flushed.
    pub(crate) free: u64,
    /// The free space that events may not use.
    pub(crate) reserve: u64,
    pub(crate) pressure: DiskPressure,
}

/// Describes a database file that another program has removed.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct FileWarning {
    pub(crate) text: String,
    pub(crate) is_lost: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Disks {
    pub(crate) own: RwLock<DiskSpace>,
    pub(crate) pacer: Arc<Pacer>,
    /// The last notice of each peer.
    pub(crate) peers: Mutex<BTreeMap<NodeId, (DiskPressure, Instant)>>,
    /// The groups that have a quorum without this node, while its disk is full.
    pub(crate) paused: RwLock<BTreeSet<GroupId>>,
    /// The last file that another program has removed, and until when it is reported.
    missing_file: Mutex<Option<(FileWarning, Instant)>>,
    refused_snapshot: Mutex<Option<(u64, Instant)>>,
}

impl FreeSpace {
    pub(crate) fn of(folder: &Path) -> io::Result<Self> {
        let disk = rustix::fs::statvfs(folder)?;
        Ok(Self {
            free: disk.f_bavail.saturating_mul(disk.f_frsize),
            size: disk.f_blocks.saturating_mul(disk.f_frsize),
        })
    }

    /// Returns the reserve of a node whose databases have `used` bytes. Flushes and compactions copy data before they
    /// delete it, so a node with little data needs little, however large its disk is. A small disk reserves at most
    /// half of its size.
    pub(crate) fn default_reserve(self, used: u64) -> u64 {
        let share_of_disk = (512_u64 << 20).clamp(self.size / 4, self.size / 2);
        ((128 << 20) + used)
            .min((1 << 30) + used / 100)
            .min(share_of_disk)
    }
}

/// An unmeasured disk has space.
impl Default for DiskSpace {
    fn default() -> Self {
        Self::new(u64::MAX, 0, DiskPressure::Sufficient)
    }
}

impl DiskSpace {
    /// Classifies a measurement. Leaving the `previous` pressure takes an eighth of the reserve more than reaching it.
    pub(crate) fn new(free: u64, reserve: u64, previous: DiskPressure) -> Self {
        let eighths = [
            (DiskPressure::Full, 4),
            (DiskPressure::Short, 8),
            (DiskPressure::Low, 12),
        ];
        let reached = eighths.into_iter().find(|(pressure, eighths)| {
            free < (reserve / 8).saturating_mul(eighths + u64::from(previous >= *pressure))
        });
        let pressure = reached.map_or(DiskPressure::Sufficient, |(pressure, _)| pressure);
        Self {
            free,
            reserve,
            pressure,
        }
    }

    /// Returns the free space above the reserve.
    pub(crate) fn headroom(self) -> u64 {
        self.free.saturating_sub(self.reserve)
    }
}

impl Disks {
    pub(crate) fn own(&self) -> DiskSpace {
        *self.own.read()
    }

    pub(crate) fn pressure_of_peer(&self, node: NodeId) -> DiskPressure {
        recent(self.peers.lock().get(&node).copied()).unwrap_or_default()
    }

    /// Forgets the expired notices of the peers that could have repeated them.
    pub(crate) fn expire_notices(&self, is_reachable: impl Fn(NodeId) -> bool) {
        let mut peers = self.peers.lock();
        peers.retain(|node, notice| recent(Some(*notice)).is_some() || !is_reachable(*node));
    }

    /// Returns the pressure of a node now, or when it went down. A node without a notice has space.
    pub(crate) fn last_pressure(&self, me: NodeId, node: NodeId) -> DiskPressure {
        if node == me {
            return self.own().pressure;
        }
        let notice = self.peers.lock().get(&node).copied();
        notice.map(|(pressure, _)| pressure).unwrap_or_default()
    }

    /// Returns whether this node's replica of a group must not store a request's entries. Even a paused replica takes
    /// small requests without events, because the trim that frees its space is one.
    pub(crate) fn refuses_entries(
        &self,
        group: GroupId,
        is_large: bool,
        has_events: impl FnOnce() -> bool,
    ) -> bool {
        let own = self.own();
        if own.pressure < DiskPressure::Full || group == META_GROUP {
            return false;
        }
        if self.paused.read().contains(&group) {
            is_large || own.free < own.reserve / 32 || has_events()
        } else {
            is_large && own.free < own.reserve / 8
        }
    }

    /// A snapshot may use most of the reserve, because the data that it replaces may be what fills the disk.
    pub(crate) fn has_room_for_snapshot(&self, group: GroupId, bytes: u64) -> bool {
        let own = self.own();
        group == META_GROUP || own.free >= bytes.saturating_add(own.reserve / 4)
    }

    pub(crate) fn note_refused_snapshot(&self, bytes: u64) {
        if recent(
            self.refused_snapshot
                .lock()
                .replace((bytes, Instant::now())),
        )
        .is_none()
        {
            tracing::warn!(
                bytes,
                free = self.own().free,
                "the disk has no room for a snapshot of a partition"
            );
        }
    }

    /// Logs a missing file, and keeps it for the status.
    pub(crate) fn note_missing_file(&self, me: NodeId, missing: MissingFile) {
        let is_lost = matches!(missing, MissingFile::Lost(_));
        let (text, lifetime) = match missing {
            MissingFile::Rewritten(path) => (
                format!(
                    "another program removed, renamed or emptied {} at node {me}. The node has written its content \
                     again: keep clean-up jobs and log rotation away from the data folder",
                    path.display()
                ),
                REWRITTEN_FILE_LIFETIME,
            ),
            MissingFile::Lost(finding) => (
                format!(
                    "node {me} cannot start again, because {finding}, probably after a clean-up job: put the file \
                     back, or take a backup now and replace the node"
                ),
                LOST_FILE_LIFETIME,
            ),
        };
        if !is_lost || self.missing_file().is_none_or(|known| !known.is_lost) {
            tracing::error!("{text}");
        }
        *self.missing_file.lock() =
            Some((FileWarning { text, is_lost }, Instant::now() + lifetime));
    }

    pub(crate) fn missing_file(&self) -> Option<FileWarning> {
        let (warning, until) = self.missing_file.lock().clone()?;
        (Instant::now() < until).then_some(warning)
    }

    /// Returns the size of a snapshot that is waiting for disk space.
    pub(crate) fn refused_snapshot(&self) -> Option<u64> {
        recent(*self.refused_snapshot.lock())
    }
}

fn recent<T>(notice: Option<(T, Instant)>) -> Option<T> {
    let (value, at) = notice?;
    (at.elapsed() < NOTICE_LIFETIME).then_some(value)
}

#[cfg(test)]
mod tests {
    use super::DiskPressure::{Full, Low, Short, Sufficient};
    use super::*;

    const MIB: u64 = 1 << 20;
    const GIB: u64 = 1 << 30;

    #[test]
    fn the_reserve_follows_the_data_and_suits_small_and_large_disks() {
        for (size, used, reserve) in [
            (600 * MIB, 250 * MIB, 300 * MIB),
            (GIB, 400 * MIB, 512 * MIB),
            (2 * GIB, GIB, 512 * MIB),
            (500 * GIB, 2 * MIB, 130 * MIB),
            (500 * GIB, 100 * GIB, 2 * GIB),
            (20_000 * GIB, 19_000 * GIB, 191 * GIB),
        ] {
            assert_eq!(FreeSpace { free: 0, size }.default_reserve(used), reserve);
        }
    }

    #[test]
    fn pressure_rises_at_once_and_falls_with_a_margin() {
        let mut pressure = Sufficient;
        let pressures = [1200, 1199, 799, 399, 499, 500, 899, 900, 1300].map(|free| {
            pressure = DiskSpace::new(free, 800, pressure).pressure;
            pressure
        });
        assert_eq!(
            pressures,
            [
                Sufficient, Low, Short, Full, Full, Short, Short, Low, Sufficient
            ]
        );
        assert_eq!(DiskSpace::new(0, 0, Full).pressure, Sufficient);
    }

    #[test]
    fn a_full_node_stores_what_a_quorum_needs_and_copies_that_fit() {
        let disks = Disks::default();
        let (paused, needed) = (GroupId(1), GroupId(2));
        let refuses = |group, is_large| disks.refuses_entries(group, is_large, || false);
        disks.paused.write().insert(paused);
        *disks.own.write() = DiskSpace::new(250, 800, Full);
        assert!(refuses(paused, true) && !refuses(paused, false) && !refuses(needed, true));
        assert!(disks.refuses_entries(paused, false, || true));
        assert!(
            disks.has_room_for_snapshot(paused, 50) && !disks.has_room_for_snapshot(paused, 51)
        );
        *disks.own.write() = DiskSpace::new(20, 800, Full);
        assert!(refuses(needed, true) && !refuses(needed, false) && refuses(paused, false));
        assert!(!refuses(META_GROUP, true));
    }
}
