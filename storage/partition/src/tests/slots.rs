use bytes::Bytes;
use roost_model::{Level, Timestamp};

use super::support::Replica;
use crate::operation::{ChangeSlot, OperationBatch};
use crate::{LogPage, PartitionBackup, Payload, Position, SlotChange, SlotRefusal, Slots};

const NOW: Timestamp = Timestamp::from_secs(1000);

fn acquire(holder: &str) -> SlotChange {
    SlotChange::Acquire {
        holder: holder.to_owned(),
        timeline: 7,
        previous: None,
        restart: false,
        max_slots: 1,
    }
}

fn advance(timeline: u128, index: u64) -> SlotChange {
    SlotChange::Advance {
        holder: "one".to_owned(),
        timeline,
        index,
        replicated_at: Some(Timestamp(u64::MAX)),
    }
}

fn created() -> Slots {
    Slots::default()
        .changed("a", acquire("one"), 10, NOW)
        .unwrap()
}

#[test]
fn a_refused_change_of_a_slot_names_its_cause() {
    for (name, change, refusal) in [
        ("a", acquire("two"), SlotRefusal::InUse("one".to_owned())),
        ("b", acquire("two"), SlotRefusal::TooMany(1)),
        ("b", advance(7, 11), SlotRefusal::NotFound),
        ("a", advance(8, 11), SlotRefusal::OtherTimeline),
        ("a", advance(7, 21), SlotRefusal::PastEnd(20)),
    ] {
        assert_eq!(created().changed(name, change, 20, NOW), Err(refusal));
    }
}

#[test]
fn a_slots_index_never_decreases_and_is_kept_for_the_next_holder() {
    let slots = created().changed("a", advance(7, 5), 20, NOW).unwrap();
    assert_eq!(slots.by_name["a"].replicated_at, Some(NOW));
    let later = Timestamp::from_secs(1030);
    let slots = slots.changed("a", acquire("two"), 20, later).unwrap();
    assert_eq!(slots.lowest_index(), Some(10));
    assert!(slots.changed("a", advance(7, 15), 20, later).is_err());
}

#[test]
fn a_lost_slot_retains_no_entries_and_is_reacquired_at_the_end_of_the_log() {
    let lose = SlotChange::Lose {
        index: 10,
        cause: "full".to_owned(),
    };
    let slots = created().changed("a", lose.clone(), 20, NOW).unwrap();
    assert_eq!(slots.lowest_index(), None);
    assert_eq!(
        slots.live("a", 7),
        Err(SlotRefusal::Lost("full".to_owned()))
    );
    let slots = slots.changed("a", acquire("one"), 30, NOW).unwrap();
    let slots = slots.changed("a", lose, 31, NOW).unwrap();
    assert_eq!(slots.lowest_index(), Some(30));
}

#[test]
fn slots_are_in_snapshots_and_not_in_backups() {
    let mut replica = Replica::new();
    replica.create("dev");
    let reader = replica.reader();
    let count_rows = || {
        let mut backup = PartitionBackup::new(reader.partition());
        let mut export = reader.base_rows().unwrap();
        let mut count = 0;
        while let Some(chunk) = export.next_chunk().unwrap() {
            count += backup.read_rows(chunk).unwrap().len();
        }
        assert_eq!(backup.position(), reader.position());
        count
    };
    let rows = count_rows();
    let index = reader.position().unwrap().index;
    replica.run(ChangeSlot {
        name: "a".to_owned(),
        change: acquire("one"),
    });
    assert_eq!(count_rows(), rows);
    replica.assert_invariants();
    let mut copy = Replica::new();
    copy.adopt(&replica.export());
    assert_eq!(copy.reader().slots().unwrap().lowest_index(), Some(index));
}

#[test]
fn a_log_page_has_a_stable_encoding() {
    let position = |index| Position { index, term: 2 };
    let batch = OperationBatch {
        at: Timestamp(9),
        operations: Vec::new(),
        hub: None,
    };
    let mut page = LogPage::default();
    page.push(position(4), Bytes::new()).unwrap();
    page.push(position(5), batch.encode_at(Level::FIRST))
        .unwrap();
    let bytes = [1, 2, 4, 2, 0, 0, 5, 2, 1, 9, 4, 1, 9, 0, 0, 0, 0, 0];
    assert_eq!(page.encode()[..], bytes);
    assert_eq!(LogPage::decode(&bytes).unwrap(), page);
    assert_eq!(page.entries.remove(0).into_payload().1, Payload::Blank);
}
