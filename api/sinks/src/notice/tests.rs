use serde_json::json;

use super::*;
use crate::tests::{endpoint, hub, message};

const SINCE: &str = "2026-01-05T13:02:00Z";

fn event(device: &str, label: &str, fields: &Value) -> RoutedMessage {
    let mut body = json!({"rule": "too-warm", "severity": "warning", "since": SINCE});
    body.as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    let mut event = message(device, &[], &body.to_string());
    event.enrichments = vec![
        (LABEL_KEY.to_owned(), label.to_owned()),
        ("floor".to_owned(), "$twin.tags.floor".to_owned()),
    ];
    event
}

fn notice(events: &[RoutedMessage]) -> Notice {
    let style = Style::parse(&endpoint(
        json!({"timeZone": "Europe/Berlin", "dashboardUrl": "https://roost.example"}),
    ));
    style
        .unwrap()
        .notice(&hub(), events, Timestamp::parse_iso(SINCE).unwrap())
}

#[test]
fn open_and_critical_alarms_come_first_and_each_alarm_takes_one_line() {
    let door = json!({"rule": "door", "values": {"$body.state": "open"}, "sensor": "back"});
    let mut closed = door.clone();
    (closed["clearedTime"], closed["reason"]) =
        ("2026-01-05T13:02:03Z".into(), "conditionCleared".into());
    let found = notice(&[
        event(
            "pump-3",
            "$twin.tags.label",
            &json!({"rule": "silent", "silentFor": "15m", "since": "2026-01-04T13:00:00Z"}),
        ),
        event("shop-1", "", &door),
        event("shop-1", "", &closed),
        event(
            "shop-2",
            "",
            &json!({"clearedTime": "2026-01-05T13:27:00Z", "reason": "ruleDeleted"}),
        ),
        event(
            "shop-7",
            "Meat freezer",
            &json!({"severity": "critical", "values": {"measurement('temperature')": -6.5}, "unit": "°C"}),
        ),
    ]);
    assert_eq!(found.subject, "[hub] too-warm: Meat freezer and 3 more");
    assert_eq!(
        found.body(),
        "RAISED   14:02 CET  critical  too-warm  Meat freezer (shop-7)  temperature -6.5 °C\n\
         RAISED   2026-01-04 14:00 CET  warning   silent  pump-3  no telemetry for 15m\n\
         CLEARED  14:02 CET  warning   door  shop-1  sensor back  state \"open\"  after 3 seconds\n\
         CLEARED  14:27 CET  warning   too-warm  shop-2  after 25 minutes (ruleDeleted)\n\
         https://roost.example/#/alarms"
    );
}

#[test]
fn a_label_adds_no_line_link_or_mention() {
    let label = "a\r\nBcc: x@y.com <!channel> ``` [b](https://10.0.0.1) 1.5\u{2028}";
    let found = notice(&[event("d", label, &json!({}))]);
    let expected = "a  Bcc: x＠y․com ‹!channel› ''' [b](https∶//10.0.0.1) 1.5 ";
    assert_eq!(found.subject, format!("[hub] too-warm: {expected}"));
    assert!(found.lines[0].contains(expected), "{found:?}");
}

#[test]
fn the_largest_notice_fits_every_chat_and_counts_every_alarm() {
    let long = "<".repeat(1000);
    for label in ["", &long] {
        let events = Vec::from_iter((0..5000).map(|number| {
            let rule = format!("{:r<64}", number % 50);
            event(
                &format!("{number:d<128}"),
                label,
                &json!({"rule": rule, "sensor": label}),
            )
        }));
        let found = notice(&events);
        assert!(
            found.subject.len() + found.body().len() + MAX_URL_BYTES + 100 < 4000,
            "{found:?}"
        );
        let count = |line: &String| match line.split_once(" more of ") {
            Some((start, _)) => start.rsplit(' ').next().unwrap().parse().unwrap(),
            None => 1,
        };
        assert_eq!(found.lines.iter().map(count).sum::<usize>(), events.len());
    }
}
