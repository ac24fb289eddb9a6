//! Golden bytes of the commands of a standby and of a failover.

use bytes::Bytes;
use roost_model::{Level, Timestamp};

use super::hex;
use crate::{Command, Envelope, LogEntry, Position, SiteCommand};

fn replay(command: Bytes) -> SiteCommand {
    let position = Position { index: 5, term: 2 };
    SiteCommand::Replay {
        epoch: 3,
        first_index: 5,
        entries: vec![LogEntry::new(position, Some(Timestamp(9)), command)],
        replicated_at: Some(Timestamp(77)),
    }
}

#[test]
fn site_commands_have_a_stable_encoding_and_need_level_8() {
    let epoch = 3;
    let timeline = 300;
    let promote = SiteCommand::Promote {
        epoch,
        timeline,
        is_forced: true,
    };
    for (command, golden) in [
        (SiteCommand::Seal { epoch, timeline }, "0003fb2c01"),
        (SiteCommand::Stop { epoch }, "0103"),
        (replay("ab".into()), "0203050105020109026162014d"),
        (promote, "0303fb2c0101"),
        (SiteCommand::FinishPromotion { epoch }, "0403"),
        (SiteCommand::Fork { epoch }, "0503"),
    ] {
        let command = Command::from(command);
        assert_eq!(command.level(), Level::V0_5);
        let envelope = Envelope {
            at: Timestamp(1000),
            commands: vec![command],
            hub: None,
        };
        let bytes = envelope.encode_at(Level::V0_5);
        assert_eq!(hex(&bytes), format!("08fbe80301190d{golden}00"));
        assert_eq!(Envelope::decode(&bytes), Ok(envelope));
    }
}

#[test]
fn the_size_hint_of_a_replay_includes_its_entries() {
    let command = Command::from(replay(vec![0; 60_000].into()));
    assert!(command.size_hint() > 60_000);
}
