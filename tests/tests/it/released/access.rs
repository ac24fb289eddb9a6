//! Reads the data that hubs store since 0.4: issuers, roles, alarms, telemetry history and a session with QoS 2.
//!
//! The keys of the result match those of the release's `stored.json`.

use std::path::Path;

use anyhow::Context;
use roost_harness::{DevFile, ServiceClient};
use serde_json::{Value, json};
use tokio::task::block_in_place;

use super::fleet::{Entries, get, keyed_by, log_in};
use super::stored::roost;
use crate::fixture::Publish;

/// The flag of a PUBLISH that is sent again.
const DUP: u8 = 0x08;
/// An entry that only the data of 0.5 and later has.
const VALUE_ALARMS: &str = "alarms on values";

/// Resends a message as a device, which changes the hub: read everything else first.
pub(super) async fn read(
    hub: &ServiceClient,
    cluster: &DevFile,
    data: &Path,
    recorded: &Entries,
) -> anyhow::Result<Entries> {
    let mut entries = Entries::new();
    for command in ["issuer list", "role list", "user blocked"] {
        let output = roost(data, &format!("{command} --json"));
        entries.insert(command.into(), serde_json::from_slice(&output)?);
    }
    entries.insert("alarm rules".into(), get(hub, "/alarms/rules").await?);
    let open = get(hub, "/alarms?rule=silent").await?;
    entries.insert(
        "alarms".into(),
        keyed_by("deviceId", &open["alarms"]).into(),
    );
    if recorded.contains_key(VALUE_ALARMS) {
        let open = get(hub, "/alarms?rule=too-warm").await?;
        let open = keyed_by("deviceId", &open["alarms"]);
        entries.insert(VALUE_ALARMS.into(), open.into());
        let mut past = get(hub, "/alarms/history?rule=too-warm").await?;
        entries.insert("past alarms".into(), past["alarms"].take());
        let profile = get(hub, "/admin/profiles/distant").await?;
        entries.insert("profile distant".into(), profile);
    }
    let history = get(hub, "/devices/sensor-1/telemetry").await?;
    let latest = get(hub, "/devices/sensor-1/telemetry/latest").await?;
    entries.insert("telemetry".into(), json!([history, latest]));
    entries.insert(
        "QoS 2".into(),
        resend_unreleased_message(hub, cluster).await?,
    );
    Ok(entries)
}

/// Returns whether the session was resumed, the first byte of the hub's answer, and the number of stored messages.
async fn resend_unreleased_message(
    hub: &ServiceClient,
    cluster: &DevFile,
) -> anyhow::Result<Value> {
    let publish = Publish {
        qos: 2,
        id: 7,
        ..Publish::new("meter/total", r#"{"kWh": 12.5}"#)
    };
    let mut bytes = publish.bytes();
    bytes[0] |= DUP;
    let (connack, answer) = block_in_place(|| {
        let (mut client, connack) = log_in(cluster, "meter")?;
        client.send(&bytes);
        anyhow::Ok((connack, client.receive()?.context("no PUBREC")?))
    })?;
    let history = get(hub, "/devices/meter/telemetry").await?;
    let stored = history["events"].as_array().context("no events")?.len();
    Ok(json!([connack.body[0], answer.first, stored]))
}
