//! Reports on counters whose messages lie outside the range.

use std::time::Duration;

use bytes::Bytes;
use roost_model::body::Decoders;
use roost_model::telemetry::{Aggregate, Caveat, Measurement, ReadingQuery, Source};
use roost_model::{DeviceId, IdentityRecord, Level, Precondition, Status, Timestamp};

use super::support::{PARTITION, Replica, id, one_shot, update};
use crate::{DeleteIdentity, Gaps, ReportRun, TrimEvents, UpdateIdentity};

pub(super) const DAY: Duration = Duration::from_hours(24);
pub(super) const PARTITIONS: u16 = PARTITION.0 + 1;

pub(super) fn day(number: u32) -> Timestamp {
    Timestamp(1_800_000_000_000).saturating_add(number * DAY)
}

pub(super) fn replica_with_devices<const N: usize>() -> (Replica, [IdentityRecord; N]) {
    let mut replica = Replica::new();
    (replica.level, replica.now) = (Level::V0_8, day(0));
    let mut names = (0..)
        .map(|number| format!("d{number}"))
        .filter(|it| roost_model::partition_of(&id(it).device, PARTITIONS) == PARTITION);
    let devices = [(); N].map(|()| replica.create(&names.next().unwrap()));
    (replica, devices)
}

fn send(replica: &mut Replica, number: u32, messages: &[Bytes]) {
    replica.now = Timestamp(day(number).0 - 1);
    assert_eq!(replica.append(messages).exceptions, []);
}

/// Returns the increase and completeness of the tenth day, and the number of silent counters.
fn report(replica: &Replica, devices: &[&DeviceId]) -> (Vec<(f64, bool)>, u64) {
    let query = ReadingQuery {
        measurement: Measurement {
            sources: vec![Source {
                path: "kwh".to_owned(),
                ..Source::default()
            }],
            ..Measurement::default()
        },
        times: day(10)..day(11),
        has_increase: true,
        devices: devices.iter().copied().cloned().collect(),
        ..ReadingQuery::default()
    };
    let hub = (PARTITIONS, Gaps::default(), Timestamp::NEVER);
    let mut run = ReportRun::new(
        &replica.reader(),
        hub,
        query.clone(),
        (Decoders::default(), day(30)),
    )
    .unwrap();
    let report = std::iter::repeat_with(|| run.step().unwrap())
        .flatten()
        .next()
        .unwrap();
    let rows = report.rows(&query, day(30)).into_iter();
    let rows = rows.map(|it| (it.value(Aggregate::Increase).unwrap(), it.is_complete));
    (Vec::from_iter(rows), report.count(Caveat::SilentCounter))
}

#[test]
fn a_counter_that_is_silent_in_the_range_is_interpolated_or_named() {
    let (mut replica, [steady, silent, retired, lamp]) = replica_with_devices();
    send(
        &mut replica,
        1,
        &[
            one_shot(&silent, r#"{"kwh":100}"#),
            one_shot(&lamp, r#"{"on":true}"#),
        ],
    );
    send(&mut replica, 2, &[one_shot(&silent, "offline")]);
    send(&mut replica, 3, &[one_shot(&retired, r#"{"kwh":7}"#)]);
    replica.update(UpdateIdentity {
        status: Status::Disabled,
        ..update(&retired)
    });
    for number in 10..=11 {
        send(
            &mut replica,
            number,
            &[one_shot(&steady, &format!(r#"{{"kwh":{number}}}"#))],
        );
    }
    assert_eq!(report(&replica, &[]), (vec![(1.0, false)], 1));
    assert_eq!(
        report(&replica, &[&steady.identity.device]),
        (vec![(1.0, true)], 0)
    );
    assert_eq!(report(&replica, &[&silent.identity.device]), (vec![], 1));

    println!("its next reading fills the gap, and the disabled device is not missed");
    send(&mut replica, 21, &[one_shot(&silent, r#"{"kwh":300}"#)]);
    assert_eq!(report(&replica, &[]), (vec![(11.0, true)], 0));
}

#[test]
fn deleting_a_silent_meter_does_not_complete_the_rows_that_it_has_missed() {
    for (body, deleted_on, is_complete) in [
        (r#"{"kwh":100}"#, 20, false),
        (r#"{"kwh":100}"#, 9, true),
        (r#"{"on":true}"#, 20, true),
    ] {
        let (mut replica, [steady, gone]) = replica_with_devices();
        send(&mut replica, 1, &[one_shot(&gone, body)]);
        for number in 9..=20 {
            let reading = format!(r#"{{"kwh":{number}}}"#);
            send(&mut replica, number, &[one_shot(&steady, &reading)]);
            if number == deleted_on {
                replica.run(DeleteIdentity {
                    identity: gone.identity.clone(),
                    precondition: Precondition::Any,
                });
            }
        }
        assert_eq!(report(&replica, &[]).0, [(1.0, is_complete)]);
        assert_eq!(
            report(&replica, &[&steady.identity.device]).0,
            [(1.0, true)]
        );

        let remembered =
            |replica: &Replica| replica.reader().deleted_devices(&[], 9).unwrap().len();
        assert_eq!(remembered(&replica), 1);
        let before = replica.reader().bounds().next;
        replica.run(TrimEvents { before });
        assert_eq!(remembered(&replica), 0);
    }
}
