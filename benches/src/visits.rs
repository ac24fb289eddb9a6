use std::time::Instant;

use anyhow::Context;
use roost_mqtt::client::{Client, QoS};
use tokio::time::timeout;

use crate::closed_loop::DRAIN_TIMEOUT;
use crate::measurement::{Measurement, Phases, Recorder};
use crate::seat::ClientSpec;
use crate::sensor::Sensor;

/// Simulates a device that sleeps between messages: each visit connects, sends one message and disconnects. Latency is
/// measured from the first packet to the acknowledgement.
///
/// # Errors
/// The recorder cannot be created. A visit that fails is recorded in the measurement, and ends the run.
pub(crate) async fn run(
    spec: ClientSpec,
    mut sensor: Sensor,
    phases: Phases,
) -> anyhow::Result<Measurement> {
    let mut recorder = Recorder::new(phases)?;
    while Instant::now() < phases.until {
        let begin = Instant::now();
        let visited = timeout(DRAIN_TIMEOUT, visit(&spec, &sensor.next_body())).await;
        match visited.context("timed out waiting for the acknowledgement") {
            Ok(Ok(client)) => {
                recorder.acknowledged(begin);
                client.disconnect().await;
            }
            Ok(Err(error)) | Err(error) => {
                recorder.failed(format!("{error:#}"));
                break;
            }
        }
    }
    Ok(recorder.finish())
}

async fn visit(spec: &ClientSpec, payload: &[u8]) -> anyhow::Result<Client> {
    let client = Client::connect(spec.options.clone()).await?;
    client
        .publish(&spec.topic, payload, QoS::AtLeastOnce)
        .await?
        .await?;
    Ok(client)
}
