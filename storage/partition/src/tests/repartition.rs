use bytes::Bytes;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use roost_engine::{GroupId, TableId};
use roost_model::kv::{Key, Keyspace};
use roost_model::{PartitionId, partition_of};

use super::history::{entries, run_history};
use super::support::{GROUP, Replica, bodies, id, settings};
use crate::chunk::{self, Sequence};
use crate::table::partition_row::{self, PartitionRow};
use crate::table::rows::Rows;
use crate::table::{
    BACKUP_TABLES, CHECKPOINT, FEEDBACK, IDENTITY, PARTITION, QUEUE, QUEUE_EXPIRY, TWIN,
};
use crate::{BackupRow, Partition, PartitionBackup, PartitionError, Repartition, fork, invariant};

/// The partitions of a restored hub.
pub(super) struct Repartitioned {
    pub(super) partitions: Vec<Partition>,
    /// Last, because it owns the database's folder.
    _host: Replica,
}

/// Backs up a replica as the partition `number`.
fn load(conversion: &Repartition, source: &Replica, number: PartitionId) -> PartitionBackup {
    let stored = Rows::current(&source.store, GROUP).unwrap();
    let mut content = bytes::BytesMut::new();
    let mut count = 0;
    for table in BACKUP_TABLES {
        for row in stored.scan_from(table, &[]) {
            let (suffix, mut value) = row.unwrap();
            if table == PARTITION && suffix[..] == partition_row::KEY_SUFFIX {
                let mut row = PartitionRow::decode(super::support::PARTITION, &value).unwrap();
                row.partition = number;
                value = row.encode().into();
            }
            chunk::put_row(&mut content, table.0, &suffix, &value);
            count += 1;
        }
    }
    let mut backup = PartitionBackup::new(number);
    let mut sequence = Sequence::default();
    for chunk in [sequence.rows(&content), sequence.end(count)] {
        conversion
            .write(number, &backup.read_rows(chunk).unwrap())
            .unwrap();
    }
    while let Some((page, _)) = source
        .reader()
        .backup_events(backup.missing_events(), 1000)
        .unwrap()
    {
        conversion
            .write(number, &backup.read_events(page).unwrap())
            .unwrap();
    }
    backup
}

/// Restores `sources` with `count` partitions, and checks the counters of each.
pub(super) fn restore_repartitioned(sources: &[&Replica], count: u16) -> Repartitioned {
    let host = Replica::new();
    let conversion = Repartition::open(&host.dir.path().join("conversion"), count).unwrap();
    let numbered = (0..).map(PartitionId).zip(sources);
    let backups =
        Vec::from_iter(numbered.map(|(number, source)| load(&conversion, source, number)));
    conversion.convert(&backups).unwrap();
    let mut partitions = Vec::new();
    for number in (0..count).map(PartitionId) {
        let group = GroupId((1 << 16) + u32::from(number.get()));
        let write = |rows: Vec<BackupRow>| -> Result<(), PartitionError> {
            rows.iter().try_for_each(BackupRow::check)?;
            BackupRow::write_all(&rows, &host.store, group)
        };
        let mut backup = PartitionBackup::new(number);
        conversion
            .export_rows(number, |chunk| write(backup.read_rows(chunk)?))
            .unwrap();
        conversion
            .export_events(number, |page| write(backup.read_events(page)?))
            .unwrap();
        backup.finish_restore(&host.store, group).unwrap();
        crate::save_last_messages(&host.store, group, number).unwrap();
        fork(&host.store, group, number, Bytes::new(), sources[0].now, 0).unwrap();
        let partition = Partition::open(host.store.clone(), group, number, settings()).unwrap();
        assert_eq!(invariant::check_counters(&partition.reader()).unwrap(), []);
        partitions.push(partition);
    }
    Repartitioned {
        partitions,
        _host: host,
    }
}

#[test]
fn devices_from_two_sources_keep_their_equal_generations_and_their_queues() {
    let mut sources = [Replica::new(), Replica::new()];
    let mut records = Vec::new();
    for number in 0..40 {
        let name = format!("device-{number}");
        let source = &mut sources[number % 2];
        records.push(source.create(&name));
        source.enqueue(&name, "hello");
    }
    assert_eq!(records[0].generation, records[1].generation);
    for count in [3, 128] {
        let repartitioned = restore_repartitioned(&[&sources[0], &sources[1]], count);
        for record in &records {
            let owner = partition_of(&record.identity.device, count);
            let reader = repartitioned.partitions[usize::from(owner.get())].reader();
            let found = reader.identity(&record.identity).unwrap().unwrap();
            assert_eq!(
                (found.generation, found.etag),
                (record.generation, record.etag)
            );
        }
        let queued = repartitioned
            .partitions
            .iter()
            .map(|one| one.reader().row().queued);
        assert_eq!(queued.sum::<u64>(), 40);
    }
}

#[test]
fn the_last_message_time_of_a_connected_device_moves_with_it() {
    let mut source = Replica::new();
    source.create("dev");
    source.attach("dev");
    source.send_event("dev", "hello");
    let repartitioned = restore_repartitioned(&[&source], 8);
    let owner = usize::from(partition_of(&id("dev").device, 8).get());
    for (index, partition) in repartitioned.partitions.iter().enumerate() {
        let saved = partition
            .reader()
            .entry(&Key::new(Keyspace::LastMessage, "dev"))
            .unwrap();
        assert_eq!(saved.is_some(), index == owner);
    }
}

#[test]
fn entries_are_partitioned_by_the_name_under_which_they_are_looked_up() {
    for (keyspace, key, name) in [
        (Keyspace::Alarm, "dev\0rule", "dev"),
        (Keyspace::CloseCauses, "dev\0module", "dev"),
        (Keyspace::Child, "ms-azure-iot-edge://gateway-1\0dev", "dev"),
        (Keyspace::GroupRegistration, "line/dev", "dev"),
        (Keyspace::SessionProgress, "dev/client\0progress", "dev"),
        (Keyspace::SharedSubscription, "g\x0aabc", "a"),
        (Keyspace::SharedSubscription, "profile/plant", "plant"),
        (
            Keyspace::SharedSubscription,
            "stream-session/dev",
            "stream-sessions",
        ),
        (Keyspace::KafkaCommits, "a/b\0c", "a/b\0c"),
        (Keyspace::KafkaMembers, "a/b\0c", "a/b\0c"),
        (Keyspace::Audit, "\x01", "audit"),
    ] {
        assert_eq!(Key::new(keyspace, key).partition_name().unwrap(), name);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn a_repartitioned_restore_has_the_same_rows_as_an_ordinary_restore(entries in entries(60), count in 2_u16..9) {
        const TABLES: [TableId; 6] = [IDENTITY, TWIN, QUEUE, QUEUE_EXPIRY, CHECKPOINT, FEEDBACK];
        let mut source = run_history(&entries);
        let plain = super::backups::restored(&mut source, |_, _| {});
        let repartitioned = restore_repartitioned(&[&source], count);
        let rows = |partitions: &[Partition]| {
            let mut rows = Vec::from_iter(partitions.iter().flat_map(Partition::dump));
            rows.retain(|row| TABLES.contains(&TableId(row.0)));
            rows.sort();
            rows
        };
        prop_assert_eq!(rows(&repartitioned.partitions), rows(std::slice::from_ref(&plain.partition)));
        prop_assert_eq!(bodies(&repartitioned.partitions[0].reader()), source.bodies());
    }
}
