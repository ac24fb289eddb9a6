//! Queries over twins of all partitions, page by page, every page at another node.

use reqwest::Method;
use roost_model::{PartitionId, partition_of};
use serde_json::{Value, json};

use crate::fixture::owner;

const COUNT: usize = 40;
const SITES: [&str; 3] = ["north", "south", "west"];

/// Tags of the devices that a test asks for, in the order of their numbers.
struct Twins(Vec<Value>);

impl Twins {
    /// Registers devices, enough for every partition. `run` must be unique to the test.
    async fn create(run: &str) -> Self {
        let tags = |number: usize| {
            json!({
                "run": run,
                "number": number,
                "site": SITES[number % 3],
                "share": 0.1 * number as f64,
            })
        };
        let tags: Vec<Value> = (0..COUNT).map(tags).collect();
        let devices = tags.iter().enumerate();
        let devices = devices
            .map(|(number, tags)| json!({ "id": format!("{run}-{number:02}"), "tags": tags }));
        let body = devices.collect();
        let created: Value = owner(0)
            .call(Method::POST, "/devices", Some(&body))
            .await
            .unwrap();
        assert_eq!(created["isSuccessful"], true, "{created}");
        Self(tags)
    }

    fn numbers(&self, site: &str) -> Vec<f64> {
        let tags = self.0.iter().filter(|tags| tags["site"] == site);
        tags.map(|tags| tags["number"].as_f64().unwrap()).collect()
    }
}

/// Runs a query with this page size and returns all rows.
async fn run_query(query: &str, size: usize) -> Vec<Value> {
    let mut rows = Vec::new();
    let mut continuation = None::<String>;
    for turn in 0.. {
        let node = owner(turn % 3);
        let mut request = node
            .authorized(Method::POST, "/devices/query")
            .header("x-ms-max-item-count", size.to_string())
            .json(&json!({ "query": query }));
        if let Some(continuation) = &continuation {
            request = request.header("x-ms-continuation", continuation);
        }
        let response = request.send().await.unwrap();
        let next = response.headers().get("x-ms-continuation");
        continuation = next.map(|next| next.to_str().unwrap().to_owned());
        let page: Vec<Value> = response.json().await.unwrap();
        assert!(page.len() <= size, "{}", page.len());
        rows.extend(page);
        if continuation.is_none() {
            break;
        }
    }
    rows
}

#[tokio::test]
async fn rows_of_all_partitions_come_in_one_order_with_the_selected_columns() {
    let run = "queries-rows";
    Twins::create(run).await;
    let query = format!(
        "SELECT deviceId, tags.number AS n FROM devices WHERE tags.run = '{run}' \
         ORDER BY tags.site DESC, n"
    );
    let mut numbers: Vec<usize> = (0..COUNT).collect();
    numbers.sort_by_key(|number| (std::cmp::Reverse(number % 3), *number));
    let row = |number: usize| json!({ "deviceId": format!("{run}-{number:02}"), "n": number });
    let expected: Vec<Value> = numbers.into_iter().map(row).collect();
    for size in [7, 100] {
        assert_eq!(run_query(&query, size).await, expected, "pages of {size}");
    }
}

#[tokio::test]
async fn groups_hold_the_rows_of_all_partitions() {
    let run = "queries-groups";
    let twins = Twins::create(run).await;
    let query = format!(
        "SELECT tags.site AS site, COUNT() AS count, SUM(tags.number) AS sum, \
         AVG(tags.number) AS mean, MIN(tags.number) AS least, MAX(deviceId) AS last \
         FROM devices WHERE tags.run = '{run}' GROUP BY tags.site"
    );
    let groups = run_query(&query, 2).await;
    let sites: Vec<_> = groups.iter().map(|group| &group["site"]).collect();
    assert_eq!(sites, SITES);
    for group in &groups {
        let numbers = twins.numbers(group["site"].as_str().unwrap());
        let count = numbers.len() as f64;
        let sum = numbers.iter().sum::<f64>();
        let last = format!("{run}-{:02}", numbers[numbers.len() - 1]);
        let found = ["count", "sum", "mean", "least"].map(|name| group[name].as_f64().unwrap());
        assert_eq!(found, [count, sum, sum / count, numbers[0]], "{group}");
        assert_eq!(group["last"], last);
    }
}

#[tokio::test]
async fn groups_in_the_order_of_a_sum_are_the_same_on_one_page_and_on_many() {
    let run = "queries-sums";
    let twins = Twins::create(run).await;
    let query = format!(
        "SELECT tags.site AS site, SUM(tags.share) AS share FROM devices \
         WHERE tags.run = '{run}' GROUP BY tags.site ORDER BY share DESC"
    );
    let all = run_query(&query, 100).await;
    let sites: Vec<_> = all.iter().map(|group| &group["site"]).collect();
    assert_eq!(sites, ["north", "west", "south"]);
    for group in &all {
        let numbers = twins.numbers(group["site"].as_str().unwrap());
        let share = numbers.iter().sum::<f64>() / 10.0;
        assert!((group["share"].as_f64().unwrap() - share).abs() < 1e-9);
    }
    assert_eq!(run_query(&query, 1).await, all);
}

#[tokio::test]
async fn twin_field_names_are_case_insensitive_and_unknown_ones_are_refused() {
    let run = "queries-names";
    Twins::create(run).await;
    let query = format!("SELECT DeviceId FROM devices WHERE Tags.run = '{run}' ORDER BY ID");
    let ids: Vec<Value> = (0..COUNT)
        .map(|number| json!({ "deviceId": format!("{run}-{number:02}") }))
        .collect();
    assert_eq!(run_query(&query, 100).await, ids);
    let query = json!({ "query": "SELECT * FROM devices WHERE lastActivtyTime > '2026'" });
    let refused = owner(1)
        .authorized(Method::POST, "/devices/query")
        .json(&query)
        .send()
        .await
        .unwrap();
    assert_eq!(refused.status(), 400);
    let body = refused.text().await.unwrap();
    assert!(body.contains("did you mean lastActivityTime?"), "{body}");
}

/// One partition's twins exceed a page's byte limit, so the query takes several steps.
#[tokio::test]
async fn a_page_that_takes_several_steps_misses_no_row() {
    let run = "queries-large";
    let partitions = owner(0).partition_count().await.unwrap();
    let home = |id: &String| partition_of(&id.parse().unwrap(), partitions);
    let ids = (0..).map(|number| format!("{run}-{number:05}"));
    let ids: Vec<String> = ids
        .filter(|id| home(id) == PartitionId(0))
        .take(160)
        .collect();
    let texts: Value = (0..7)
        .map(|number| (format!("text{number}"), json!("x".repeat(4000))))
        .collect();
    let twin = json!({ "tags": { "run": run }, "properties": { "desired": texts } });
    for id in &ids {
        owner(0).create_device(&id.parse().unwrap()).await.unwrap();
        let path = format!("/twins/{id}");
        let patch = owner(0).authorized(Method::PATCH, &path).json(&twin);
        assert_eq!(patch.send().await.unwrap().status(), 200);
    }
    let query = format!("SELECT * FROM devices WHERE tags.run = '{run}'");
    // Without an index, and with one, by the leader and by the node that receives the request.
    for _ in 0..4 {
        let found = run_query(&query, 1000).await;
        let found: Vec<_> = found
            .iter()
            .map(|twin| twin["deviceId"].as_str().unwrap())
            .collect();
        assert_eq!(found, ids);
    }
}

#[tokio::test]
async fn a_name_may_have_hyphens_in_every_clause() {
    let name = "3fa85f64-5717-4562-b3fc-2c963f66afa6";
    let tags = json!({name: "x", "line-1": "queries-hyphens"});
    let devices = json!([{"id": "queries-hyphens", "tags": tags}]);
    let owner = owner(0);
    let created = owner.call::<Value>(Method::POST, "/devices", Some(&devices));
    assert_eq!(created.await.unwrap()["isSuccessful"], true);
    let query = format!(
        "SELECT tags.{name} AS key-{name}, COUNT() AS n FROM c \
         WHERE IS_DEFINED(tags.{name}) AND tags.line-1 = 'queries-hyphens' GROUP BY tags.{name}"
    );
    let expected = json!({format!("key-{name}"): "x", "n": 1});
    assert_eq!(run_query(&query, 10).await, [expected]);
}

#[tokio::test]
async fn a_subtraction_without_spaces_is_evaluated_with_a_warning() {
    Twins::create("queries-minus").await;
    for (minus, has_warning) in [("-", true), (" - ", false)] {
        let query = format!(
            "SELECT tags.number FROM devices WHERE tags.run = 'queries-minus' AND tags.number{minus}1 = 6"
        );
        let request = owner(0).authorized(Method::POST, "/devices/query");
        let response = request.json(&json!({"query": query})).send().await.unwrap();
        let headers = response.headers();
        assert_eq!(headers.contains_key("roost-query-warning"), has_warning);
        let rows: Value = response.json().await.unwrap();
        assert_eq!(rows, json!([{"number": 7}]));
    }
}
