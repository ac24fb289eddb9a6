//! Queries: how long, how deep, how many columns and keys, and how many rows of a page.

use reqwest::{Method, RequestBuilder};
use roost_model::ErrorCode;
use roost_model::limits::{
    DEFAULT_QUERY_PAGE, MAX_QUERY_CHARS, MAX_QUERY_COLUMNS, MAX_QUERY_DEPTH, MAX_QUERY_KEYS,
};
use serde_json::{Value, json};

use super::{expect_success, json_request};
use crate::fixture::refused;

fn query(text: &str) -> RequestBuilder {
    json_request(Method::POST, "/devices/query", &json!({ "query": text }))
}

#[tokio::test]
async fn the_query_length_depth_and_width_limits_are_exact() {
    let long = |chars: usize| {
        let start = "SELECT * FROM devices WHERE tags.limits = '";
        format!("{start}{}'", "x".repeat(chars - start.len() - 1))
    };
    // The condition and the path each count as one nesting level.
    let deep = |levels: usize| {
        let open = "(".repeat(levels - 1);
        let close = ")".repeat(levels - 1);
        format!("SELECT * FROM devices WHERE {open}tags.limits{close}")
    };
    let names = |count: usize| {
        let names = (0..count).map(|number| format!("tags.n{number}"));
        names.collect::<Vec<_>>().join(", ")
    };
    let columns = |count: usize| {
        let names = names(count);
        let limited = "WHERE tags.limits = 1";
        format!("SELECT {names} FROM devices {limited}")
    };
    let groups = |count| format!("SELECT COUNT() FROM devices GROUP BY {}", names(count));
    let order = |count| {
        let keys = names(count);
        format!("SELECT * FROM devices WHERE tags.limits = 1 ORDER BY {keys}")
    };
    for (case, text, max) in [
        (
            "characters",
            &long as &dyn Fn(usize) -> String,
            MAX_QUERY_CHARS,
        ),
        ("levels", &deep as &dyn Fn(usize) -> String, MAX_QUERY_DEPTH),
        (
            "columns",
            &columns as &dyn Fn(usize) -> String,
            MAX_QUERY_COLUMNS,
        ),
        (
            "paths to group by",
            &groups as &dyn Fn(usize) -> String,
            MAX_QUERY_KEYS,
        ),
        (
            "keys to order by",
            &order as &dyn Fn(usize) -> String,
            MAX_QUERY_KEYS,
        ),
    ] {
        expect_success(case, query(&text(max))).await;
        let past = query(&text(max + 1));
        refused(case, past, ErrorCode::ArgumentInvalid).await;
    }
}

#[tokio::test]
async fn a_page_has_a_hundred_rows_by_default() {
    let devices: Vec<Value> = (0..=DEFAULT_QUERY_PAGE)
        .map(
            |number| json!({ "id": format!("limits-page-{number}"), "tags": { "page": "limits" } }),
        )
        .collect();
    for part in devices.chunks(100) {
        expect_success(
            "devices",
            json_request(Method::POST, "/devices", &json!(part)),
        )
        .await;
    }
    let text = "SELECT deviceId FROM devices WHERE tags.page = 'limits'";
    let first = query(text).send().await.unwrap();
    assert_eq!(first.status(), 200);
    let continuation = first.headers()["x-ms-continuation"].clone();
    let rows: Vec<Value> = first.json().await.unwrap();
    assert_eq!(rows.len(), DEFAULT_QUERY_PAGE as usize);
    let rest = query(text).header("x-ms-continuation", continuation);
    let rest = rest.send().await.unwrap();
    assert!(rest.headers().get("x-ms-continuation").is_none());
    let rows: Vec<Value> = rest.json().await.unwrap();
    assert_eq!(rows.len(), 1);
    let more = (DEFAULT_QUERY_PAGE + 1).to_string();
    let all = query(text).header("x-ms-max-item-count", more);
    let rows = expect_success("all at once", all).await;
    assert_eq!(rows.as_array().unwrap().len(), devices.len());
}
