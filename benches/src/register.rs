//! Devices that register with the hub's provisioning service over MQTT.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, bail, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reqwest::Method;
use roost_harness::{DevFile, DevNode, ServiceClient, Trust, from_now};
use roost_model::{SymmetricKey, sign};
use roost_mqtt::client::{Client, ConnectOptions, QoS, Tls};
use rustls::client::Resumption;
use serde_json::{Value, json};

use crate::cluster::device_name;
use crate::options::Register;
use crate::targets::Targets;

const TOKEN_LIFETIME: Duration = Duration::from_secs(3600);
const REGISTRATION_TIMEOUT: Duration = Duration::from_secs(60);
/// The wait after a poll that finds the registration unfinished. The first poll is made at once.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Registers every device once, and prints one line of JSON.
///
/// # Errors
/// A device's registration does not end with its assignment to a hub.
pub(crate) async fn run(options: &Register) -> anyhow::Result<()> {
    let hub = DevFile::read(
        options
            .hub
            .parent()
            .context("the path of dev.json has no parent folder")?,
    )?;
    let addresses = hub.nodes.iter().map(DevNode::mqtt_address).collect();
    let targets = Targets::new(addresses).map_err(|error| anyhow!(error))?;
    let owner = ServiceClient::owner(&hub, &hub.nodes[0])?;
    let settings: Value = owner.call(Method::GET, "/admin/provisioning", None).await?;
    let scope = settings["idScope"]
        .as_str()
        .context("the hub has no id scope")?;
    let key = SymmetricKey::from_base64(&options.key)?;
    let mut config = Arc::unwrap_or_clone(Trust::from_pem(&hub.trust()?)?.config());
    config.resumption = Resumption::disabled();
    let config = Arc::new(config);

    let entries = log_entries(&owner).await?;
    let begin = Instant::now();
    let registrations = (options.first..options.first + options.devices).map(|number| {
        let id = device_name(number);
        let address = targets.of(number);
        let resource = format!("{scope}%2Fregistrations%2F{id}");
        let connect = ConnectOptions {
            tls: Some(Tls {
                config: Arc::clone(&config),
                server_name: address.ip().into(),
            }),
            username: Some(format!("{scope}/registrations/{id}/api-version=2019-03-31")),
            password: Some(sign(
                &resource,
                &key,
                from_now(TOKEN_LIFETIME),
                Some("registration"),
            )),
            ..ConnectOptions::new(address.to_string(), id.clone())
        };
        async move {
            let registered =
                tokio::time::timeout(REGISTRATION_TIMEOUT, Box::pin(register(connect)));
            registered.await?.context(id)
        }
    });
    let registrations = stream::iter(registrations).buffer_unordered(options.connections);
    let mut times: Vec<Duration> = registrations.try_collect().await?;
    let seconds = begin.elapsed().as_secs_f64();
    times.sort_unstable();
    let report = json!({
        "per_second": times.len() as f64 / seconds,
        "p50_us": times[times.len() / 2].as_micros() as u64,
        "p99_us": times[times.len() * 99 / 100].as_micros() as u64,
        "log_entries": log_entries(&owner).await?.saturating_sub(entries),
    });
    println!("{report}");
    Ok(())
}

/// Registers a device and returns the time from the first packet to the assignment.
async fn register(options: ConnectOptions) -> anyhow::Result<Duration> {
    let begin = Instant::now();
    let body = json!({ "registrationId": options.client_id });
    let client = Client::connect(options).await?;
    client
        .subscribe(&[("$dps/registrations/res/#", QoS::AtLeastOnce)])
        .await?;
    let accepted = send_request(&client, "PUT/iotdps-register/?$rid=1", &body.to_string()).await?;
    let operation = accepted["operationId"]
        .as_str()
        .context("the response has no operationId")?;
    let poll = format!("GET/iotdps-get-operationstatus/?$rid=2&operationId={operation}");
    loop {
        let response = send_request(&client, &poll, "").await?;
        match response["status"].as_str() {
            Some("assigned") => break,
            Some("assigning") => tokio::time::sleep(POLL_INTERVAL).await,
            _ => bail!("the device was not assigned: {response}"),
        }
    }
    let elapsed = begin.elapsed();
    client.disconnect().await;
    Ok(elapsed)
}

async fn send_request(client: &Client, request: &str, body: &str) -> anyhow::Result<Value> {
    let topic = format!("$dps/registrations/{request}");
    client
        .publish(&topic, body.as_bytes(), QoS::AtLeastOnce)
        .await?
        .await?;
    let response = client
        .next_message()
        .await
        .context("the connection has ended")?;
    let text = String::from_utf8_lossy(&response.payload);
    ensure!(
        response.topic.starts_with("$dps/registrations/res/20"),
        "{}: {text}",
        response.topic
    );
    Ok(serde_json::from_str(&text)?)
}

/// Returns the sum of the partitions' last log indexes, as reported by one node.
async fn log_entries(owner: &ServiceClient) -> anyhow::Result<u64> {
    let partitions = owner.cluster().await?.partitions;
    Ok(partitions
        .iter()
        .filter_map(|partition| partition.last_log_index)
        .sum())
}
