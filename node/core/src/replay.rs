//! Converts an archive into an ordinary backup of one point in time.
//!
//! ```text
//!  base ─► temporary database ─► apply the log up to the time ─► export ─► frames of a backup
//!  files of the base and the log ─► spool ─► those that the rows still name ──┘
//! ```
//!
//! The result depends only on the archive and the time. A hub restored from it starts a new timeline (a separate
//! history in the archive).

mod spool;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use roost_cluster::HubRecord;
use roost_engine::{GroupId, StateOptions, StateStore};
use roost_model::file::FilePiece;
use roost_model::{DeviceId, PartitionId, Timestamp, partition_of};
use roost_partition::{BackupRow, LogEntry, Partition, PartitionBackup, PartitionSettings};

use self::spool::Spool;
use crate::archive::{LogItem, RestorePlan, format_time};
use crate::backup::{Found, Frame, Kind};
use crate::output::Bar;

/// The database is flushed after this many bytes, because a flush reports a full disk and a stalled write does not.
const FLUSH_BYTES: usize = 32 << 20;
const EVENT_PAGE_BYTES: usize = 512 << 10;

/// The parts of a hub that the backup must contain.
#[derive(Debug, Clone)]
pub struct Scope {
    /// Limits the replay to the partitions of these devices; the others stay empty. An empty list selects all.
    pub devices: Vec<DeviceId>,
    pub events: bool,
    pub files: bool,
}

struct Replay<'a> {
    scope: &'a Scope,
    store: StateStore,
    spool: Spool,
    partition_count: u16,
    /// The selected partitions whose log has not been replayed past the restore time yet.
    unfinished: BTreeMap<PartitionId, Partition>,
    /// The partitions whose events are left out, because the hub may have given their numbers to other events.
    inexact: BTreeSet<PartitionId>,
    unflushed_bytes: usize,
}

/// Replays `plan` in the empty folder `work`, and passes the frames of the resulting backup to `emit`. Blocks.
///
/// If the base is damaged, starts over with an older one. No frame is emitted before all input has been read.
///
/// # Errors
/// The archive is unreadable, damaged or of a later release; `work` is full; or `emit` fails.
pub fn replay(
    plan: &RestorePlan,
    key: Option<&Path>,
    scope: &Scope,
    work: &Path,
    mut emit: impl FnMut(Frame) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let (mut replay, hub) = plan.try_bases(key, |plan| {
        let mut replay = Replay::create(scope, &work.join("replay"))?;
        let hub = replay.load(plan, key)?;
        Ok((replay, hub))
    })?;
    let bar = Bar::bytes(None);
    bar.say("collecting the result");
    let mut bytes = 0;
    let mut emit_frame = |kind: Kind, partition: PartitionId, payload: Bytes| {
        bytes += payload.len() as u64;
        bar.set_position(bytes);
        emit(Frame {
            kind,
            partition,
            payload,
        })
    };
    for piece in hub.to_pieces() {
        emit_frame(Kind::Hub, PartitionId(0), piece)?;
    }
    replay.export(plan, key, &mut emit_frame)?;
    emit_frame(Kind::End, PartitionId(0), Bytes::new())
}

impl Scope {
    /// The whole hub.
    pub const ALL: Self = Self {
        devices: Vec::new(),
        events: true,
        files: true,
    };
}

impl<'a> Replay<'a> {
    /// Starts with an empty `folder`, from which it removes what an attempt with another base has left.
    fn create(scope: &'a Scope, folder: &Path) -> anyhow::Result<Self> {
        if folder.exists() {
            fs::remove_dir_all(folder)?;
        }
        fs::create_dir(folder)?;
        let options = StateOptions {
            disposable: true,
            ..StateOptions::default()
        };
        let store = StateStore::open(&folder.join("state"), &roost_partition::tables(), options)?;
        roost_partition::enable_zstd(&store)?;
        Ok(Self {
            scope,
            store,
            spool: Spool::create(folder.join("files"))?,
            partition_count: 0,
            unfinished: BTreeMap::new(),
            inexact: BTreeSet::new(),
            unflushed_bytes: 0,
        })
    }

    /// Loads the base (a full backup) and applies the log. Returns the hub's record at the plan's time.
    fn load(&mut self, plan: &RestorePlan, key: Option<&Path>) -> anyhow::Result<HubRecord> {
        let bar = Bar::bytes(Some(plan.bytes));
        bar.say("reading the base");
        let base = plan.read_base(
            key,
            |at| bar.set_position(at),
            |found| self.add_to_base(found),
        )?;
        for (id, partition) in (0..).map(PartitionId).zip(&base.partitions) {
            if self.is_selected(id) {
                ensure!(
                    partition.is_exact() || plan.skips_damaged_events,
                    "the base lacks the newest events of partition {id}"
                );
                partition.trim_to_received_events(&self.store, group(id))?;
                let mut opened = self.open(id)?;
                if !partition.is_exact() && opened.allow_session_gaps() {
                    self.inexact.insert(id);
                }
                self.unfinished.insert(id, opened);
            }
        }
        bar.say("replaying the log");
        let mut hub = base.hub;
        let visit = |item: LogItem| match item {
            LogItem::Hub(record) => {
                hub = *record;
                Ok(())
            }
            LogItem::LaterHub(mut record) => {
                let archived_at = format_time(std::mem::replace(&mut record.at, hub.at));
                if *record != hub {
                    bar.note(&format!(
                        "a change of the hub's settings, policies or routes is left out: it was archived at {archived_at}, but may be older than --at"
                    ));
                }
                Ok(())
            }
            LogItem::File(id, piece) => self.add_file(id, piece),
            LogItem::Page(id, page) => self
                .apply(id, page.entries, plan.at)
                .with_context(|| format!("cannot replay partition {id}")),
        };
        plan.read_log(key, |at| bar.set_position(at), visit)?;
        self.unfinished.clear();
        hub.at = plan.at;
        Ok(hub)
    }

    fn is_selected(&self, id: PartitionId) -> bool {
        let devices = &self.scope.devices;
        devices.is_empty()
            || devices
                .iter()
                .any(|device| partition_of(device, self.partition_count) == id)
    }

    fn open(&self, id: PartitionId) -> anyhow::Result<Partition> {
        Partition::open(
            self.store.clone(),
            group(id),
            id,
            PartitionSettings::default(),
        )
        .with_context(|| format!("cannot open partition {id}"))
    }

    fn add_to_base(&mut self, found: Found) -> anyhow::Result<()> {
        match found {
            Found::Hub(hub) => self.partition_count = hub.definition.partitions,
            Found::Rows(id, rows) if self.is_selected(id) => {
                for row in &rows {
                    row.check()?;
                }
                BackupRow::write_all(&rows, &self.store, group(id))?;
                self.flush_if_due(rows.iter().map(BackupRow::size).sum())?;
            }
            Found::Rows(..) => {}
            Found::Discard(id) => Partition::destroy(&self.store, group(id))?,
            Found::File(id, piece) => self.add_file(id, piece)?,
        }
        Ok(())
    }

    fn add_file(&mut self, id: PartitionId, piece: FilePiece) -> anyhow::Result<()> {
        if self.scope.files && self.is_selected(id) {
            self.spool
                .write(piece)
                .context("cannot write a temporary file")?;
        }
        Ok(())
    }

    /// Applies entries until one has a timestamp after `until`. That entry and all later ones of the partition are
    /// ignored.
    fn apply(
        &mut self,
        id: PartitionId,
        mut entries: Vec<LogEntry>,
        until: Timestamp,
    ) -> anyhow::Result<()> {
        let Some(partition) = self.unfinished.get_mut(&id) else {
            return Ok(());
        };
        let applied = partition.applied().position.map(|last| last.index);
        entries.retain(|entry| Some(entry.position.index) > applied);
        let first_later = entries.iter().position(|entry| entry.at > Some(until));
        entries.truncate(first_later.unwrap_or(usize::MAX));
        let bytes = entries.iter().map(|entry| entry.command.len()).sum();
        partition.apply_entries(entries.into_iter().map(LogEntry::into_payload).collect())?;
        if first_later.is_some() {
            self.unfinished.remove(&id);
        }
        self.flush_if_due(bytes)
    }

    fn flush_if_due(&mut self, written_bytes: usize) -> anyhow::Result<()> {
        self.unflushed_bytes += written_bytes;
        if self.unflushed_bytes >= FLUSH_BYTES {
            self.unflushed_bytes = 0;
            self.store.flush()?;
        }
        Ok(())
    }

    /// Emits the rows of all partitions, then their files, then their events.
    fn export(
        &mut self,
        plan: &RestorePlan,
        key: Option<&Path>,
        emit: &mut impl FnMut(Kind, PartitionId, Bytes) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let mut exported = Vec::new();
        for id in (0..self.partition_count).map(PartitionId) {
            let reader = self.open(id)?.reader();
            let mut backup = PartitionBackup::new(id);
            let mut rows = reader.backup_rows()?;
            while let Some(chunk) = rows.next_chunk()? {
                backup.read_rows(chunk.clone())?;
                emit(Kind::Rows, id, chunk)?;
            }
            exported.push((id, reader, backup));
        }
        let named = exported
            .iter()
            .flat_map(|(_, _, backup)| backup.files().missing());
        let lacking = BTreeSet::from_iter(
            named
                .filter(|content| self.scope.files && !self.spool.contains(content))
                .copied(),
        );
        if !lacking.is_empty() {
            plan.read_late_files(key, lacking, |piece| {
                let written = self.spool.write(piece);
                written.context("cannot write a temporary file")
            })?;
        }
        for (id, _, backup) in &exported {
            for content in backup.files().missing() {
                self.spool
                    .read(content, |piece| emit(Kind::Files, *id, piece.encode()))?;
            }
        }
        if !self.scope.events {
            return Ok(());
        }
        for (id, reader, backup) in &exported {
            if self.inexact.contains(id) {
                Bar::bytes(None).note(&format!(
                    "warning: leaving out all events of partition {id}: the numbers of the later ones depend on the lost ones"
                ));
                continue;
            }
            let mut range = backup.missing_events();
            while let Some((page, next)) = reader.backup_events(range.clone(), EVENT_PAGE_BYTES)? {
                emit(Kind::Events, *id, page)?;
                range.start = next;
            }
        }
        Ok(())
    }
}

/// Returns a partition's group in the temporary database, which holds only one hub.
fn group(id: PartitionId) -> GroupId {
    GroupId(u32::from(id.get()))
}
