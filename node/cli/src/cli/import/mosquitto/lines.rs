//! The line format that mosquitto's password and ACL files share.

/// The maximum number of invalid lines that an error lists.
const MAX_LISTED: usize = 20;

/// Returns the numbered lines that are neither blank nor comments.
pub(super) fn entries(text: &str) -> impl Iterator<Item = (usize, &str)> {
    // Concatenated files can have a byte order mark on any line.
    let lines = text.lines().flat_map(|line| line.trim_end().split('\r'));
    let lines = lines.map(|line| line.trim_start_matches('\u{feff}').trim());
    (1..)
        .zip(lines)
        .filter(|(_, line)| !line.is_empty() && !line.starts_with('#'))
}

/// Calls `parse` for each of the [`entries`], and lists the lines for which it fails.
pub(super) fn parse_each(
    text: &str,
    mut parse: impl FnMut(usize, &str) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut errors = Vec::new();
    for (number, line) in entries(text) {
        if let Err(error) = parse(number, line) {
            errors.push(format!("\n  line {number}: {error:#}"));
        }
    }
    let count = errors.len();
    errors.truncate(MAX_LISTED);
    anyhow::ensure!(count == 0, "faulty lines: {count}{}", errors.concat());
    Ok(())
}
