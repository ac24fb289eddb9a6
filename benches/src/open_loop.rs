use std::time::Instant;

use roost_mqtt::client::ClientError;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::closed_loop::DRAIN_TIMEOUT;
use crate::connect::Connection;
use crate::in_flight::InFlight;
use crate::measurement::{Measurement, Phases, Recorder};

/// Sends a message at each time received from `due`. Time spent waiting because `window` messages are unacknowledged
/// counts as latency.
///
/// # Errors
/// The recorder cannot be created. A broken connection is recorded in the measurement.
pub(crate) async fn run(
    connection: Connection,
    size: usize,
    window: usize,
    phases: Phases,
    due: mpsc::Receiver<Instant>,
) -> anyhow::Result<Measurement> {
    let mut recorder = Recorder::new(phases)?;
    let remaining = (phases.until + DRAIN_TIMEOUT).saturating_duration_since(Instant::now());
    let published = publish(&connection, size, window, due, &mut recorder);
    match timeout(remaining, published).await {
        Ok(Ok(())) => connection.client.disconnect().await,
        Ok(Err(error)) => recorder.failed(error.to_string()),
        Err(_) => recorder
            .failed("the rate is too high: messages were still pending at the end".to_owned()),
    }
    Ok(recorder.finish())
}

async fn publish(
    connection: &Connection,
    size: usize,
    window: usize,
    mut due: mpsc::Receiver<Instant>,
    recorder: &mut Recorder,
) -> Result<(), ClientError> {
    let mut in_flight = InFlight::new(connection, size);
    let mut paced = true;
    while paced || !in_flight.is_empty() {
        tokio::select! {
            acked = in_flight.acknowledged(recorder), if !in_flight.is_empty() => acked?,
            send_time = due.recv(), if paced && in_flight.len() < window => match send_time {
                Some(send_time) => in_flight.publish(send_time).await?,
                None => paced = false,
            },
        }
    }
    Ok(())
}
