use roost_model::SequenceNumber;

use super::support::Replica;
use crate::{Checkpoint, DeleteCheckpoint, Rejection, SetCheckpoint};

fn set(group: &str, sequence: u64) -> SetCheckpoint {
    SetCheckpoint {
        group: group.into(),
        sequence: SequenceNumber(sequence),
    }
}

fn with_five_events() -> Replica {
    let mut replica = Replica::new();
    replica.create("dev");
    replica.attach("dev");
    for _ in 0..5 {
        replica.send_event("dev", "x");
    }
    replica
}

#[test]
fn each_group_has_its_own_checkpoint() {
    let mut replica = with_five_events();
    replica.run(set("$Default", 3));
    let updated_at = replica.now;
    replica.run(set("billing", 4));
    let reader = replica.reader();
    let expected = Checkpoint {
        sequence: SequenceNumber(3),
        updated_at,
    };
    assert_eq!(reader.checkpoint("$Default").unwrap(), Some(expected));
    assert_eq!(reader.checkpoint("nobody").unwrap(), None);
    let groups: Vec<_> = reader.checkpoints().unwrap().into_keys().collect();
    assert_eq!(groups, ["$Default", "billing"]);
}

#[test]
fn a_checkpoint_can_be_rewound_and_deleted() {
    let mut replica = with_five_events();
    replica.run(set("g", 4));
    assert!(replica.execute(set("g", 0)).is_ok());
    assert_eq!(
        replica
            .reader()
            .checkpoint("g")
            .unwrap()
            .unwrap()
            .sequence
            .get(),
        0
    );
    let delete = DeleteCheckpoint { group: "g".into() };
    assert_eq!(replica.execute(delete.clone()), Ok(()));
    assert_eq!(replica.execute(delete), Ok(()));
    assert_eq!(replica.reader().checkpoint("g").unwrap(), None);
}

#[test]
fn a_checkpoint_past_the_end_or_of_a_nameless_group_is_refused() {
    let mut replica = with_five_events();
    // A checkpoint at the end would skip the next event.
    assert_eq!(replica.reject(set("g", 5)), Rejection::InvalidCheckpoint);
    assert_eq!(replica.reject(set("", 1)), Rejection::InvalidCheckpoint);
    assert_eq!(
        replica.reject(set(&"g".repeat(51), 1)),
        Rejection::InvalidCheckpoint
    );
    assert!(replica.reader().checkpoints().unwrap().is_empty());
}
