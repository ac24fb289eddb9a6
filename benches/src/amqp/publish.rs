use std::collections::HashMap;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, bail};
use bytes::Bytes;
use roost_amqp::codec::delivery_state::DeliveryState;
use roost_amqp::codec::message::{Body, Message};
use roost_amqp::codec::performative::Performative;
use roost_amqp::codec::{Encode as _, Role};
use roost_harness::DeviceCredential;
use roost_harness::amqp::{Peer, frames};

use super::Hub;
use crate::measurement::{Measurement, Phases, Recorder};
use crate::options::AmqpPublish;
use crate::provision;
use crate::report::Report;
use crate::sensor::Sensor;

/// The handle of a device's telemetry link.
const LINK: u32 = 7;
/// The `message-format` of a delivery whose data sections are messages of their own.
const BATCH_FORMAT: u32 = 0x8001_3700;

/// Returns the format and the bytes of a delivery: one message, or a batch.
fn next_delivery(sensor: &mut Sensor, messages: usize) -> (u32, Bytes) {
    let mut message = || Message::data(sensor.next_body()).to_bytes();
    if messages == 1 {
        return (0, message());
    }
    let batch = Message {
        body: Body::Data(std::iter::repeat_with(message).take(messages).collect()),
        ..Message::default()
    };
    (BATCH_FORMAT, batch.to_bytes())
}

/// Sends telemetry with one thread and one device per connection. Like a PUBACK, the `accepted` outcome means that the
/// message is durable on a majority.
///
/// # Errors
/// A connection cannot be made. Connections that break later are recorded in the report.
pub(crate) async fn run(options: &AmqpPublish) -> anyhow::Result<()> {
    let hub = Arc::new(Hub::read(&options.hub)?);
    let names = (0..options.connections).map(|number| format!("amqp-{number}"));
    let devices = provision::devices(&hub.file, names).await?;
    let started_at = Instant::now();
    let mut connecting = Vec::new();
    for (number, device) in devices.into_iter().enumerate() {
        let hub = Arc::clone(&hub);
        connecting.push(tokio::task::spawn_blocking(move || {
            connect(&hub, number, &device)
        }));
    }
    let mut peers = Vec::new();
    for peer in connecting {
        peers.push(peer.await??);
    }
    let connected = started_at.elapsed();
    let run = &options.run;
    let phases = Phases::start_now(run.warm_up, run.seconds);
    let window = run.window;
    let batch = options.batch;
    let threads = peers.into_iter().enumerate().map(|(number, mut peer)| {
        let sensor = Sensor::new(number, run.size);
        std::thread::spawn(move || {
            let mut recorder = Recorder::new(phases)?;
            if let Err(error) = send(&mut peer, sensor, batch, window, phases, &mut recorder) {
                recorder.failed(format!("{error:#}"));
            }
            Ok::<_, anyhow::Error>(recorder.finish())
        })
    });
    // Collect, so that all threads start before the first is joined.
    let threads: Vec<_> = threads.collect();
    let joined = tokio::task::spawn_blocking(move || {
        let mut sum = Measurement::new()?;
        for thread in threads {
            sum.add(thread.join().ok().context("a connection panicked")??)?;
        }
        Ok::<_, anyhow::Error>(sum)
    });
    let sum = joined.await??;
    Report::new(run, options.connections, None, &sum, connected, None).print(run.json)
}

fn connect(hub: &Hub, number: usize, device: &DeviceCredential) -> anyhow::Result<Peer> {
    let mut peer = hub.connect(number, &device.token())?;
    let address = format!("/devices/{}/messages/events", device.identity);
    peer.attached(&frames::attach(LINK, Role::Sender, &address))?;
    Ok(peer)
}

/// Sends a delivery whenever fewer than `window` deliveries are unacknowledged.
fn send(
    peer: &mut Peer,
    mut sensor: Sensor,
    batch: usize,
    window: usize,
    phases: Phases,
    recorder: &mut Recorder,
) -> anyhow::Result<()> {
    let mut pending: HashMap<u32, Instant> = HashMap::new();
    loop {
        let now = Instant::now();
        while pending.len() < window && now < phases.until {
            let (format, bytes) = next_delivery(&mut sensor, batch);
            let id = peer.queue_message(LINK, format, &bytes);
            pending.insert(id, now);
        }
        if pending.is_empty() {
            return Ok(());
        }
        if peer.wire.queued() > 0 {
            peer.wire.flush()?;
        }
        let frame = peer.hear()?.context("closed by the hub")?;
        match frame.performative {
            Performative::Disposition(settled) => {
                let last = settled.last.unwrap_or(settled.first);
                for id in settled.first.0..=last.0 {
                    match (pending.remove(&id), &settled.state) {
                        (Some(begin), Some(DeliveryState::Accepted)) => {
                            recorder.acknowledged_batch(begin, batch);
                        }
                        (Some(_), other) => bail!("{other:?}"),
                        (None, _) => {}
                    }
                }
            }
            Performative::Flow(_) => {}
            other => bail!("{other:?}"),
        }
    }
}
