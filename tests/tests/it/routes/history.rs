//! A device's history, compared with the same events in PostgreSQL.

use reqwest::Method;
use roost_harness::{Target, until};
use serde_json::{Value, json};

use super::{TIMEOUT, hub, route_all_to, send, target, until_caught_up};
use crate::fixture::{Publish, TestCluster, TestDevice};

const PATH: &str = "/devices/pump/telemetry";
const SERIES: &str = "/series?field=env.t&step=1s&aggregate=avg,min,max,sum,count,last";
const SQL: &str = "sql SELECT json_agg(points ORDER BY time) FROM (\
    SELECT to_char(date_bin('1s', enqueued_at, 'epoch') AT TIME ZONE 'UTC', 'YYYY-MM-DD\"T\"HH24:MI:SS') AS time, \
    avg(t), min(t), max(t), sum(t), count(t), (array_agg(t ORDER BY sequence DESC))[1] AS last \
    FROM (SELECT *, (body #>> '{env,t}')::float8 AS t FROM events) AS numbers \
    WHERE t IS NOT NULL GROUP BY 1) AS points";

async fn get(hub: &TestCluster, rest: &str) -> Value {
    hub.call(Method::GET, &format!("{PATH}{rest}"), None).await
}

async fn refusal(hub: &TestCluster, path: &str, status: u16) -> String {
    let response = hub.request(Method::GET, path).send().await.unwrap();
    assert_eq!(response.status(), status, "{path}");
    response.text().await.unwrap()
}

async fn roost(hub: &TestCluster, line: &str) -> String {
    let arguments: Vec<_> = line.split(' ').collect();
    hub.operator(1).run(&arguments).await.unwrap()
}

/// Sends readings until they span three steps, and compares their aggregates.
async fn compare_with_date_bin(hub: &TestCluster, device: &TestDevice, table: &mut Target) {
    let readings = [1.25, -7.5, 40.0, 3.0].map(|t| json!({"env": {"t": t}}).to_string());
    let series = until("three steps", TIMEOUT, async || {
        send(hub, device, &[], &readings).await;
        let series = get(hub, SERIES).await;
        if series["points"][2].is_null() {
            Err(series.to_string())
        } else {
            Ok(series)
        }
    });
    let series = series.await.unwrap();
    until_caught_up(hub, "postgresql").await;
    let rows = table.call(SQL).await.unwrap();
    let rows: Vec<Value> = serde_json::from_str(rows.as_str().unwrap()).unwrap();
    let points = series["points"].as_array().unwrap();
    assert_eq!(points.len(), rows.len());
    for (point, row) in points.iter().zip(&rows) {
        assert_eq!(
            point["time"],
            format!("{}.0000000Z", row["time"].as_str().unwrap())
        );
        for name in ["avg", "min", "max", "sum", "count", "last"] {
            assert_eq!(
                point[name].as_f64(),
                row[name].as_f64(),
                "{name} of {point}"
            );
        }
    }
}

/// Sends more events than one window of the index holds, from another device of the same partition.
async fn fill_partition_of(hub: &TestCluster, device: &TestDevice) {
    let mut neighbour = hub.device("n").await;
    let mut number = 0;
    while neighbour.partition != device.partition {
        number += 1;
        neighbour = hub.device(&format!("n{number}")).await;
    }
    let (mut connection, _) = hub.connack(1, &neighbour);
    for _ in 0..17 {
        for id in 1..=1000 {
            let mut publish = Publish::new(&neighbour.topic(), format!("{id:04}"));
            publish.id = id;
            connection.send(&publish.bytes());
        }
        (1..=1000).for_each(|id| connection.expect_ack(id).unwrap());
    }
}

async fn check_commands(hub: &TestCluster, newest: &Value) {
    let csv = roost(hub, "telemetry pump --last 2 --csv").await;
    assert_eq!(csv.lines().count(), 3, "{csv}");
    assert!(csv.contains(",'=1+1,,,,"), "{csv}");
    assert!(
        roost(hub, "telemetry pump --latest --csv")
            .await
            .contains("env.t,3.0,")
    );
    let series = roost(
        hub,
        "telemetry pump --field env.t --step 1h --aggregate min,max --csv",
    )
    .await;
    assert!(series.starts_with("time,field,min,max\n"), "{series}");

    let all = roost(hub, "telemetry pump --since 1h --json").await;
    assert_eq!(
        roost(hub, "monitor-events --device pump --since 1h --json").await,
        all
    );
    let last = roost(hub, "monitor-events --device pump --last 1 --json").await;
    assert_eq!(last.lines().next(), all.lines().next_back());
    let time = newest["enqueuedTimeUtc"].as_str().unwrap();
    let earlier = roost(
        hub,
        &format!("monitor-events --device pump --until {time} --json"),
    )
    .await;
    assert_eq!(format!("{earlier}{last}"), all);
}

/// Checks that the command reads a series beyond the budget, and over a range of more than 10,000 steps.
async fn check_paged_series(hub: &TestCluster, whole: &Value) {
    let command = "telemetry pump --since 30d --field env.t --field env.tt --step 1s \
        --aggregate avg,min,max,sum,count,last";
    let joined = roost(hub, &format!("{command} --json")).await;
    assert_eq!(&serde_json::from_str::<Value>(&joined).unwrap(), whole);
    let ascending = roost(hub, &format!("{command} --csv")).await;
    let descending = roost(hub, &format!("{command} --csv --newest-first")).await;
    let mut rows = Vec::from_iter(descending.lines());
    rows[1..].reverse();
    assert_eq!(rows, Vec::from_iter(ascending.lines()));

    let page = get(hub, &format!("{SERIES}&paged=true")).await;
    let cursor = page["cursor"].as_str().unwrap();
    let other = format!("{PATH}{SERIES}&field=x&paged=true&cursor={cursor}");
    assert!(refusal(hub, &other, 400).await.contains("cursor must come"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_history_of_a_device_equals_its_routed_events_and_is_found_among_other_events() {
    let hub = hub("routes-history").await;
    let mut table = target(&hub, "postgresql").await;
    let device = hub.device("pump").await;
    assert_eq!(get(&hub, "").await["events"], json!([]));
    route_all_to(&hub, &[&table]).await;
    compare_with_date_bin(&hub, &device, &mut table).await;
    hub.call(Method::PUT, "/admin/routing", Some(&json!({})))
        .await;
    send(&hub, &device, &[], &["=1+1".to_owned()]).await;
    fill_partition_of(&hub, &device).await;

    println!("pages, latest values and CSV");
    let first = get(&hub, "?max=1").await;
    assert_eq!(first["events"][0]["bodyText"], "=1+1");
    let cursor = first["cursor"].as_str().unwrap();
    let second = get(&hub, &format!("?cursor={cursor}")).await;
    assert_eq!(second["events"][0]["bodyText"], r#"{"env":{"t":3.0}}"#);
    assert_eq!(get(&hub, "/latest").await["ignored"], 1);
    let request = hub.request(Method::GET, &format!("{PATH}{SERIES}"));
    let csv = request.header("Accept", "text/csv").send().await.unwrap();
    assert_eq!(csv.headers()["roost-ignored"], "1");
    assert!(csv.text().await.unwrap().starts_with("time,field,avg,"));
    check_commands(&hub, &first["events"][0]).await;

    println!("CSV has the device's own time and its component");
    let oven = hub.device("oven-1").await;
    let properties = [("$.ctime", "2026-05-01T10:00:00Z"), ("$.sub", "oven")];
    send(&hub, &oven, &properties, &[r#"{"t":180}"#.to_owned()]).await;
    let csv = roost(&hub, "telemetry oven-1 --field-columns").await;
    assert!(
        csv.contains(",component,systemProperties,oven.t\n"),
        "{csv}"
    );
    assert!(
        csv.contains(",2026-05-01T10:00:00") && csv.contains("Z,oven,"),
        "{csv}"
    );

    println!("bad input");
    assert!(
        refusal(&hub, "/devices/absent/telemetry", 404)
            .await
            .contains("404001")
    );
    refusal(&hub, "/devices/pump/modules/absent/telemetry/latest", 404).await;
    refusal(&hub, &format!("{PATH}?order=asc&cursor={cursor}"), 400).await;
    refusal(&hub, &format!("{PATH}?since=1h"), 400).await;
    assert_eq!(
        get(&hub, "/series?field=env.tt").await["unknownFields"][0]["nearest"],
        "env.t"
    );

    println!("over the budget, a page ends early and a series names a range that fits");
    let whole = get(&hub, &format!("{SERIES}&field=env.tt")).await;
    roost(&hub, "hub set history.max_events_per_query=5").await;
    let page = get(&hub, "").await;
    assert_eq!(page["events"].as_array().unwrap().len(), 5);
    assert!(page["cursor"].is_string());
    let text = refusal(&hub, &format!("{PATH}{SERIES}"), 400).await;
    let (_, range) = text.split_once("fits is ").unwrap();
    let range: String = range.split_inclusive('Z').take(2).collect();
    assert_eq!(get(&hub, &format!("{SERIES}&{range}")).await["ignored"], 1);
    check_paged_series(&hub, &whole).await;
}
