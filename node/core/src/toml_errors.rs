//! Describes errors in TOML files, with their line numbers.

/// Returns the number, from 1, of the line that contains the byte at `offset`.
pub(crate) fn line_number(text: &str, offset: usize) -> usize {
    text.get(..offset).unwrap_or(text).matches('\n').count() + 1
}

/// Describes an error in `text`. Does not quote the line, which may hold a secret.
pub(crate) fn describe(text: &str, error: &toml::de::Error) -> String {
    let number = line_number(text, error.span().map_or(0, |span| span.start));
    let line = text.lines().nth(number - 1).unwrap_or_default();
    let line = line.split('#').next().unwrap_or_default();
    let problem = if line.contains(['“', '”', '„', '‘', '’', '«', '»']) {
        "it has typographic quotes; TOML requires \" or '".to_owned()
    } else if line.contains('\u{a0}') {
        "it has a no-break space; replace it with an ordinary space".to_owned()
    } else {
        error.message().replace('\n', ", ")
    };
    format!("line {number}: {problem}")
}
