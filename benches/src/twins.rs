use std::collections::HashMap;
use std::time::Instant;

use anyhow::{bail, ensure};
use roost_mqtt::client::QoS;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::closed_loop::DRAIN_TIMEOUT;
use crate::connect::{Connection, connect_all};
use crate::measurement::{Measurement, Phases, Recorder};
use crate::options::Twins;
use crate::report::Report;
use crate::seat::ClientSpec;

pub(crate) const RESPONSE_PREFIX: &str = "$iothub/twin/res/";

/// Measures twin updates. Each connection is one device that repeatedly patches the same reported property. A response
/// means that the patch is durable on a quorum.
///
/// # Errors
/// A connection cannot be made. Connections that break later are recorded in the report.
pub(crate) async fn run(options: &Twins) -> anyhow::Result<()> {
    let run = &options.run;
    let specs = ClientSpec::all(&options.broker).await?;
    let started_at = Instant::now();
    let connections = connect_all(specs, options.broker.connect_rate, run.window).await?;
    let connecting = started_at.elapsed();
    for connection in &connections {
        let filter = format!("{RESPONSE_PREFIX}#");
        let granted = connection
            .client
            .subscribe(&[(&filter, QoS::AtMostOnce)])
            .await?;
        ensure!(
            granted.iter().all(Option::is_some),
            "the subscription to twin responses was refused"
        );
    }
    let phases = Phases::start_now(run.warm_up, run.seconds);
    let mut running = JoinSet::new();
    for connection in connections {
        running.spawn(patch(connection, run.size, run.window, phases));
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

async fn patch(
    connection: Connection,
    size: usize,
    window: usize,
    phases: Phases,
) -> anyhow::Result<Measurement> {
    let mut recorder = Recorder::new(phases)?;
    let remaining = (phases.until + DRAIN_TIMEOUT).saturating_duration_since(Instant::now());
    let patched = exchange(&connection, size, window, phases, &mut recorder);
    match timeout(remaining, patched).await {
        Ok(Ok(())) => connection.client.disconnect().await,
        Ok(Err(error)) => recorder.failed(error.to_string()),
        Err(_) => recorder.failed("timed out waiting for the last responses".to_owned()),
    }
    Ok(recorder.finish())
}

/// Sends a patch whenever fewer than `window` patches await a response. Responses are matched by request id.
async fn exchange(
    connection: &Connection,
    size: usize,
    window: usize,
    phases: Phases,
    recorder: &mut Recorder,
) -> anyhow::Result<()> {
    let client = &connection.client;
    let mut pending: HashMap<u64, Instant> = HashMap::new();
    let mut next = 0;
    loop {
        let now = Instant::now();
        while pending.len() < window && now < phases.until {
            let topic = format!("$iothub/twin/PATCH/properties/reported/?$rid={next}");
            let patch = patch_body(next, size);
            // Like the C SDK, rely on the twin response instead of a PUBACK.
            drop(
                client
                    .publish(&topic, patch.as_bytes(), QoS::AtMostOnce)
                    .await?,
            );
            pending.insert(next, now);
            next += 1;
        }
        if pending.is_empty() {
            return Ok(());
        }
        let Some(message) = client.next_message().await else {
            bail!("the connection has ended: {:?}", client.closed().await);
        };
        let Some((status, rid)) = parse_response_topic(&message.topic) else {
            continue;
        };
        if let Some(begin) = pending.remove(&rid) {
            match status {
                "204" => recorder.acknowledged(begin),
                status => recorder.failed(format!("a patch was answered with {status}")),
            }
        }
    }
}

/// Parses the status and request id from `$iothub/twin/res/{status}/?$rid={rid}…`.
pub(crate) fn parse_response_topic(topic: &str) -> Option<(&str, u64)> {
    let (status, query) = topic.strip_prefix(RESPONSE_PREFIX)?.split_once("/?")?;
    let rid = query
        .split('&')
        .find_map(|pair| pair.strip_prefix("$rid="))?;
    Some((status, rid.parse().ok()?))
}

/// Returns a patch that sets one property to `number`, padded to `size` characters, so every patch changes the value.
pub(crate) fn patch_body(number: u64, size: usize) -> String {
    format!("{{\"state\":\"{number:0>size$}\"}}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_topic_has_the_status_and_request_id() {
        let topic = "$iothub/twin/res/204/?$rid=17&$version=3";
        assert_eq!(parse_response_topic(topic), Some(("204", 17)));
        assert_eq!(
            parse_response_topic("devices/d/messages/devicebound/"),
            None
        );
    }

    #[test]
    fn a_patch_has_the_requested_size() {
        assert_eq!(patch_body(7, 4), "{\"state\":\"0007\"}");
    }
}
