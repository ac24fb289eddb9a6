//! Golden bytes of the operations of a standby and of a failover.

use bytes::Bytes;
use roost_model::{Level, Timestamp};

use crate::operation::{Operation, OperationBatch};
use crate::{ChangeSite, LogEntry, Position};

fn replay(operation: Bytes) -> ChangeSite {
    let position = Position { index: 5, term: 2 };
    ChangeSite::Replay {
        epoch: 3,
        first_index: 5,
        entries: vec![LogEntry::new(position, Some(Timestamp(9)), operation)],
        replicated_at: Some(Timestamp(77)),
    }
}

#[test]
fn site_operations_have_a_stable_encoding() {
    let epoch = 3;
    let timeline = 300;
    let promote = ChangeSite::Promote {
        epoch,
        timeline,
        is_forced: true,
    };
    for (operation, golden) in [
        (ChangeSite::Seal { epoch, timeline }, "0003fb2c01"),
        (ChangeSite::Stop { epoch }, "0103"),
        (replay("ab".into()), "0203050105020109026162014d"),
        (promote, "0303fb2c0101"),
        (ChangeSite::FinishPromotion { epoch }, "0403"),
        (ChangeSite::Fork { epoch }, "0503"),
    ] {
        let operation = Operation::from(operation);
        let batch = OperationBatch {
            at: Timestamp(1000),
            operations: vec![operation],
            hub: None,
        };
        let bytes = batch.encode_at(Level::V0_5);
        assert_eq!(hex::encode(&bytes), format!("08fbe80301190d{golden}00"));
        assert_eq!(OperationBatch::decode(&bytes), Ok(batch));
    }
}

#[test]
fn the_size_hint_of_a_replay_includes_its_entries() {
    let operation = Operation::from(replay(vec![0; 60_000].into()));
    assert!(operation.size_hint() > 60_000);
}
