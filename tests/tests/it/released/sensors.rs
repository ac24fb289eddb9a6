//! Reads the data that hubs store since 0.6: alarms for each sensor, an issuing CA and its certificates. Since 0.7
//! they also store measurements.
//!
//! The keys of the result match those of the release's `stored.json`. Its mute and its Kafka group expire, so they are
//! not compared.

use std::net::Ipv4Addr;
use std::path::Path;

use anyhow::ensure;
use reqwest::Method;
use roost_harness::{ServiceClient, Timeout, until};
use serde_json::{Value, json};
use tokio::process::Command;

use super::fleet::{Entries, get, keyed_by};

/// An entry that only the data of 0.6 and later has.
pub(super) const OPEN_ALARMS: &str = "alarms of sensors";
/// An entry that only the data of 0.7 and later has.
pub(super) const MEASUREMENT: &str = "measurement";

pub(super) async fn read(
    hub: &ServiceClient,
    address: Ipv4Addr,
    data: &Path,
) -> anyhow::Result<Entries> {
    let mut entries = Entries::new();
    let open = get(hub, "/alarms?rule=shelves").await?;
    entries.insert(
        OPEN_ALARMS.into(),
        keyed_by("sensor", &open["alarms"]).into(),
    );
    let mut past = get(hub, "/alarms/history?rule=shelves").await?;
    entries.insert("past alarms of sensors".into(), past["alarms"].take());
    let issuance = get(hub, "/admin/certificates/issuing/issuance").await?;
    entries.insert("issuing CA".into(), issuance);
    for device in ["certified", "revoked"] {
        let issued = get(hub, &format!("/devices/{device}/certificates")).await?;
        let status = poll_with_certificate(address, data, device).await?;
        entries.insert(format!("certificates of {device}"), json!([issued, status]));
    }
    Ok(entries)
}

pub(super) async fn read_measurement(hub: &ServiceClient) -> anyhow::Result<Entries> {
    let measurement = get(hub, "/measurements/pressure").await?;
    let open = get(hub, "/alarms?rule=overpressure").await?;
    let open = keyed_by("sensor", &open["alarms"]);
    Ok(Entries::from_iter([
        (MEASUREMENT.into(), measurement),
        ("alarms on a measurement".into(), open.into()),
    ]))
}

pub(super) async fn keep_measurement(hub: &ServiceClient) -> anyhow::Result<Value> {
    let mut measurement = get(hub, "/measurements/pressure").await?;
    measurement["keep"] = json!({"for": "10years"});
    hub.call(Method::PUT, "/measurements/pressure", Some(&measurement))
        .await
}

/// Checks that keeping begins with the events that the release has stored.
pub(super) async fn assert_old_events_are_summarized(hub: &ServiceClient) -> anyhow::Result<()> {
    let path = "/readings?measurement=pressure&aggregate=count,sum&by=sensor&from=2026-01-01";
    let from_events = get(hub, path).await?;
    assert!(
        from_events["rows"][0]["count"].as_u64() > Some(0),
        "{from_events}"
    );
    keep_measurement(hub).await?;
    let summarized = until("the summaries", Timeout::seconds(60), async || {
        let status = get(hub, "/measurements/pressure/summaries").await?;
        ensure!(
            status["lagSeconds"] == 0 && status["oldest"].is_string(),
            "{status}"
        );
        Ok(())
    });
    summarized.await?;
    assert_eq!(get(hub, path).await?["rows"], from_events["rows"]);
    Ok(())
}

/// Polls for messages with the certificate that the release issued to `device`, and returns the HTTP status.
async fn poll_with_certificate(
    address: Ipv4Addr,
    data: &Path,
    device: &str,
) -> anyhow::Result<String> {
    let path = format!("devices/{device}/messages/deviceBound?api-version=2021-04-12");
    let output = Command::new("curl")
        .args(["--noproxy", "*", "--cacert", "ca.pem"])
        .args(["--cert", &format!("{device}.pem")])
        .args(["--output", "/dev/null", "--write-out", "%{http_code}"])
        .arg(format!("https://{address}/{path}"))
        .current_dir(data)
        .output();
    Ok(String::from_utf8(output.await?.stdout)?)
}
