//! Measures how fast a broker refuses invalid credentials.

use std::time::{Duration, Instant};

use roost_mqtt::client::{Client, ConnectError};

use crate::measurement::{Measurement, Phases, Recorder};
use crate::options::Refusals;
use crate::report::Report;
use crate::seat::ClientSpec;

/// Connects each client repeatedly with invalid credentials, and prints the report, in which a refusal counts as
/// acknowledged.
///
/// # Errors
/// The hub's files cannot be read. A connection that is accepted or breaks is recorded in the report.
pub(crate) async fn run(options: &Refusals) -> anyhow::Result<()> {
    let specs = ClientSpec::all(&options.broker).await?;
    let phases = Phases::start_now(options.run.warm_up, options.run.seconds);
    let attempts = specs.into_iter().map(|spec| attempt(spec, phases));
    let measured = Measurement::join_all(attempts.collect()).await?;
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

async fn attempt(spec: ClientSpec, phases: Phases) -> anyhow::Result<Measurement> {
    let mut recorder = Recorder::new(phases)?;
    while Instant::now() < phases.until {
        let begin = Instant::now();
        let failure = match Client::connect(spec.options.clone()).await {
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
