use std::fmt::Display;
use std::io::Write as _;

/// Prints a report, bypassing the test harness's capture of `println!`.
pub fn publish(report: &impl Display) {
    // A closed standard output is not a failure.
    let _ = writeln!(std::io::stdout(), "{report}");
}
