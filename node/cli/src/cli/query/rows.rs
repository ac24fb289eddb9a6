//! Formats query results as a table.

use roost::output::Table;
use roost_model::query::{AggregateFunction, Projection, Query, Select, Source};
use serde_json::Value;

use crate::style;

/// The maximum characters per cell. Longer values are truncated with an ellipsis.
const MAX_CELL_CHARS: usize = 60;

/// Builds a table with the columns in query order. Whole twins are shown by their main fields.
pub(super) fn table(query: &Query, rows: &[Value]) -> Table {
    let names = query.column_names();
    let columns: Vec<&str> = if names.is_empty() {
        let twin = ["status", "connectionState", "version", "tags"];
        match query.source {
            Source::Devices => [&["deviceId"][..], &twin].concat(),
            Source::Modules => [&["deviceId", "moduleId"][..], &twin].concat(),
            Source::Jobs => vec!["jobId", "deviceId", "status", "attempts", "error"],
        }
    } else {
        names.iter().map(String::as_str).collect()
    };
    let mut table = Table::with_header(columns.iter().map(|&name| name.to_owned()).collect());
    for row in rows {
        let cells = columns.iter().enumerate().map(|(index, name)| {
            let text = cell(row.get(name));
            if is_computed(query, index) {
                style::number(&text)
            } else {
                text
            }
        });
        table.push(cells.collect());
    }
    table
}

/// Returns whether a column is a sum or an average. Other columns have stored values, which are never rounded.
fn is_computed(query: &Query, column: usize) -> bool {
    let Select::Items(items) = &query.select else {
        return false;
    };
    matches!(
        items.get(column).map(|item| &item.projection),
        Some(Projection::Aggregate(aggregate))
            if matches!(aggregate.function, AggregateFunction::Avg | AggregateFunction::Sum)
    )
}

fn cell(value: Option<&Value>) -> String {
    let text = match value {
        None => return String::new(),
        Some(Value::String(text)) => text.clone(),
        Some(other) => other.to_string(),
    };
    let line = text.replace(char::is_control, " ");
    if line.chars().count() > MAX_CELL_CHARS {
        return format!("{line:.*}...", MAX_CELL_CHARS - 3);
    }
    line
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn printed(query: &str, rows: &[Value]) -> String {
        table(&Query::parse(query).unwrap(), rows).to_string()
    }

    #[test]
    fn columns_follow_the_query_order_and_may_be_empty() {
        let rows = [json!({"n": 2, "site": "north"}), json!({"n": 1})];
        let text = printed(
            "SELECT tags.site AS site, COUNT() AS n FROM devices GROUP BY tags.site",
            &rows,
        );
        assert_eq!(text, "site   n\nnorth  2\n       1\n");
    }

    #[test]
    fn whole_twins_show_their_main_fields() {
        let twin = json!({"deviceId": "d", "moduleId": "m", "status": "enabled",
            "connectionState": "Disconnected", "version": 2, "tags": {"a": 1}});
        let text = printed("SELECT * FROM devices.modules", &[twin]);
        assert!(text.starts_with("deviceId  moduleId  status"), "{text}");
        assert!(text.ends_with("2        {\"a\":1}\n"), "{text}");
    }

    #[test]
    fn long_and_multiline_values_become_one_short_line() {
        assert_eq!(cell(Some(&json!("a\nb"))), "a b");
        let truncated = cell(Some(&json!("x".repeat(61))));
        assert_eq!(truncated, format!("{}...", "x".repeat(57)));
        assert_eq!(cell(Some(&json!("x".repeat(60)))), "x".repeat(60));
    }
}
