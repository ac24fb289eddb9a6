//! Reports on counters whose messages lie outside the range.

use std::time::Duration;

use roost_model::body::Decoders;
use roost_model::telemetry::{Aggregate, Caveat, Measurement, ReadingQuery, Source};
use roost_model::{DeviceId, Level, Status, Timestamp};

use super::support::{PARTITION, Replica, id, one_shot, update};
use crate::{Gaps, ReportRun, UpdateIdentity};

const DAY: Duration = Duration::from_hours(24);

#[test]
fn a_counter_that_is_silent_in_the_range_is_interpolated_or_named() {
    let mut replica = Replica::new();
    replica.level = Level::V0_8;
    let partitions = PARTITION.0 + 1;
    let mut names = (0..)
        .map(|number| format!("d{number}"))
        .filter(|it| roost_model::partition_of(&id(it).device, partitions) == PARTITION);
    let [steady, silent, retired, lamp] = [(); 4].map(|()| replica.create(&names.next().unwrap()));
    let start = replica.now;
    let day = |number: u32| start.saturating_add(number * DAY);
    let send = |replica: &mut Replica, number, messages: &[_]| {
        replica.now = Timestamp(day(number).0 - 1);
        assert_eq!(replica.append(messages).exceptions, []);
    };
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
    let report = |replica: &Replica, devices: &[&DeviceId]| {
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
        let hub = (partitions, Gaps::default());
        let mut run =
            ReportRun::new(&replica.reader(), hub, query.clone(), Decoders::default()).unwrap();
        let report = std::iter::repeat_with(|| run.step().unwrap())
            .flatten()
            .next()
            .unwrap();
        let rows = report.rows(&query, day(30)).into_iter();
        let rows = rows.map(|it| (it.value(Aggregate::Increase).unwrap(), it.is_complete));
        (Vec::from_iter(rows), report.count(Caveat::SilentCounter))
    };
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
