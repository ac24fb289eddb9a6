//! The energy meters of the demo. They upload the last months at each start, as after an outage, and one sends CBOR.

use std::f64::consts::TAU;
use std::time::Duration;

use reqwest::Method;
use roost::clock;
use serde_json::{Value, json};

use super::{SITES, create};
use crate::service::ServiceClient;

pub(super) const METERS: usize = 6;
const CBOR_METER: &str = "meter-6";
const HOUR: u64 = 3600;
const BACKLOG_HOURS: u64 = 100 * 24;
/// The Unix time at which all counters were zero.
const INSTALLED_AT: u64 = 1_735_689_600;
const INTERVAL: Duration = Duration::from_secs(60);

/// Creates what is missing, and uploads each meter's backlog.
pub(super) async fn create_all(client: &ServiceClient) -> anyhow::Result<()> {
    let decoder = json!({"format": "cbor", "devicePrefix": CBOR_METER});
    create(client, &["decoders", "cbor-meters"], &decoder).await?;
    let energy = json!({"unit": "kWh", "decimals": 1, "sources": [{"path": "readings[*].kwh", "time": "ts"}]});
    create(client, &["measurements", "energy"], &energy).await?;
    let hour = clock::after(Duration::ZERO).as_secs() / HOUR;
    for (number, site) in (1..=METERS).zip(SITES.into_iter().cycle()) {
        let id = format!("meter-{number}");
        if create(client, &["devices", &id], &json!({"deviceId": id})).await? {
            let patch = json!({"tags": {"kind": "meter", "site": site}});
            client
                .send_json(Method::PATCH, &["twins", &id], &patch)
                .await?;
        }
        send(
            client,
            number,
            (hour - BACKLOG_HOURS..=hour).map(|it| it * HOUR),
        )
        .await?;
    }
    Ok(())
}

/// Sends each meter's present reading once a minute.
pub(super) async fn keep_sending(client: ServiceClient) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let now = clock::after(Duration::ZERO).as_secs();
        for number in 1..=METERS {
            // The user may have deleted the meter, or stopped the nodes.
            let _ = send(&client, number, [now].into_iter()).await;
        }
    }
}

async fn send(
    client: &ServiceClient,
    number: usize,
    times: impl Iterator<Item = u64>,
) -> anyhow::Result<()> {
    let readings = times.map(|time| json!({"ts": time, "kwh": counter(number, time)}));
    let (id, message) = (
        format!("meter-{number}"),
        json!({"readings": Value::from_iter(readings)}),
    );
    let mut body = Vec::new();
    if id == CBOR_METER {
        ciborium::into_writer(&message, &mut body)?;
    } else {
        serde_json::to_writer(&mut body, &message)?;
    }
    client
        .send_bytes(Method::POST, &["devices", &id, "messages", "events"], body)
        .await?;
    Ok(())
}

/// Returns the energy until a Unix time. The power varies with the day and the week.
fn counter(number: usize, time: u64) -> f64 {
    let hours = time.saturating_sub(INSTALLED_AT) as f64 / HOUR as f64;
    let wave = |period: f64| 0.3 * period / TAU * (1.0 - (hours * TAU / period).cos());
    ((hours + wave(24.0) + wave(168.0)) * (1.0 + number as f64) * 100.0).round() / 100.0
}
