//! Writes untrusted text to CSV (RFC 4180). The dashboard has the same rules in `core/csv.ts`.

use serde_json::Value;

use crate::text::{is_changed_by_spreadsheet, is_digits};

/// The characters without which a formula can neither call a function nor start a program.
const CALL_CHARACTERS: [char; 2] = ['(', '|'];
/// Spreadsheets round numbers with more digits.
const MAX_EXACT_DIGITS: usize = 15;

/// Returns `text` as a CSV cell that a spreadsheet does not evaluate.
///
/// An apostrophe is inserted where a formula could begin: at the start, and after each semicolon, tab or line break. In
/// some locales a spreadsheet splits the cell there despite its quotes. A signed number is not a formula.
pub fn csv_cell(text: &str) -> String {
    let mut cell = String::with_capacity(text.len());
    for (number, line) in text.split_inclusive(['\r', '\n']).enumerate() {
        // A formula that begins the cell continues after line breaks.
        let may_call = if number == 0 { text } else { line }.contains(CALL_CHARACTERS);
        for part in line.split_inclusive([';', '\t']) {
            let start =
                part.trim_start_matches(|c: char| c.is_whitespace() || c.is_control() || c == '"');
            if start.starts_with(['=', '+', '-', '@']) && (may_call || !begins_with_number(start)) {
                cell.push('\'');
            }
            cell.push_str(part);
        }
    }
    if cell.contains([',', '"', ';', '\t', '\r', '\n']) {
        format!("\"{}\"", cell.replace('"', "\"\""))
    } else {
        cell
    }
}

/// Like [`csv_cell`], but also puts an apostrophe before a value that a spreadsheet would change: a string such as
/// `"007"`, `"1.10"` or `"3-4"`, or an integer with more than 15 digits.
pub fn spreadsheet_cell(value: &Value) -> String {
    let text = value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned);
    let is_changed = if value.is_string() {
        is_changed_by_spreadsheet(&text)
    } else {
        let digits = text.trim_start_matches('-');
        is_digits(digits) && digits.len() > MAX_EXACT_DIGITS
    };
    if is_changed {
        csv_cell(&format!("'{text}"))
    } else {
        csv_cell(&text)
    }
}

/// Returns a CSV file of [spreadsheet cells](spreadsheet_cell).
pub fn spreadsheet_file<'h>(
    headings: impl Iterator<Item = &'h str>,
    rows: impl Iterator<Item = Vec<Value>>,
) -> String {
    let lines = rows.map(|row| Vec::from_iter(row.iter().map(spreadsheet_cell)));
    let lines = std::iter::once(headings.map(csv_cell).collect()).chain(lines);
    lines
        .map(|cells: Vec<String>| cells.join(",") + "\n")
        .collect()
}

/// Returns whether `text` is a number, or a list or JSON fragment that begins with one.
fn begins_with_number(text: &str) -> bool {
    let rest = text.trim_start_matches(|c: char| c.is_ascii_digit() || "+-.eE".contains(c));
    let number = &text[..text.len() - rest.len()];
    let rest = rest.trim_ascii_start();
    number.parse::<f64>().is_ok()
        && (rest.is_empty() || rest.starts_with([',', ';', ']', '}', '"']))
}
