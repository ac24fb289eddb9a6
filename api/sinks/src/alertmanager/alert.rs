//! The alert for an alarm event. Alertmanager identifies an alert by its labels, so all events of an alarm have the
//! same ones, and whatever may change is an annotation.

use std::collections::BTreeMap;
use std::time::Duration;

use roost_actors::sink::{ALARM_MISSED, ALERT_LIFETIME};
use roost_model::event::EventKind;
use roost_model::routing::{RoutedMessage, Subject as _};
use roost_model::{HubName, Timestamp};
use serde::Serialize;
use serde_json::Value;

/// Longer than Alertmanager's default `group_wait`.
const TEST_LIFETIME: Duration = Duration::from_secs(2 * 60);
/// A cleared alarm ends at least this long ago. If its end is in the future by Alertmanager's clock, Alertmanager keeps
/// the later end that it had before.
const CLOCK_MARGIN: Duration = Duration::from_secs(5);
const MISSED_NAME: &str = "RoostAlarmMissed";
const TEST_NAME: &str = "RoostEndpointTest";
/// The fields of an event that become annotations.
const ANNOTATED_FIELDS: [&str; 6] = [
    "moduleId",
    "acknowledgedBy",
    "reason",
    "sensorTime",
    "note",
    "clearedBy",
];

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Alert {
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<&'static str, String>,
    starts_at: String,
    ends_at: String,
}

impl Alert {
    /// Returns the alert for an alarm event. Routes deliver nothing else, so any other message is an endpoint test's.
    pub(super) fn new(hub: &HubName, message: &RoutedMessage, now: Timestamp) -> Self {
        match message.json_body() {
            Some(body) if message.kind() == EventKind::DeviceAlarm => {
                Self::of_alarm(hub, message, body, now)
            }
            _ => Self {
                labels: labels(hub, message, TEST_NAME, "", "warning", None),
                annotations: [("summary", format!("A test of an endpoint of {hub}"))].into(),
                starts_at: now.to_iso(),
                ends_at: now.saturating_add(TEST_LIFETIME).to_iso(),
            },
        }
    }

    fn of_alarm(hub: &HubName, message: &RoutedMessage, body: &Value, now: Timestamp) -> Self {
        let text = |field: &str| body[field].as_str();
        let rule = text("rule").unwrap_or_default();
        let since = text("since").and_then(|since| Timestamp::parse_iso(since).ok());
        let since = since.unwrap_or(message.enqueued_at);
        let operation = message.application_property("opType");
        let (mut summary, description) = describe(message.sender.device.as_str(), body);
        let mut name = rule;
        if operation == Some(ALARM_MISSED) {
            name = MISSED_NAME;
            summary = format!("Raised and cleared while Alertmanager was unreachable: {summary}");
        }
        let ends_at = match operation {
            Some("alarmCleared") => message.enqueued_at.min(now.saturating_sub(CLOCK_MARGIN)),
            _ => now.saturating_add(ALERT_LIFETIME),
        };
        let mut annotations = BTreeMap::from([("summary", summary), ("description", description)]);
        for field in ANNOTATED_FIELDS {
            annotations.extend(text(field).map(|value| (field, value.to_owned())));
        }
        let severity = text("severity").unwrap_or("warning");
        Self {
            labels: labels(hub, message, name, rule, severity, text("sensor")),
            annotations,
            starts_at: since.to_iso(),
            ends_at: ends_at.max(since).to_iso(),
        }
    }
}

/// Returns the hub's labels, and one for each enrichment that has another name. Alertmanager drops empty labels.
fn labels(
    hub: &HubName,
    message: &RoutedMessage,
    name: &str,
    rule: &str,
    severity: &str,
    sensor: Option<&str>,
) -> BTreeMap<String, String> {
    let own = [
        ("alertname", name),
        ("hub", hub.as_str()),
        ("device", message.sender.device.as_str()),
        ("rule", rule),
        ("severity", severity),
    ];
    let own = own.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let mut labels = BTreeMap::from(own);
    labels.extend(sensor.map(|sensor| ("sensor".to_owned(), sensor.to_owned())));
    for (key, value) in &message.enrichments {
        let mut name = label_name(key);
        while labels.contains_key(&name) {
            name.push('_');
        }
        // An enrichment that names a missing part of the twin has its own text as its value.
        if !value.starts_with("$twin.") {
            labels.insert(name, value.clone());
        }
    }
    labels
}

/// Converts an enrichment's key to a name that every release of Alertmanager accepts.
fn label_name(key: &str) -> String {
    let name = key.replace(|character: char| !character.is_ascii_alphanumeric(), "_");
    if name.starts_with(|first: char| first.is_ascii_digit()) {
        format!("_{name}")
    } else {
        name
    }
}

/// Returns an alarm's summary and description.
fn describe(device: &str, body: &Value) -> (String, String) {
    let device = match body["sensor"].as_str() {
        Some(sensor) => format!("{device} ({sensor})"),
        None => device.to_owned(),
    };
    if let Some(silent_for) = body["silentFor"].as_str() {
        let missing = body["field"].as_str().unwrap_or("telemetry");
        let last = body["lastMessageTime"].as_str().unwrap_or("never");
        return (
            format!("{device} has sent no {missing} for {silent_for}"),
            format!("Last message: {last}"),
        );
    }
    let condition = body["raiseWhen"].as_str().unwrap_or_default();
    let values = body["values"].as_object().into_iter().flatten();
    let values = Vec::from_iter(values.map(|(name, value)| format!("{name} = {value}")));
    (format!("{device}: {condition}"), values.join(", "))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::tests::{hub, message};

    const SINCE: &str = "1970-01-01T00:00:01.0000000Z";

    fn alert(operation: &str, body: &Value, now: Timestamp) -> Value {
        let mut event = message("room-7", &[("opType", operation)], "");
        let keys = ["1st.floor-plan", "severity"];
        event.enrichments = keys.map(|key| (key.to_owned(), "x".to_owned())).into();
        let missing = ("site".to_owned(), "$twin.tags.site".to_owned());
        event.enrichments.push(missing);
        json!(Alert::of_alarm(&hub(), &event, body, now))
    }

    #[test]
    fn both_events_of_an_alarm_have_the_same_labels_and_start() {
        let mut body = json!({
            "rule": "too-warm", "severity": "critical", "since": SINCE,
            "raiseWhen": "$body.t > 8", "values": {"$body.t": 9.5},
        });
        let raised = alert("alarmRaised", &body, Timestamp::from_secs(60));
        assert_eq!(
            raised,
            json!({
                "labels": {
                    "alertname": "too-warm", "rule": "too-warm", "hub": "hub.example", "device": "room-7",
                    "severity": "critical", "severity_": "x", "_1st_floor_plan": "x",
                },
                "annotations": {"summary": "room-7: $body.t > 8", "description": "$body.t = 9.5"},
                "startsAt": SINCE,
                "endsAt": "1970-01-01T00:16:00.0000000Z",
            })
        );
        let missed = alert(ALARM_MISSED, &body, Timestamp::from_secs(60));
        assert_eq!(missed["labels"]["alertname"], MISSED_NAME);

        body["reason"] = json!("conditionCleared");
        let cleared = alert("alarmCleared", &body, Timestamp::from_secs(60));
        assert_eq!(cleared["labels"], raised["labels"]);
        assert_eq!(cleared["startsAt"], SINCE);
        assert_eq!(cleared["endsAt"], "1970-01-01T00:00:01.5000000Z");
    }

    #[test]
    fn an_alarm_that_has_just_cleared_ends_in_the_past_but_not_before_its_start() {
        let body = json!({"rule": "quiet", "since": SINCE, "silentFor": "15m"});
        let cleared = alert("alarmCleared", &body, Timestamp(1500));
        assert_eq!(cleared["endsAt"], SINCE);
        assert_eq!(cleared["labels"]["severity"], "warning");
        assert_eq!(cleared["annotations"]["description"], "Last message: never");
    }
}
