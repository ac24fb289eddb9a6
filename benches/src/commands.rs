//! Measures the latency of cloud-to-device messages, sent over HTTPS and delivered over MQTT.
//!
//! Each device has a number of senders; each sends a message, waits until the device has received it,
//! and sends the next one. The device acknowledges automatically, which completes the message, so all queues must be
//! empty at the end.

mod report;
mod target;

use std::time::Instant;

use futures::future::try_join_all;
use tokio::task::JoinSet;
use tokio::time::{Duration, sleep};

use crate::measurement::{Measurement, Phases, Recorder};
use crate::options::Commands;
use report::Report;
use target::Target;

/// How long the last messages may take to be completed.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// The combined measurements of all senders.
#[derive(Debug)]
struct Measurements {
    /// The latency from the request to its response: the message is durable.
    stored: Measurement,
    /// The latency from the request until the device has the message.
    delivered: Measurement,
}

/// Connects, sends, measures, and prints the report.
///
/// # Errors
/// A device cannot be created or connected, or the queue lengths cannot be read.
pub(crate) async fn run(options: &Commands) -> anyhow::Result<()> {
    let targets = Target::all(options).await?;
    let phases = Phases::start_now(options.warm_up, options.seconds);
    let mut senders = JoinSet::new();
    for target in &targets {
        for _ in 0..options.window {
            senders.spawn(send(target.clone(), options.size.max(8), phases));
        }
    }
    let mut measured = Measurements::new()?;
    while let Some(part) = senders.join_next().await {
        let part = part??;
        measured.stored.add(part.stored)?;
        measured.delivered.add(part.delivered)?;
    }
    let left = count_queued(&targets).await?;
    let report = Report::new(options, &measured, left);
    if options.json {
        println!("{}", serde_json::to_string(&report)?);
    } else {
        println!("{report}");
    }
    Ok(())
}

/// Sends messages sequentially until the measurement ends.
async fn send(target: Target, size: usize, phases: Phases) -> anyhow::Result<Measurements> {
    let mut stored = Recorder::new(phases)?;
    let mut delivered = Recorder::new(phases)?;
    while Instant::now() < phases.until {
        let (number, arrival) = target.expect_delivery();
        let begin = Instant::now();
        if let Err(error) = target.send(number, size).await {
            stored.failed(format!("{error:#}"));
            break;
        }
        stored.acknowledged(begin);
        match tokio::time::timeout(DRAIN_TIMEOUT, arrival).await {
            Ok(Ok(())) => delivered.acknowledged(begin),
            _ => {
                delivered.failed("a message did not arrive".to_owned());
                break;
            }
        }
    }
    Ok(Measurements {
        stored: stored.finish(),
        delivered: delivered.finish(),
    })
}

/// Returns the number of messages still queued after allowing time for completions.
async fn count_queued(targets: &[Target]) -> anyhow::Result<u64> {
    let deadline = Instant::now() + DRAIN_TIMEOUT;
    loop {
        let waiting = try_join_all(targets.iter().map(Target::queue_length)).await?;
        let left = waiting.into_iter().sum();
        if left == 0 || Instant::now() >= deadline {
            return Ok(left);
        }
        sleep(Duration::from_millis(100)).await;
    }
}

impl Measurements {
    fn new() -> anyhow::Result<Self> {
        Ok(Self {
            stored: Measurement::new()?,
            delivered: Measurement::new()?,
        })
    }
}
