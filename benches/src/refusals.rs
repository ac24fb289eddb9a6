//! A wave of wrong passwords.

use std::time::{Duration, Instant};

use roost_mqtt::client::{Client, ConnectError};

use crate::measurement::{Measurement, Phases, Recorder};
use crate::options::Refusals;
use crate::report::Report;
use crate::seat::Seat;

/// Lets every seat be refused again and again, and prints the report, in which a refusal counts as acknowledged.
///
/// # Errors
/// The hub's files cannot be read. A connection that is accepted or breaks is recorded in the report.
pub(crate) async fn run(options: &Refusals) -> anyhow::Result<()> {
    let seats = Seat::all(&options.broker).await?;
    let phases = Phases::begin_now(options.run.warm_up, options.run.seconds);
    let attempts = seats.into_iter().map(|seat| attempt(seat, phases));
    let measured = Measurement::of_all(attempts.collect()).await?;
    let connections = options.broker.connections;
    Report::new(
        &options.run,
        connections,
        None,
        &measured,
        Duration::ZERO,
        None,
    )
    .print(options.run.json)
}

async fn attempt(seat: Seat, phases: Phases) -> anyhow::Result<Measurement> {
    let mut recorder = Recorder::new(phases)?;
    while Instant::now() < phases.until {
        let begin = Instant::now();
        let failure = match Client::connect(seat.options.clone()).await {
            Err(ConnectError::Refused(_)) => {
                recorder.acknowledged(begin);
                continue;
            }
            Err(error) => error.to_string(),
            Ok(_) => "the connection was accepted".to_owned(),
        };
        recorder.failed(failure);
        break;
    }
    Ok(recorder.finish())
}
