use std::io::ErrorKind;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use roost_amqp::codec::Role;
use roost_amqp::codec::performative::Performative;
use roost_harness::amqp::{Peer, frames};
use roost_harness::{ServiceClient, from_now};
use serde::Serialize;

use super::Hub;
use crate::options::AmqpRead;

/// Maximum deliveries in flight per link. The npm and PyPI clients grant less.
const CREDIT: u32 = 4_096;
/// The stream counts as exhausted after this long without an event.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);
/// The handle of the first receiver. Lower handles belong to `$cbs`.
const FIRST_HANDLE: u32 = 10;

#[derive(Debug, Default, Serialize)]
struct ReadReport {
    label: String,
    partitions: u16,
    events: u64,
    bytes: u64,
    /// The time from the first event to the last.
    seconds: f64,
    events_per_second: f64,
}

/// Reads partitions from the start over one connection, one link each, until no events are left or the time limit is
/// reached.
///
/// # Errors
/// The hub refuses a link or closes the connection.
pub(crate) async fn run(options: &AmqpRead) -> anyhow::Result<()> {
    let hub = Hub::read(&options.hub)?;
    let node = hub.file.nodes.first().context("the hub has no nodes")?;
    let owner = ServiceClient::owner(&hub.file, node)?;
    let token = owner.token(&[], from_now(Duration::from_secs(3_600)));
    let stream = hub.file.event_hub.split(';');
    let mut stream = stream.filter_map(|part| part.strip_prefix("EntityPath="));
    let stream = stream
        .next_back()
        .context("the connection string has no EntityPath")?
        .to_owned();
    let partitions = options.partitions;
    let seconds = options.seconds;
    let reading = tokio::task::spawn_blocking(move || {
        let mut peer = hub.connect(0, &token)?;
        read(&mut peer, &stream, partitions, seconds)
    });
    let mut report = reading.await??;
    report.label.clone_from(&options.label);
    if options.json {
        println!("{}", serde_json::to_string(&report)?);
    } else {
        println!(
            "{} events of {} partitions in {:.2} s: {:.0} events/s",
            report.events, report.partitions, report.seconds, report.events_per_second
        );
    }
    Ok(())
}

fn read(
    peer: &mut Peer,
    stream: &str,
    partitions: u16,
    seconds: Duration,
) -> anyhow::Result<ReadReport> {
    for partition in 0..partitions {
        let address = format!("{stream}/ConsumerGroups/$Default/Partitions/{partition}");
        let handle = FIRST_HANDLE + u32::from(partition);
        peer.attached(&frames::attach(handle, Role::Receiver, &address))?;
    }
    let mut received = vec![0_u32; usize::from(partitions)];
    for partition in 0..partitions {
        let flow = frames::credit(FIRST_HANDLE + u32::from(partition), 0, CREDIT);
        peer.wire.queue_frame(0, &flow, &[]);
    }
    peer.wire.flush()?;
    peer.wire.set_timeout(IDLE_TIMEOUT)?;
    let mut report = ReadReport {
        partitions,
        ..ReadReport::default()
    };
    let mut first = None;
    let mut last = Instant::now();
    while first.is_none_or(|first: Instant| first.elapsed() < seconds) {
        let frame = match peer.hear() {
            Ok(frame) => frame.context("closed by the hub")?,
            Err(error) if is_timeout(&error) && first.is_some() => break,
            Err(error) => return Err(error),
        };
        let transfer = match frame.performative {
            Performative::Transfer(transfer) => transfer,
            Performative::Flow(_) | Performative::Attach(_) => continue,
            other => bail!("{other:?}"),
        };
        last = Instant::now();
        first.get_or_insert(last);
        report.bytes += frame.payload.len() as u64;
        if transfer.more {
            continue;
        }
        report.events += 1;
        let count = &mut received[(transfer.handle - FIRST_HANDLE) as usize];
        *count += 1;
        if count.is_multiple_of(CREDIT / 4) {
            peer.say(&frames::credit(transfer.handle, *count, CREDIT))?;
        }
    }
    let first = first.context("there is nothing to read")?;
    report.seconds = last.duration_since(first).as_secs_f64();
    #[expect(clippy::cast_precision_loss, reason = "far below 2^52 events")]
    let events = report.events as f64;
    report.events_per_second = events / report.seconds.max(f64::EPSILON);
    Ok(report)
}

fn is_timeout(error: &anyhow::Error) -> bool {
    let kind = error
        .downcast_ref::<std::io::Error>()
        .map(std::io::Error::kind);
    matches!(kind, Some(ErrorKind::WouldBlock | ErrorKind::TimedOut))
}
