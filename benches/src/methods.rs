use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, ensure};
use roost_harness::{DevFile, ServiceClient};
use roost_mqtt::client::{Client, ClientError, Message, QoS};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::connect::{Connection, connect_all};
use crate::measurement::{Measurement, Phases, Recorder};
use crate::options::Methods;
use crate::report::Report;
use crate::seat::ClientSpec;

pub(crate) const METHOD_FILTER: &str = "$iothub/methods/POST/#";

/// Measures direct method round trips over HTTPS, with `window` callers per device, spread across the nodes. Devices
/// respond immediately.
///
/// # Errors
/// A connection cannot be made, or a device cannot subscribe to method calls.
pub(crate) async fn run(options: &Methods) -> anyhow::Result<()> {
    let run = &options.run;
    let folder = options.broker.hub.as_ref().and_then(|file| file.parent());
    let hub = DevFile::read(folder.context("method calls need --hub")?)?;
    let services: Result<Vec<_>, _> = hub
        .nodes
        .iter()
        .map(|node| ServiceClient::owner(&hub, node).map(Arc::new))
        .collect();
    let services = services?;
    let specs = ClientSpec::all(&options.broker).await?;
    let ids: Vec<_> = specs
        .iter()
        .map(|spec| spec.options.client_id.clone())
        .collect();
    let started_at = Instant::now();
    let connections = connect_all(specs, options.broker.connect_rate, run.window).await?;
    let connecting = started_at.elapsed();
    for Connection { client, .. } in connections {
        let granted = client
            .subscribe(&[(METHOD_FILTER, QoS::AtMostOnce)])
            .await?;
        ensure!(
            granted.iter().all(Option::is_some),
            "the subscription to method calls was refused"
        );
        tokio::spawn(echo_calls(client));
    }
    let phases = Phases::start_now(run.warm_up, run.seconds);
    let mut running = JoinSet::new();
    let callers = ids
        .iter()
        .flat_map(|id| std::iter::repeat_n(id, run.window));
    for (id, service) in callers.zip(services.iter().cycle()) {
        let path = format!("/twins/{id}/methods");
        running.spawn(call(Arc::clone(service), path, run.size, phases));
    }
    let sum = Measurement::join_all(running).await?;
    Report::new(
        run,
        options.broker.connections,
        None,
        &sum,
        connecting,
        None,
    )
    .print(run.json)
}

async fn echo_calls(client: Client) {
    while let Some(call) = client.next_message().await {
        if echo(&client, &call).await.is_err() {
            return;
        }
    }
}

/// Responds to a method call with success, echoing the payload.
pub(crate) async fn echo(client: &Client, call: &Message) -> Result<(), ClientError> {
    let Some((_, query)) = call.topic.split_once("/?") else {
        return Ok(());
    };
    let topic = format!("$iothub/methods/res/200/?{query}");
    let published = client.publish(&topic, &call.payload, QoS::AtMostOnce);
    published.await.map(drop)
}

async fn call(
    service: Arc<ServiceClient>,
    path: String,
    size: usize,
    phases: Phases,
) -> anyhow::Result<Measurement> {
    let mut recorder = Recorder::new(phases)?;
    let body = json!({ "methodName": "echo", "payload": "x".repeat(size),
        "responseTimeoutInSeconds": 30 });
    while Instant::now() < phases.until {
        let begin = Instant::now();
        let response = service.call::<Value>(reqwest::Method::POST, &path, Some(&body));
        match response.await {
            Ok(_) => recorder.acknowledged(begin),
            Err(error) => recorder.failed(error.to_string()),
        }
    }
    Ok(recorder.finish())
}
