//! Queries of up to the maximum length.

use std::fmt::Write as _;

use reqwest::Method;
use roost_model::limits::MAX_QUERY_CHARS;
use serde_json::json;

use super::registry::{self, FULL_TWIN};
use crate::neighbours::fleet::{Fleet, UNUSED_NUMBER};
use crate::neighbours::https::Https;
use crate::neighbours::node::Node;
use crate::neighbours::request::Size;

/// The number of `LIKE` patterns per query.
const PATTERNS: usize = 4;
/// The maximum length of one generated value or comparison, in characters.
const MAX_TERM_CHARS: usize = 40;

fn query_request(node: &Node, query: &str) -> Https {
    Https::new(node, Method::POST, "/devices/query")
        .header("x-ms-max-item-count", "1000")
        .json(&json!({ "query": query }))
}

/// Builds patterns of repeated `piece` that almost match at every position: the strings contain no `b`.
pub(super) fn like(node: &Node, size: Size, piece: &str) -> Https {
    let property = match size {
        Size::Tenth => "short",
        Size::Full => "long",
    };
    let pattern = |length: usize| {
        let middle = piece.repeat(length / piece.len());
        format!("properties.reported.{property} LIKE '%{middle}b%'")
    };
    let query = |length| {
        let patterns = vec![pattern(length); PATTERNS].join(" OR ");
        format!("SELECT deviceId FROM devices WHERE tags.texts = 1 AND ({patterns})")
    };
    let available = size.of(MAX_QUERY_CHARS) - query(0).len();
    query_request(node, &query(available / PATTERNS))
}

/// Concatenates the output of `next` for successive numbers, up to the length limit.
fn extend_to_limit(
    size: Size,
    mut query: String,
    next: impl Fn(&mut String, u32) -> std::fmt::Result,
) -> String {
    let mut number = 0;
    while query.len() + MAX_TERM_CHARS < size.of(MAX_QUERY_CHARS)
        && next(&mut query, number).is_ok()
    {
        number += 1;
    }
    query
}

pub(super) fn list(node: &Node, size: Size) -> Https {
    let prefix = "SELECT deviceId FROM devices WHERE tags.n IN [0".to_owned();
    let query = extend_to_limit(size, prefix, |query, number| {
        write!(query, ",{}", number + 1_000)
    });
    query_request(node, &format!("{query}]"))
}

/// Builds a query that cannot use an index and whose comparisons are all false.
pub(super) fn condition(node: &Node, size: Size) -> Https {
    let prefix = format!("SELECT deviceId FROM devices WHERE tags.n > {UNUSED_NUMBER}");
    let query = extend_to_limit(size, prefix, |query, number| {
        write!(query, " OR tags.n > {}", UNUSED_NUMBER + number)
    });
    query_request(node, &query)
}

/// Builds a `GROUP BY` query. It excludes untagged devices, which would exceed the group limit by one.
pub(super) fn groups(node: &Node, size: Size) -> Https {
    let path = match size {
        Size::Tenth => "tags.few",
        Size::Full => "tags.many",
    };
    let columns = format!("{path}, COUNT() AS devices, AVG(tags.n) AS average");
    query_request(
        node,
        &format!("SELECT {columns} FROM devices WHERE IS_DEFINED({path}) GROUP BY {path}"),
    )
}

pub(super) fn order(node: &Node, fleet: &Fleet, size: Size) -> Https {
    let max = fleet.of(size);
    let query =
        format!("SELECT * FROM devices WHERE tags.n < {max} ORDER BY tags.few, tags.n DESC");
    query_request(node, &query)
}

/// Builds a query for one row that repeats the same properties in each column.
pub(super) async fn columns(node: &Node, size: Size) -> anyhow::Result<Https> {
    registry::twin(node, Size::Full).await?.send().await?;
    // Ten columns approach the row size limit.
    let columns = (0..size.of(10)).map(|number| format!("properties AS c{number}"));
    let columns = columns.collect::<Vec<_>>().join(",");
    let query = format!("SELECT {columns} FROM devices WHERE deviceId = '{FULL_TWIN}'");
    Ok(query_request(node, &query))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_generated_query_approaches_the_length_limit() {
        let write_one = |query: &mut String, number: u32| write!(query, ",{number}");
        let whole = extend_to_limit(Size::Full, String::new(), write_one);
        assert!((MAX_QUERY_CHARS - MAX_TERM_CHARS..MAX_QUERY_CHARS).contains(&whole.len()));
        let tenth = extend_to_limit(Size::Tenth, String::new(), write_one);
        assert!(tenth.len() <= MAX_QUERY_CHARS / 10);
    }
}
