//! The error for a table of devices that has no column of ids.

use super::Unreadable;

const MAX_LISTED_COLUMNS: usize = 30;
/// The length of the shortest symmetric key in Base64.
const MIN_KEY_BYTES: usize = 24;

/// Lists the columns of the header on `line`. `chosen` is the name that the user gave for the ids.
pub(super) fn explain(line: u64, header: &[String], chosen: Option<&str>) -> String {
    let mut names = header.iter().filter(|name| !name.is_empty());
    let listed = Vec::from_iter(
        names
            .by_ref()
            .take(MAX_LISTED_COLUMNS)
            .map(|name| quoted(name)),
    );
    let more = if names.next().is_some() { ", …" } else { "" };
    let columns = listed.join(", ") + more;
    let advice = "name it id, or choose it with --id-column";
    match chosen {
        Some(name) => {
            format!("the table has no column \"{name:.80}\" for the id: line {line} has {columns}")
        }
        None if listed.len() > 1 => format!(
            "line {line} has the columns {columns}, and none is the id. If one holds the device ids, {advice}"
        ),
        None => format!(
            "{}. If {columns} is the column of the device ids, {advice}",
            Unreadable::Neither { line }
        ),
    }
}

/// Quotes a cell. In a table without a header it may be a key, which must not be shown.
fn quoted(name: &str) -> String {
    let may_be_key =
        name.len() >= MIN_KEY_BYTES && (name.contains('=') || !name.contains([' ', '_', '.']));
    if may_be_key {
        format!("\"{name:.4}…\"")
    } else {
        format!("\"{name:.50}\"")
    }
}
