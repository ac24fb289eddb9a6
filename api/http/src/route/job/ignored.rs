//! Finds the fields of a job request that have no effect. IoT Hub accepts them, so they cause only warnings.

use std::collections::BTreeMap;

use roost_model::job::JobKind;
use roost_model::nearest::{Reach, nearest};
use serde_json::value::RawValue;

const MAX_WARNINGS: usize = 10;
const CONNECT_TIMEOUT: &str = "cloudToDeviceMethod.connectTimeoutInSeconds";
/// The request fields that all kinds of job read.
const REQUEST_FIELDS: [&str; 8] = [
    "jobId",
    "type",
    "queryCondition",
    "deviceIds",
    "retryOf",
    "startTime",
    "maxExecutionTimeInSeconds",
    "rollout",
];
/// Read-only fields, which clients send back with a job or twin that they have read.
const READ_ONLY_FIELDS: [&str; 8] = [
    "status",
    "createdTime",
    "endTime",
    "failureReason",
    "deviceJobStatistics",
    "rolloutStatus",
    "warnings",
    "updateTwin.etag",
];

/// Returns a warning for each non-empty field of `body` that a job of this kind does not read.
pub(super) fn warnings(body: &str, kind: JobKind) -> Vec<String> {
    let action: &[&str] = match kind {
        JobKind::UpdateTwin => &["updateTwin.tags", "updateTwin.properties.desired"],
        JobKind::InvokeMethod => &[
            "cloudToDeviceMethod.methodName",
            "cloudToDeviceMethod.payload",
            "cloudToDeviceMethod.responseTimeoutInSeconds",
            "cloudToDeviceMethod.timeoutInSeconds",
        ],
    };
    let known = [&REQUEST_FIELDS[..], action].concat();
    let mut ignored = Vec::new();
    collect(body, "", &known, &mut ignored);
    let warning = |path: &String| match nearest(path, known.iter().copied(), Reach::Mistyped) {
        _ if kind == JobKind::InvokeMethod && path.eq_ignore_ascii_case(CONNECT_TIMEOUT) => {
            format!("`{path}` is ignored: a job waits for offline devices anyway")
        }
        Some(suggestion) => format!("`{path:.100}` is ignored: did you mean `{suggestion}`?"),
        None => format!(
            "`{path:.100}` is ignored: this job reads {}",
            action.join(", ")
        ),
    };
    ignored.iter().take(MAX_WARNINGS).map(warning).collect()
}

fn collect(object: &str, prefix: &str, known: &[&str], ignored: &mut Vec<String>) {
    let fields: BTreeMap<String, &RawValue> = serde_json::from_str(object).unwrap_or_default();
    for (name, value) in fields {
        let path = format!("{prefix}{name}");
        let matches_any = |paths: &[&str]| {
            !name.contains('.') && paths.iter().any(|entry| entry.eq_ignore_ascii_case(&path))
        };
        let is_empty = matches!(value.get(), "null" | "{}" | "[]" | "\"\"" | "0");
        if matches_any(&["updateTwin", "updateTwin.properties", "cloudToDeviceMethod"]) {
            collect(value.get(), &format!("{path}."), known, ignored);
        } else if !(is_empty || matches_any(known) || matches_any(&READ_ONLY_FIELDS)) {
            ignored.push(path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connect_timeout_is_not_taken_for_a_typing_error() {
        let body = r#"{"cloudToDeviceMethod": {"connectTimeoutInSeconds": 5, "responseTimeoutInSecond": 5}}"#;
        let found = warnings(body, JobKind::InvokeMethod);
        assert!(found[0].contains("waits for offline devices"), "{found:?}");
        assert!(found[1].contains("did you mean"), "{found:?}");
    }

    #[test]
    fn misplaced_fields_are_named_but_empty_and_read_only_ones_are_not() {
        let body = r#"{"status": "queued", "cloudToDeviceMethod": {"methodName": "reboot", "payload": null},
            "updateTwin": {"etag": "*", "Tags": {"a": 1}, "desired": {"x": 1}, "properties": {"reported": {}}}}"#;
        let found = warnings(body, JobKind::UpdateTwin);
        let paths = Vec::from_iter(found.iter().filter_map(|text| text.split('`').nth(1)));
        assert_eq!(
            paths,
            ["cloudToDeviceMethod.methodName", "updateTwin.desired"]
        );
    }
}
