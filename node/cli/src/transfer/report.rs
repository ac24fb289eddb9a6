//! The progress reports that the hub sends while it imports.

use serde::Deserialize;
use serde_json::Value;

use super::preview::Change;

/// One line of the response.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(
    tag = "type",
    rename_all = "camelCase",
    rename_all_fields = "camelCase"
)]
pub(super) enum Report {
    Progress {
        /// Every line up to this one is done.
        line: u64,
        /// Identities that this request has deleted so far.
        #[serde(default)]
        deleted: u64,
        /// The paths of the tags that this request has removed so far.
        #[serde(default)]
        removed_tags: Vec<String>,
    },
    Error {
        line: u64,
        /// The other fields, which go to the error file.
        #[serde(flatten)]
        rest: serde_json::Map<String, Value>,
    },
    /// Sent only by a dry run.
    Change {
        line: u64,
        #[serde(flatten)]
        change: Change,
    },
    Result {
        line: u64,
        unlisted_errors: u64,
        /// Identities that got generated keys because their lines had none.
        #[serde(default)]
        new_keys: u64,
        /// Identities that this request has deleted so far.
        #[serde(default)]
        deleted: u64,
        /// Lines that had no generation to keep.
        #[serde(default)]
        without_generation: u64,
        /// The paths of the tags that this request has removed so far.
        #[serde(default)]
        removed_tags: Vec<String>,
        #[serde(default)]
        tag_warnings: Vec<String>,
        complete: bool,
        reason: Option<String>,
    },
}

/// Splits the response into reports.
#[derive(Debug, Default)]
pub(super) struct Parser {
    rest: Vec<u8>,
}

impl Parser {
    /// Consumes bytes, and returns the reports that they complete.
    ///
    /// # Errors
    /// A line is not a valid report.
    pub(super) fn push(&mut self, bytes: &[u8]) -> Result<Vec<Report>, serde_json::Error> {
        self.rest.extend_from_slice(bytes);
        let Some(end) = self.rest.iter().rposition(|byte| *byte == b'\n') else {
            return Ok(Vec::new());
        };
        let rest = self.rest.split_off(end + 1);
        let complete_lines = std::mem::replace(&mut self.rest, rest);
        complete_lines
            .split(|byte| *byte == b'\n')
            .filter(|line| !line.trim_ascii().is_empty())
            .map(serde_json::from_slice)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_are_parsed_across_chunk_boundaries() {
        let mut parser = Parser::default();
        let text = concat!(
            r#"{"type":"progress","line":7,"succeeded":5,"failed":2}"#,
            "\r\n",
            r#"{"type":"error","line":9,"deviceId":"d","errorCode":"ArgumentInvalid"}"#,
            "\r\n",
            r#"{"type":"result","line":9,"succeeded":8,"failed":1,"unlistedErrors":0,"complete":true,"reason":null}"#,
            "\r\n",
        );
        let mut reports = Vec::new();
        for piece in text.as_bytes().chunks(10) {
            reports.extend(parser.push(piece).unwrap());
        }
        assert_eq!(
            reports[0],
            Report::Progress {
                line: 7,
                deleted: 0,
                removed_tags: Vec::new()
            }
        );
        let Report::Error { line: 9, rest } = &reports[1] else {
            panic!("{reports:?}")
        };
        assert_eq!(rest["deviceId"], "d");
        assert!(matches!(
            reports[2],
            Report::Result {
                line: 9,
                complete: true,
                ..
            }
        ));
    }
}
