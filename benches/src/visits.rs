use std::time::Instant;

use anyhow::Context;
use roost_mqtt::client::{Client, QoS};
use tokio::time::timeout;

use crate::closed_loop::FAREWELL;
use crate::measurement::{Measurement, Phases, Recorder};
use crate::seat::Seat;

/// Connects, sends one message, disconnects, and begins again, as devices do that sleep in between. A visit
/// counts from its first packet to the acknowledgement.
///
/// # Errors
/// The recorder cannot be made. A visit that fails is recorded in the measurement, and is the last one.
pub(crate) async fn run(
    seat: Seat,
    payload: Vec<u8>,
    phases: Phases,
) -> anyhow::Result<Measurement> {
    let mut recorder = Recorder::new(phases)?;
    while Instant::now() < phases.until {
        let begin = Instant::now();
        let visited = timeout(FAREWELL, visit(&seat, &payload)).await;
        match visited.context("there is no acknowledgement in time") {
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

async fn visit(seat: &Seat, payload: &[u8]) -> anyhow::Result<Client> {
    let client = Client::connect(seat.options.clone()).await?;
    client
        .publish(&seat.topic, payload, QoS::AtLeastOnce)
        .await?
        .await?;
    Ok(client)
}
