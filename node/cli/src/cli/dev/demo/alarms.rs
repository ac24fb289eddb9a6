//! The measurement and the alarm rules of the demo, with one note and one mute.

use std::time::Duration;

use anyhow::ensure;
use reqwest::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{GATEWAY, create};
use crate::service::ServiceClient;

pub(super) const FREEZER_RULE: &str = "freezer-too-warm";
const FIRST_ALARM_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

fn rules() -> [(&'static str, Value); 4] {
    let rooms = "tags.kind = 'cold-room'";
    let silence = json!({"silentFor": "15s", "targetCondition": rooms});
    // An open door warms a room above the threshold too, but for less than 30 s.
    let temperature = json!({
        "raiseWhen": "measurement('temperature') > 8",
        "for": "30s",
        "clearWhen": "measurement('temperature') < 7",
        "targetCondition": rooms,
        "severity": "critical",
    });
    let probe = json!({
        "silentFor": "20s",
        "field": "measurement('temperature')",
        "targetCondition": format!("{rooms} AND tags.power = 'mains'"),
    });
    let freezer = json!({
        "raiseWhen": "measurement('temperature') > -15",
        "targetCondition": format!("deviceId = '{GATEWAY}'"),
    });
    [
        ("silent-cold-rooms", silence),
        ("too-warm", temperature),
        ("probe-stopped", probe),
        (FREEZER_RULE, freezer),
    ]
}

/// Creates the measurement and the rules that are missing, and returns the names of those rules.
pub(super) async fn create_rules(client: &ServiceClient) -> anyhow::Result<Vec<&'static str>> {
    let temperature = json!({
        "unit": "°C", "decimals": 1, "min": -55, "max": 125,
        "sources": [{"path": "temperature", "sensor": "sensor"}, {"path": "temperature"}],
    });
    create(client, &["measurements", "temperature"], &temperature).await?;
    let mut created = Vec::new();
    for (name, rule) in rules() {
        if create(client, &["alarms", "rules", name], &rule).await? {
            created.push(name);
        }
    }
    Ok(created)
}

/// Mutes the second freezer, waits for the alarm of the first, and adds a note to it.
pub(super) async fn add_mute_and_note(client: &ServiceClient) -> anyhow::Result<()> {
    let mute = json!({
        "deviceIds": [GATEWAY],
        "rule": FREEZER_RULE,
        "sensor": "freezer-2",
        "duration": "1h",
        "note": "Defrosting",
    });
    client
        .send_json(Method::POST, &["alarms", "mutes"], &mute)
        .await?;
    let sensor = "freezer-1";
    let deadline = Instant::now() + FIRST_ALARM_TIMEOUT;
    loop {
        let open = client
            .alarms(&["alarms"], &[("rule", FREEZER_RULE)], usize::MAX)
            .await?;
        if open
            .iter()
            .any(|alarm| alarm.sensor.as_deref() == Some(sensor))
        {
            break;
        }
        ensure!(Instant::now() < deadline, "{sensor} has raised no alarm");
        sleep(POLL_INTERVAL).await;
    }
    let note = json!({
        "alarms": [{"deviceId": GATEWAY, "rule": FREEZER_RULE, "sensor": sensor}],
        "note": "New door seal ordered",
    });
    client
        .send_json(Method::POST, &["alarms", "notes"], &note)
        .await?;
    Ok(())
}
