//! The table of latest values and open alarms.

use roost_model::telemetry::{FleetOrder, FleetQuery, SensorRow};

use super::leader::{Leader, spec};
use super::{TOO_WARM, id, one_shot};
use crate::FleetTable;

/// Returns all rows as `DEVICE=VALUE`. Reads pages of two, and allows each query the least work.
fn rows(table: &mut FleetTable, leader: &Leader, set: impl FnOnce(&mut FleetQuery)) -> String {
    let mut query = FleetQuery {
        fields: vec!["t".to_owned()],
        order: FleetOrder::Field(0),
        ..FleetQuery::default()
    };
    query.range.limit = 2;
    set(&mut query);
    let mut rows = Vec::new();
    loop {
        let page = table
            .query(
                &leader.replica.reader(),
                (&query, &[]),
                leader.replica.now,
                &|| false,
            )
            .unwrap();
        if !page.is_complete {
            continue;
        }
        for (_, SensorRow { row, .. }) in &page.rows.items {
            rows.push(format!(
                "{}={}",
                row.device,
                row.values[0].as_ref().map_or("", |it| &it.json)
            ));
        }
        match page.rows.cursor() {
            Some(cursor) => query.range.after = cursor.to_vec(),
            None => return rows.join(" "),
        }
    }
}

#[test]
fn the_table_has_the_values_that_arrive_after_the_clock_is_set_back() {
    let mut leader = Leader::new(&["a", "b", "b/m"]);
    leader.replica.now.0 -= 600_000;
    leader.send("a", 1);
    leader.send("b/m", 2);
    assert_eq!(rows(&mut FleetTable::default(), &leader, |_| ()), "a=1 b=2");
}

#[test]
fn the_table_has_the_newest_value_of_each_device_however_many_events_follow_it() {
    let mut leader = Leader::new(&["a", "b", "c", "d", "e"]);
    leader.save(&spec(TOO_WARM, 0, ""));
    let chatter = |leader: &mut Leader| {
        let record = leader.replica.reader().identity(&id("e")).unwrap().unwrap();
        leader
            .replica
            .append(&vec![one_shot(&record, r#"{"t":2}"#); 6000]);
    };
    for (name, value) in [("a", "1"), ("a", "-3"), ("b", r#""10""#), ("c", "nan")] {
        leader.send_body(name, &format!(r#"{{"t":{value}}}"#));
    }
    leader.send_body("a", r#"{"h":50}"#);
    chatter(&mut leader);
    leader.run();
    let table = &mut FleetTable::default();
    assert_eq!(rows(table, &leader, |_| ()), r#"a=-3 e=2 b="10" c=null d="#);
    assert_eq!(
        rows(table, &leader, |it| it.only_with_alarms = true),
        r#"b="10""#
    );
    leader.send("a", 5);
    chatter(&mut leader);
    leader.recreate("b");
    assert_eq!(
        rows(table, &leader, |it| it.is_descending = true),
        "a=5 e=2 b= c=null d="
    );
    let humidity = rows(table, &leader, |query| {
        query.fields = vec!["h".to_owned()];
        query.condition = "deviceId = 'a'".to_owned();
    });
    assert_eq!(humidity, "a=50");
}

#[test]
fn a_large_table_finds_quiet_devices_and_follows_the_registry() {
    let names = Vec::from_iter((0..1000).map(|number| format!("d{number}")));
    let mut leader = Leader::new(&Vec::from_iter(names.iter().map(String::as_str)));
    names[..100].iter().for_each(|name| leader.send(name, 1));
    let record = leader
        .replica
        .reader()
        .identity(&id("d0"))
        .unwrap()
        .unwrap();
    for _ in 0..55 {
        leader
            .replica
            .append(&vec![one_shot(&record, r#"{"t":2}"#); 1000]);
    }
    let table = &mut FleetTable::default();
    let count = |table: &mut FleetTable, leader: &Leader| {
        rows(table, leader, |it| it.range.limit = 1000)
            .matches("=1")
            .count()
    };
    assert_eq!(count(table, &leader), 99);
    leader.replica.create("new");
    leader.send("new", 1);
    assert_eq!(count(table, &leader), 100);
}
