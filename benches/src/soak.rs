//! Runs a long mixed load, and reports whether the node's memory outside of its buffers and caches stays level.
//!
//! Each worker repeats a round: one of its permanent devices connects, works and leaves; then a device with a new id is
//! created, does the same, and is deleted. The live data therefore stays constant, and anything that the node keeps for
//! each operation, connection or deleted device appears as a slope.

pub(crate) mod options;
mod samples;
mod worker;

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};
use roost_harness::{DevFile, Probes, ServiceClient, Trust};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::provision;
use crate::targets::Targets;
use options::Soak;
use samples::{Sample, Samples};
use worker::{Progress, Worker};

/// The interval at which a node updates its memory gauges.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);
const DEVICES_PER_WORKER: usize = 10;

/// Runs the load, and prints the memory of the hub's first node.
///
/// # Errors
/// The devices cannot be created, the node has no memory gauges, or too many rounds have failed.
pub(crate) async fn run(options: &Soak) -> anyhow::Result<()> {
    let folder = options.hub.parent();
    let hub = DevFile::read(folder.context("the path of dev.json has no parent folder")?)?;
    let progress = Arc::new(Progress::new(options.operations));
    let mut workers = start_workers(&hub, options, &progress).await?;
    let probes = Probes::at(hub.nodes[0].metrics_address())?;
    let mut samples = Samples::start(options.operations);
    let started_at = Instant::now();
    let mut is_running = true;
    while is_running {
        is_running = timeout(SAMPLE_INTERVAL, join_all(&mut workers))
            .await
            .is_err();
        match Sample::read(&probes, progress.operations(), started_at.elapsed()).await {
            Ok(sample) => {
                ensure!(sample.has_gauges(), "the node exports no memory gauges");
                samples.push(sample);
            }
            Err(error) => eprintln!("cannot read the metrics: {error:#}"),
        }
    }
    samples.finish();
    let (operations, failures) = (progress.operations(), progress.failures());
    println!("{operations} operations, {failures} failed rounds");
    ensure!(
        operations >= options.operations,
        "too many rounds have failed"
    );
    Ok(())
}

async fn start_workers(
    hub: &DevFile,
    options: &Soak,
    progress: &Arc<Progress>,
) -> anyhow::Result<JoinSet<()>> {
    let addresses = hub.nodes.iter().map(|node| node.mqtt_address()).collect();
    let targets = Targets::new(addresses).map_err(|error| anyhow!(error))?;
    let trust = Trust::from_pem(&hub.trust()?)?;
    let service = ServiceClient::owner(hub, &hub.nodes[0])?;
    let count = options.connections * DEVICES_PER_WORKER;
    let devices = provision::devices(hub, (0..count).map(|n| format!("soak-{n}"))).await?;
    let mut workers = JoinSet::new();
    for (number, devices) in devices.chunks(DEVICES_PER_WORKER).enumerate() {
        let worker = Worker {
            address: targets.of(number),
            trust: trust.clone(),
            service: service.clone(),
            mix: options.mix,
            progress: Arc::clone(progress),
        };
        workers.spawn(worker.run(devices.to_vec()));
    }
    Ok(workers)
}

/// Waits for all workers. Cancel safe.
async fn join_all(workers: &mut JoinSet<()>) {
    while workers.join_next().await.is_some() {}
}
