//! Back ends that read or patch the twins of a fleet, one by one.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context;
use reqwest::Method;
use roost_harness::ServiceClient;
use serde::de::IgnoredAny;
use serde_json::json;
use tokio::task::JoinSet;

use crate::cluster::{Cluster, device_name};
use crate::measurement::{Measurement, Phases, Recorder};
use crate::options::ServiceTwins;
use crate::report::Report;

/// One caller. All callers share `next`, so that together they visit each device in turn.
struct Caller {
    service: ServiceClient,
    next: Arc<AtomicUsize>,
    devices: usize,
    /// The size of the patched value, or `None` to read.
    patch_size: Option<usize>,
}

/// Measures twin requests over HTTPS, from callers that are spread across the nodes.
///
/// # Errors
/// The cluster is not running, or the devices cannot be imported.
pub(crate) async fn run(options: &ServiceTwins) -> anyhow::Result<()> {
    let run = &options.run;
    let folder = options.hub.parent();
    let cluster = Cluster::open(folder.context("the path of dev.json has no parent folder")?)?;
    cluster.import(options.devices).await?;
    let next = Arc::default();
    let mut callers = Vec::new();
    for node in cluster.nodes().cycle().take(options.connections) {
        callers.push(Caller {
            service: cluster.owner_at(node)?,
            next: Arc::clone(&next),
            devices: options.devices,
            patch_size: options.patch.then_some(run.size),
        });
    }
    let phases = Phases::start_now(run.warm_up, run.seconds);
    let running = JoinSet::from_iter(callers.into_iter().map(|caller| caller.run(phases)));
    let sum = Measurement::join_all(running).await?;
    Report::new(run, options.connections, None, &sum, Duration::ZERO, None).print(run.json)
}

impl Caller {
    async fn run(self, phases: Phases) -> anyhow::Result<Measurement> {
        let mut recorder = Recorder::new(phases)?;
        while Instant::now() < phases.until {
            let number = self.next.fetch_add(1, Ordering::Relaxed);
            let path = format!("/twins/{}", device_name(number % self.devices));
            let patch = self.patch_size.map(
                |size| json!({ "properties": { "desired": { "state": format!("{number:0>size$}") } } }),
            );
            let method = patch.as_ref().map_or(Method::GET, |_| Method::PATCH);
            let begin = Instant::now();
            let response = self.service.call(method, &path, patch.as_ref());
            match response.await {
                Ok(IgnoredAny) => recorder.acknowledged(begin),
                Err(error) => recorder.failed(error.to_string()),
            }
        }
        Ok(recorder.finish())
    }
}
