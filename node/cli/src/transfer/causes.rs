//! Summarizes import errors by cause, with a count and the first line numbers of each.

use std::collections::BTreeMap;
use std::fmt;

use roost::output::one_line;
use serde_json::{Map, Value};

/// The number of distinct causes tracked.
const MAX_CAUSES: usize = 100;
/// The number of causes shown, most frequent first.
const SHOWN_CAUSES: usize = 5;
/// The number of line numbers shown per cause.
const SHOWN_LINES: usize = 3;

/// Errors by their causes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Causes {
    /// Keyed by the message without its device id and digits.
    all: BTreeMap<String, Cause>,
    /// The number of errors whose causes are not tracked.
    others: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Cause {
    count: u64,
    /// The first few line numbers.
    lines: Vec<u64>,
    /// The message of the first failure.
    message: String,
}

impl Causes {
    /// Counts an error that the hub reported for a line.
    pub(super) fn add(&mut self, line: u64, error: &Map<String, Value>) {
        let text = |field| error.get(field).and_then(Value::as_str).unwrap_or_default();
        let message = format!("{}: {}", text("errorCode"), text("errorStatus"));
        let kind = kind(&message, text("deviceId"));
        if self.all.len() >= MAX_CAUSES && !self.all.contains_key(&kind) {
            self.others += 1;
            return;
        }
        let cause = self.all.entry(kind).or_default();
        cause.count += 1;
        if cause.lines.len() < SHOWN_LINES {
            cause.lines.push(line);
        }
        if cause.message.is_empty() {
            cause.message = message;
        }
    }
}

/// Returns the message without its variable parts: the device id and digits.
fn kind(message: &str, device: &str) -> String {
    let message = match device {
        "" => message.to_owned(),
        device => message.replace(device, ""),
    };
    message.chars().filter(|c| !c.is_ascii_digit()).collect()
}

impl fmt::Display for Causes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut causes: Vec<&Cause> = self.all.values().collect();
        causes.sort_by_key(|cause| (std::cmp::Reverse(cause.count), cause.lines.first()));
        let rest = causes
            .iter()
            .skip(SHOWN_CAUSES)
            .map(|cause| cause.count)
            .sum::<u64>()
            + self.others;
        for cause in causes.into_iter().take(SHOWN_CAUSES) {
            let lines: Vec<String> = cause.lines.iter().map(u64::to_string).collect();
            let noun = if cause.count == 1 { "line" } else { "lines" };
            let more = if cause.count > lines.len() as u64 {
                ", …"
            } else {
                ""
            };
            let message = one_line(&cause.message);
            let lines = lines.join(", ");
            write!(f, "\n  {} × {message} ({noun} {lines}{more})", cause.count)?;
        }
        if rest > 0 {
            write!(f, "\n  {rest} × others")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn errors_with_the_same_cause_are_summarized_in_one_line() {
        let mut causes = Causes::default();
        let error = |device: &str, status: &str| {
            let error =
                json!({"deviceId": device, "errorCode": "ArgumentInvalid", "errorStatus": status});
            error.as_object().unwrap().clone()
        };
        causes.add(1, &error("lamp", "no lamp here"));
        for line in 2..9 {
            causes.add(
                line,
                &error("", &format!("line {line}, column 2: single quotes")),
            );
        }
        assert_eq!(
            causes.to_string(),
            "\n  7 × ArgumentInvalid: line 2, column 2: single quotes (lines 2, 3, 4, …)\
             \n  1 × ArgumentInvalid: no lamp here (line 1)"
        );
        causes.add(9, &error("tree", "no tree here"));
        assert!(
            causes
                .to_string()
                .contains("2 × ArgumentInvalid: no lamp here (lines 1, 9)")
        );
    }

    #[test]
    fn the_number_of_tracked_causes_is_bounded() {
        let mut causes = Causes::default();
        for line in 0..1000 {
            let letters = "x".repeat(line as usize);
            let error = Map::from_iter([("errorStatus".to_owned(), json!(letters))]);
            causes.add(line, &error);
        }
        assert_eq!(causes.all.len(), MAX_CAUSES);
        assert!(causes.to_string().ends_with("995 × others"), "{causes}");
    }
}
