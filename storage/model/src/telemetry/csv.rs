//! Writes untrusted text to CSV (RFC 4180).

/// Returns `text` as a CSV cell that a spreadsheet does not evaluate.
///
/// An apostrophe is inserted where a formula could begin: at the start, and after each semicolon, tab or line break. In
/// some locales a spreadsheet splits the cell there despite its quotes. A number is returned unchanged.
pub fn csv_cell(text: &str) -> String {
    if text.parse::<f64>().is_ok_and(f64::is_finite) {
        return text.to_owned();
    }
    let mut cell = String::with_capacity(text.len());
    for part in text.split_inclusive([';', '\t', '\r', '\n']) {
        let start =
            part.trim_start_matches(|c: char| c.is_whitespace() || c.is_control() || c == '"');
        if start.starts_with(['=', '+', '-', '@']) {
            cell.push('\'');
        }
        cell.push_str(part);
    }
    if cell.contains([',', '"', ';', '\t', '\r', '\n']) {
        format!("\"{}\"", cell.replace('"', "\"\""))
    } else {
        cell
    }
}
