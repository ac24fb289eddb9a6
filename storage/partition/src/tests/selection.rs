//! Compares reads through the index of topics with full scans, and looks up retained messages.

use bytes::{Bytes, BytesMut};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use roost_model::plain::{EventSelection, Publish, RetainedCursor, TopicRange, topic_matches};
use roost_model::{
    ConnectionEpoch, IdentityRecord, Level, MessageSource, Origin, Record, SequenceNumber,
    encode_record,
};

use super::backups::{TARGET, restored};
use super::support::{GROUP, Replica, SAS, id, one_shot};
use crate::TrimEvents;
use crate::table::{self, window};

const TOPICS: [&str; 4] = ["a", "a/b", "a/c/b", "x/b"];

#[derive(Debug, Clone)]
enum Step {
    /// A batch of runs: an index into [`TOPICS`], or beyond it for telemetry, and a length.
    Send(Vec<(usize, usize)>),
    Trim(u64),
    Upgrade,
    Restart,
    Snapshot,
    Restore,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        20 => prop::collection::vec((0usize..6, prop_oneof![3 => 1usize..3, 1 => 30usize..70]), 1..4)
            .prop_map(Step::Send),
        2 => (0u64..100).prop_map(Step::Trim),
        4 => Just(Step::Upgrade),
        2 => Just(Step::Restart),
        1 => Just(Step::Snapshot),
        1 => Just(Step::Restore),
    ]
}

fn fleet(level: Level) -> Replica {
    let mut replica = Replica::new();
    replica.level = level;
    replica.create("one");
    replica.create("two");
    replica
}

fn device(replica: &Replica, name: &str) -> IdentityRecord {
    replica.reader().identity(&id(name)).unwrap().unwrap()
}

fn publish(sender: &IdentityRecord, topic: &str, retained_bytes: usize) -> Bytes {
    let origin = Origin {
        identity: &sender.identity,
        generation: sender.generation,
        auth: SAS,
        source: MessageSource::Telemetry,
        epoch: ConnectionEpoch(0),
        sequence: 0,
    };
    let publish = Publish {
        topic: topic.to_owned(),
        qos: 1,
        retain: retained_bytes > 0,
        payload: vec![0; retained_bytes].into(),
        ..Publish::default()
    };
    let mut out = BytesMut::new();
    encode_record(&mut out, &origin, &publish.into_event());
    out.freeze()
}

fn send(replica: &mut Replica, runs: &[(usize, usize)]) {
    let senders = [device(replica, "one"), device(replica, "two")];
    let mut records = Vec::new();
    for &(index, length) in runs {
        let record = match TOPICS.get(index) {
            Some(topic) => publish(&senders[0], topic, 0),
            None => one_shot(&senders[index % 2], "x"),
        };
        records.extend(vec![record; length]);
    }
    assert_eq!(replica.append(&records).exceptions, []);
}

/// Returns all events that pages of `max_events` contain.
fn read(
    replica: &Replica,
    selection: &EventSelection,
    max_events: usize,
) -> Vec<(SequenceNumber, Record)> {
    let reader = replica.reader();
    let mut range = SequenceNumber::FIRST..reader.bounds().next;
    let mut events = Vec::new();
    while !range.is_empty() {
        let (batches, next) = reader
            .select_events(selection, range.clone(), max_events, 2000)
            .unwrap();
        assert!(next > range.start);
        events.extend(batches.iter().flat_map(|it| it.iter().map(Result::unwrap)));
        range.start = next;
    }
    events
}

fn of_filter(filter: &str) -> EventSelection {
    let mut selection = EventSelection::default();
    selection.add_filter(filter, true);
    selection
}

fn assert_nothing_is_missed(replica: &Replica, max_events: usize) {
    let batches = replica
        .reader()
        .events(SequenceNumber::FIRST, usize::MAX, usize::MAX)
        .unwrap();
    let all = Vec::from_iter(batches.iter().flat_map(|it| it.iter().map(Result::unwrap)));
    let check = |selection: EventSelection, is_wanted: &dyn Fn(&Record) -> bool| {
        let wanted = |events: &[(SequenceNumber, Record)]| {
            let wanted = events.iter().filter(|(_, record)| is_wanted(record));
            Vec::from_iter(wanted.map(|(sequence, _)| *sequence))
        };
        let found = read(replica, &selection, max_events);
        assert_eq!(wanted(&found), wanted(&all), "{selection:?}");
    };
    let matches = |filter: &str, record: &Record| {
        Publish::of(record).is_some_and(|publish| topic_matches(filter, &publish.topic))
    };
    for filter in ["a", "a/#", "+/b", "a/+/b"] {
        check(of_filter(filter), &|record| matches(filter, record));
    }
    let mut mixed = of_filter("x/b");
    let absent = (0..200).map(|number| id(&format!("absent-{number}")).device);
    mixed.devices.extend(absent.chain([id("two").device]));
    check(mixed, &|record| {
        matches("x/b", record) || record.identity_key() == b"two"
    });
    let telemetry = EventSelection {
        all_telemetry: true,
        ..EventSelection::default()
    };
    check(telemetry, &|record| Publish::of(record).is_none());
}

/// Returns the second byte of the key suffix, and the version, of each row of the index.
fn index_rows(replica: &Replica) -> Vec<(u8, u8)> {
    let rows = replica.partition.dump().into_iter();
    rows.filter(|(number, suffix, _)| *number == table::PARTITION.0 && suffix[0] == window::TAG)
        .map(|(_, suffix, value)| (suffix[1], value[0]))
        .collect()
}

fn run(steps: Vec<Step>, max_events: usize) {
    let mut replica = fleet(Level::V0_4);
    let mut group = GROUP;
    let mut is_upgraded = false;
    for step in steps {
        match step {
            Step::Send(runs) => send(&mut replica, &runs),
            Step::Trim(count) => {
                let before = SequenceNumber(replica.reader().bounds().begin.get() + count);
                replica.run(TrimEvents { before });
            }
            Step::Upgrade => replica.level = Level::V0_5,
            Step::Restart => replica.switch_to(group),
            Step::Snapshot => replica.adopt(&replica.export()),
            Step::Restore => {
                replica = restored(&mut replica, |_, _| {});
                group = TARGET;
            }
        }
        is_upgraded |= replica.level == Level::V0_5;
        let is_of_level_7 = |(bucket, version): &(u8, u8)| *bucket <= 64 && *version == 1;
        assert!(is_upgraded || index_rows(&replica).iter().all(is_of_level_7));
        assert_nothing_is_missed(&replica, max_events);
    }
    if group == GROUP {
        let mut replayed = Replica::new();
        replayed
            .partition
            .apply_entries(replica.log.clone())
            .unwrap();
        replayed.assert_equals(&replica);
    }
    replica.run(TrimEvents {
        before: SequenceNumber(u64::MAX),
    });
    assert_eq!(index_rows(&replica), []);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, rng_seed: RngSeed::Fixed(8), ..ProptestConfig::default() })]

    #[test]
    fn a_selection_has_every_wanted_event_once_and_in_order(
        steps in prop::collection::vec(step(), 10..30),
        max_events in 3usize..50,
    ) {
        run(steps, max_events);
    }
}

#[test]
fn only_the_blocks_of_a_topic_are_read_also_after_a_restart() {
    let mut replica = fleet(Level::V0_5);
    for _ in 0..5 {
        send(&mut replica, &[(0, 100), (3, 1), (5, 100)]);
    }
    // This event is in the open window.
    send(&mut replica, &[(3, 1)]);
    for _ in 0..2 {
        assert_eq!(read(&replica, &of_filter("x/#"), 512).len(), 5 * 32 + 1);
        assert_eq!(read(&replica, &of_filter("a/+/b"), 512), []);
        replica.switch_to(GROUP);
    }
}

#[test]
fn retained_messages_are_found_in_the_order_of_their_ranges_across_pages() {
    let mut replica = fleet(Level::V0_5);
    let topics = Vec::from_iter((0..30).map(|number| format!("t/{number:02}/{}", number % 3)));
    for (number, topic) in topics.iter().enumerate() {
        let sender = replica.create(&format!("d{number}"));
        let appended = replica.append(&[publish(&sender, topic, 100_000)]);
        assert_eq!(appended.exceptions, []);
    }
    let prefix = |prefix: &str, filter: &str| TopicRange::Prefix {
        prefix: prefix.to_owned(),
        filters: vec![filter.to_owned()],
    };
    let ranges = [
        TopicRange::Exact("t/29/2".into()),
        prefix("t/0", "t/+/1"),
        prefix("t/0", "t/+/2"),
        TopicRange::Exact("t/00".into()),
        prefix("t/", "t/+/0"),
        prefix("t/", "t/#"),
        TopicRange::Exact("t/00/0".into()),
    ];
    let mut found = Vec::new();
    let mut at = RetainedCursor::default();
    while at.range < ranges.len() {
        let rest = &ranges[at.range..];
        let page = replica.reader().find_retained(rest, at.after.as_deref());
        let page = page.unwrap();
        assert!(page.rows.len() <= 11);
        let rows = page.rows.into_iter();
        found.extend(rows.map(|(range, row)| (at.range + range, row.topic)));
        at.range += page.next.range;
        at.after = page.next.after;
    }
    let mut expected = Vec::new();
    for (index, range) in ranges.iter().enumerate() {
        let matching = topics.iter().filter(|topic| range.contains(topic));
        expected.extend(matching.map(|topic| (index, topic.clone())));
    }
    assert_eq!(found, expected);
}
