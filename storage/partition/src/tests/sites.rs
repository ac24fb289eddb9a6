//! A partition at two sites.

mod failover;
mod forced;
mod replay;

use bytes::Bytes;
use roost_model::document::SiteRecord;
use roost_model::{Identity, Level};

use super::support::{GROUP, PARTITION, Replica};
use crate::operation::{ChangeSlot, Operation, OperationError};
use crate::table::partition_row::PartitionRow;
use crate::table::{self, membership, partition_row};
use crate::{
    BackupRow, ChangeSite, LogEntry, LogPage, PartitionBackup, Payload, Reader, SessionState,
    SiteMode, SlotChange, begin_following,
};

const TIMELINE: u128 = 7;

fn acquire(name: &str) -> Operation {
    let change = SlotChange::Acquire {
        holder: SiteRecord::SLOT_HOLDER.to_owned(),
        timeline: TIMELINE,
        previous: None,
        restart: false,
        max_slots: 4,
    };
    let name = name.to_owned();
    ChangeSlot { name, change }.into()
}

fn seal(epoch: u64) -> ChangeSite {
    ChangeSite::Seal {
        epoch,
        timeline: TIMELINE,
    }
}

fn promote(epoch: u64, is_forced: bool) -> ChangeSite {
    ChangeSite::Promote {
        epoch,
        timeline: TIMELINE,
        is_forced,
    }
}

/// Runs an operation at the newest level, and returns whether it has succeeded.
fn succeeds(replica: &mut Replica, operation: ChangeSite) -> bool {
    replica.level = Level::NEWEST;
    match replica.execute(operation) {
        Ok(()) => true,
        Err(OperationError::WrongSiteMode) => false,
        other => panic!("unexpected: {other:?}"),
    }
}

fn mode(replica: &Replica) -> SiteMode {
    replica.reader().site_mode().unwrap()
}

fn last_index(replica: &Replica) -> u64 {
    replica.reader().position().unwrap().index
}

fn slot_names(replica: &Replica) -> Vec<String> {
    let slots = replica.reader().slots().unwrap();
    slots.by_name.into_keys().collect()
}

/// Returns a primary with a connected device, and its standby.
fn pair() -> (Replica, Replica) {
    let mut primary = Replica::new();
    primary.level = Level::NEWEST;
    primary.create("dev");
    primary.attach("dev");
    primary.send_event("dev", "in the base");
    let standby = standby_of(&mut primary);
    (primary, standby)
}

/// Creates the standby's slot, and a standby from a base.
fn standby_of(primary: &mut Replica) -> Replica {
    primary.run(acquire(SiteRecord::SLOT));
    let mut standby = Replica::new();
    let store = standby.store.clone();
    let write = |rows: Vec<BackupRow>| {
        rows.iter().for_each(|row| row.check().unwrap());
        BackupRow::write_all(&rows, &store, GROUP).unwrap();
    };
    let reader = primary.reader();
    let mut base = PartitionBackup::new(PARTITION);
    let mut export = reader.base_rows().unwrap();
    while let Some(chunk) = export.next_chunk().unwrap() {
        write(base.read_rows(chunk).unwrap());
    }
    while let Some((page, _)) = reader.backup_events(base.missing_events(), 4096).unwrap() {
        write(base.read_events(page).unwrap());
    }
    assert!(base.is_exact());
    base.trim_to_received_events(&store, GROUP).unwrap();
    let epoch = mode(primary).epoch();
    begin_following(
        &store,
        GROUP,
        PARTITION,
        Bytes::new(),
        0,
        epoch,
        primary.now,
    )
    .unwrap();
    standby.switch_to(GROUP);
    standby
}

/// Returns up to `count` entries of a log, from the index `first` on.
fn log_entries(source: &Replica, first: u64, count: usize) -> Vec<LogEntry> {
    let mut page = LogPage::default();
    let entries = source.log.iter().filter(|(at, _)| at.index >= first);
    for (position, payload) in entries.take(count) {
        let operation = match payload {
            Payload::Command(bytes) => bytes.clone(),
            Payload::Blank | Payload::Membership(_) => Bytes::new(),
        };
        page.push(*position, operation).unwrap();
    }
    page.entries
}

/// Returns the replay of the next `count` entries that `standby` lacks.
fn next_replay(standby: &Replica, source: &Replica, count: usize) -> ChangeSite {
    let SiteMode::Following { epoch, applied, .. } = mode(standby) else {
        panic!("not following: {:?}", mode(standby));
    };
    let last = applied.unwrap_or_else(|| match mode(source) {
        SiteMode::Active {
            start: Some(start), ..
        }
        | SiteMode::Promoting { start, .. } => start,
        other => panic!("not promoted: {other:?}"),
    });
    let entries = log_entries(source, last + 1, count);
    ChangeSite::Replay {
        epoch,
        first_index: last + 1,
        replicated_at: (entries.len() < count).then_some(source.now),
        entries,
    }
}

/// Replays pages of `count` entries, up to the seal or the end of the log.
fn catch_up(standby: &mut Replica, source: &Replica, count: usize) {
    loop {
        let replay = next_replay(standby, source, count);
        assert!(succeeds(standby, replay));
        let end = Some(last_index(source));
        if matches!(
            mode(standby),
            SiteMode::Following { applied, is_sealed, .. } if is_sealed || applied == end
        ) {
            return;
        }
    }
}

/// Returns the sessions and the open window.
fn memory(reader: &Reader) -> (Vec<(Identity, SessionState)>, String) {
    let window = format!("{:?}", *reader.shared.open_window.read());
    (reader.sessions().unwrap(), window)
}

/// Asserts that two replicas have the same rows and state in memory, apart from what belongs to one site.
fn assert_same_data(left: &Replica, right: &Replica) {
    let rows = |replica: &Replica| {
        let mut rows = replica.partition.dump();
        rows.retain(|(number, suffix, _)| {
            let names_a_position = **suffix == partition_row::KEY_SUFFIX
                || **suffix == membership::KEY_SUFFIX
                || table::is_site_row(table::PARTITION, suffix);
            *number != table::PARTITION.0 || !names_a_position
        });
        rows
    };
    let counters = |replica: &Replica| PartitionRow {
        position: None,
        ..replica.reader().row()
    };
    assert_eq!(counters(left), counters(right));
    let left_rows = rows(left);
    let right_rows = rows(right);
    for (left, right) in left_rows.iter().zip(&right_rows) {
        assert_eq!(left, right);
    }
    assert_eq!(left_rows.len(), right_rows.len());
    assert_eq!(memory(&left.reader()), memory(&right.reader()));
}

/// Asserts that a replica's whole log, applied in one call, gives the same state.
fn assert_grouping_is_irrelevant(replica: &Replica) {
    let mut other = Replica::new();
    let answers = other.partition.apply_entries(replica.log.clone()).unwrap();
    assert_eq!(answers.len(), replica.log.len());
    other.assert_equals(replica);
    assert_eq!(memory(&other.reader()), memory(&replica.reader()));
}
