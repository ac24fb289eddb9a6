//! The rows of lanes.

use roost_model::routing::{LaneId, LaneRecord, Seal};
use roost_model::{ETag, SequenceNumber, Timestamp};

use super::support::Replica;
use crate::{DeleteLane, SaveLane, StoredLane};

fn lane(id: u64, next: u64, sealed_up_to: Option<u64>) -> StoredLane {
    let seal = sealed_up_to.map(|end| Seal {
        first: SequenceNumber(next),
        first_enqueued_at: Timestamp(1),
        end: SequenceNumber(end),
    });
    StoredLane {
        id: LaneId(id),
        routing: ETag(1),
        record: LaneRecord {
            next: SequenceNumber(next),
            seal,
            ..LaneRecord::default()
        },
    }
}

#[test]
fn a_late_save_takes_back_neither_a_place_nor_a_seal() {
    let mut replica = Replica::new();
    let steps = [
        (lane(1, 5, None), lane(1, 5, None)),
        (lane(1, 5, Some(9)), lane(1, 5, Some(9))),
        (lane(1, 5, None), lane(1, 5, Some(9))),
        (lane(1, 9, None), lane(1, 9, None)),
        (lane(1, 5, Some(9)), lane(1, 9, None)),
    ];
    for (saved, stored) in steps {
        replica.run(SaveLane(saved));
        assert_eq!(replica.reader().lanes().unwrap(), [stored]);
    }
    replica.run(SaveLane(lane(2, 0, None)));
    replica.run(DeleteLane(LaneId(1)));
    assert_eq!(replica.reader().lanes().unwrap(), [lane(2, 0, None)]);
}
