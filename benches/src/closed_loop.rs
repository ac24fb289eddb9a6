use std::time::{Duration, Instant};

use roost_mqtt::client::ClientError;
use tokio::time::timeout;

use crate::connect::Connection;
use crate::in_flight::InFlight;
use crate::measurement::{Measurement, Phases, Recorder};

/// How long the last acknowledgements may take after the end of the load.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends a message whenever fewer than `window` messages are unacknowledged.
///
/// # Errors
/// The recorder cannot be created. A broken connection is recorded in the measurement.
pub(crate) async fn run(
    connection: Connection,
    size: usize,
    window: usize,
    phases: Phases,
) -> anyhow::Result<Measurement> {
    let mut recorder = Recorder::new(phases)?;
    let remaining = (phases.until + DRAIN_TIMEOUT).saturating_duration_since(Instant::now());
    let published = publish(&connection, size, window, phases, &mut recorder);
    match timeout(remaining, published).await {
        Ok(Ok(())) => connection.client.disconnect().await,
        Ok(Err(error)) => recorder.failed(error.to_string()),
        Err(_) => recorder.failed("timed out waiting for the last acknowledgements".to_owned()),
    }
    Ok(recorder.finish())
}

async fn publish(
    connection: &Connection,
    size: usize,
    window: usize,
    phases: Phases,
    recorder: &mut Recorder,
) -> Result<(), ClientError> {
    let mut in_flight = InFlight::new(connection, size);
    loop {
        let now = Instant::now();
        while in_flight.len() < window && now < phases.until {
            in_flight.publish(now).await?;
        }
        if in_flight.is_empty() {
            return Ok(());
        }
        in_flight.acknowledged(recorder).await?;
    }
}
