//! Encodes operations as an `ExportLogsServiceRequest` in JSON.
//!
//! Source: OpenTelemetry Protocol Specification, "JSON Protobuf Encoding": field names are in lower camel case,
//! enumerations are numbers, and 64-bit integers are strings.

use roost_model::NodeId;
use roost_model::feed::{Operation, Severity};
use serde_json::{Value, json};

pub(super) fn request(hub: &str, node: NodeId, operations: &[Operation]) -> Value {
    let version = env!("CARGO_PKG_VERSION");
    let resource = [
        string("service.name", "roost"),
        string("service.version", version),
        string("service.instance.id", &node.get().to_string()),
        string("roost.hub", hub),
    ];
    json!({"resourceLogs": [{
        "resource": {"attributes": resource},
        "scopeLogs": [{
            "scope": {"name": "roost.feed", "version": version},
            "logRecords": operations.iter().map(record).collect::<Vec<_>>(),
        }],
    }]})
}

fn record(operation: &Operation) -> Value {
    let nanos = (u128::from(operation.time.as_millis()) * 1_000_000).to_string();
    let mut body = format!("{:?} {}", operation.category, operation.operation);
    body.extend(
        operation
            .device_id
            .iter()
            .map(|device| format!(" {device}")),
    );
    body.extend(operation.reason.iter().map(|reason| format!(": {reason}")));
    json!({
        "timeUnixNano": nanos,
        "observedTimeUnixNano": nanos,
        // INFO, WARN and ERROR of the logs data model.
        "severityNumber": match operation.level {
            Severity::Information => 9,
            Severity::Warning => 13,
            Severity::Error => 17,
        },
        "severityText": format!("{:?}", operation.level),
        "body": {"stringValue": body},
        "attributes": attributes(operation),
    })
}

fn attributes(operation: &Operation) -> Vec<Value> {
    let mut all = vec![
        string("roost.category", &format!("{:?}", operation.category)),
        string("roost.operation", &operation.operation),
    ];
    let strings = [
        ("roost.device_id", &operation.device_id),
        ("roost.module_id", &operation.module_id),
        ("roost.protocol", &operation.protocol),
        ("roost.peer", &operation.peer),
        ("roost.reason", &operation.reason),
        ("roost.tracking_id", &operation.tracking_id),
    ];
    all.extend(
        strings
            .into_iter()
            .filter_map(|(key, value)| Some(string(key, value.as_deref()?))),
    );
    let numbers = [
        ("roost.code", operation.code.map(u64::from)),
        ("roost.duration_ms", operation.duration_ms),
        (
            "roost.suppressed",
            Some(operation.suppressed).filter(|count| *count > 0),
        ),
    ];
    all.extend(
        numbers
            .into_iter()
            .filter_map(|(key, value)| Some(integer(key, value?))),
    );
    let properties = operation.properties.iter();
    all.extend(properties.map(|(name, value)| string(&format!("roost.properties.{name}"), value)));
    all
}

fn string(key: &str, value: &str) -> Value {
    json!({"key": key, "value": {"stringValue": value}})
}

fn integer(key: &str, value: u64) -> Value {
    json!({"key": key, "value": {"intValue": value.to_string()}})
}

#[cfg(test)]
mod tests {
    use roost_model::feed::Category;
    use roost_model::{ErrorCode, Timestamp};

    use super::*;

    #[test]
    fn a_refusal_is_an_error_with_its_code_as_a_number() {
        let operation = Operation::new(Category::Connections, "deviceConnect");
        let mut operation = operation.failed(ErrorCode::IotHubUnauthorized, "wrong key");
        operation.time = Timestamp(1500);
        let record = record(&operation);
        assert_eq!(record["timeUnixNano"], "1500000000");
        assert_eq!(record["severityNumber"], 17);
        assert_eq!(
            record["body"]["stringValue"],
            "Connections deviceConnect: wrong key"
        );
        let code = json!({"key": "roost.code", "value": {"intValue": "401003"}});
        assert!(record["attributes"].as_array().unwrap().contains(&code));
    }
}
