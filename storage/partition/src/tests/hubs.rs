//! Several hubs in one store.

use roost_engine::GroupId;
use roost_model::{HubId, SequenceNumber};
use tempfile::TempDir;

use super::support::disk::random_text;
use super::support::{PARTITION, Replica};
use crate::{Partition, PartitionError, TrimEvents, destroy_hub, stored_hubs};

const EVENT_BYTES: usize = 100_000;

fn group(hub: u16) -> GroupId {
    GroupId((u32::from(hub) + 1) << 16 | u32::from(PARTITION.get()))
}

/// Switches to a hub and gives it `count` large events, and as many twins of 4 KB.
fn fill(node: &mut Replica, hub: u16, count: u64) {
    node.switch_to(group(hub));
    node.create("dev");
    node.attach("dev");
    for number in 0..count {
        let name = format!("d{number}");
        let seed = number << 16 | u64::from(hub);
        node.send_event("dev", &random_text(seed, EVENT_BYTES));
        node.create(&name);
        node.patch_desired(
            &name,
            &format!(r#"{{"text":"{}"}}"#, random_text(seed, 4000)),
        );
    }
}

fn assert_has_its_one_event(node: &mut Replica, hub: u16) {
    node.switch_to(group(hub));
    assert!(
        node.bodies() == [random_text(hub.into(), EVENT_BYTES)],
        "hub {hub}"
    );
    node.assert_invariants();
}

fn hub_numbers(node: &Replica) -> Vec<u16> {
    stored_hubs(&node.store)
        .unwrap()
        .iter()
        .map(|hub| hub.0)
        .collect()
}

#[test]
fn the_first_hub_adds_no_column_family_to_those_of_the_first_release() {
    let mut node = Replica::new();
    fill(&mut node, 0, 1);
    assert_eq!(node.store.shards(), []);
    assert_eq!(hub_numbers(&node), [0]);
}

#[test]
fn a_destroyed_hub_frees_its_space_at_once_and_its_neighbours_keep_their_data() {
    let mut node = Replica::new();
    for (hub, count) in [(0, 1), (1, 100), (2, 1)] {
        fill(&mut node, hub, count);
    }
    node.store.flush().unwrap();
    assert!(node.disk_bytes() > 10_000_000);
    for _ in 0..2 {
        destroy_hub(&node.store, HubId(1)).unwrap();
        // The twins alone had 400 KB.
        assert!(node.disk_bytes() < 300_000, "{}", node.disk_bytes());
    }
    let mut node = node.crashed();
    assert_eq!(hub_numbers(&node), [0, 2]);
    assert_has_its_one_event(&mut node, 0);
    assert_has_its_one_event(&mut node, 2);
    node.switch_to(group(1));
    assert_eq!(node.partition.dump(), []);
}

#[test]
fn another_hubs_export_delays_freeing_only_the_shared_tables() {
    let mut node = Replica::new();
    fill(&mut node, 1, 100);
    fill(&mut node, 2, 1);
    let export = node.partition.export().unwrap();
    destroy_hub(&node.store, HubId(1)).unwrap();
    assert!(node.disk_bytes() < 1_000_000, "{}", node.disk_bytes());
    drop(export);
    node.await_disk_bytes_below(200_000);
}

#[test]
fn retention_frees_a_hubs_space_while_its_neighbours_keep_events_of_the_same_flushes() {
    let mut node = Replica::new();
    for (hub, count) in [(0, 1), (2, 1), (1, 200)] {
        fill(&mut node, hub, count);
    }
    let flusher = node.partition.flusher();
    flusher.flush().unwrap();
    assert!(node.disk_bytes() > 20_000_000);
    node.run(TrimEvents {
        before: SequenceNumber(200),
    });
    flusher.flush().unwrap();
    node.await_disk_bytes_below(2_000_000);
    assert_has_its_one_event(&mut node, 0);
    assert_has_its_one_event(&mut node, 2);
}

#[test]
fn a_reader_that_outlives_its_hub_fails() {
    let mut node = Replica::new();
    fill(&mut node, 1, 2);
    node.run(TrimEvents {
        before: SequenceNumber(1),
    });
    let reader = node.reader();
    assert_eq!(reader.bounds().begin, SequenceNumber(1));
    destroy_hub(&node.store, HubId(1)).unwrap();
    let oldest = reader.oldest_enqueued_at();
    assert!(matches!(oldest, Err(PartitionError::EventMissing(_))));
}

#[test]
fn a_hub_reopens_at_its_last_flush_after_a_crash_or_from_copied_files() {
    let mut node = Replica::new();
    fill(&mut node, 1, 1);
    let flushed = node.partition.flusher().flush().unwrap();
    node.send_event("dev", "not flushed");
    let copy = TempDir::new().unwrap();
    node.store.copy_files(&copy.path().join("state")).unwrap();
    for mut node in [node.crashed(), Replica::in_directory(copy)] {
        assert_has_its_one_event(&mut node, 1);
        assert_eq!(node.partition.applied().position, flushed);
    }
}

#[test]
fn a_snapshot_goes_into_its_hubs_shard() {
    let mut source = Replica::new();
    let mut node = Replica::new();
    fill(&mut source, 3, 10);
    fill(&mut node, 3, 1);
    node.adopt(&source.export());
    node.assert_equals(&source);
    node.switch_to(group(0));
    destroy_hub(&node.store, HubId(3)).unwrap();
    node.await_disk_bytes_below(20_000);
}

#[test]
fn a_hub_is_listed_as_stored_if_only_a_shard_or_a_single_row_remains() {
    let mut node = Replica::new();
    Partition::destroy(&node.store, group(u16::MAX - 1)).unwrap();
    node.switch_to(group(4));
    let node = node.crashed();
    assert_eq!(hub_numbers(&node), [4, u16::MAX - 1]);
    for hub in stored_hubs(&node.store).unwrap() {
        destroy_hub(&node.store, hub).unwrap();
    }
    assert!(hub_numbers(&node.crashed()).is_empty());
}
