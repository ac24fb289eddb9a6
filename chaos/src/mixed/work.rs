//! Starts, monitors and audits the mixed workload.

use std::sync::Arc;

use roost_model::{DeviceId, partition_of};
use tokio::time::Instant;

use super::back_end::twin_path;
use super::crew::Clients;
use super::history::History;
use super::hit::{Exemption, Hit};
use super::invariant::{self, Facts};
use super::operation::Operation;
use super::report::{Report, record_failure};
use super::workload::{commit, job, upload};
use crate::harness::{Fleet, Timeout};
use crate::load::{Flow, Journal, Load, Pace, Publisher, Read, Reading, audit};

/// The timeout for all clients to make their first progress.
const WAIT_TIMEOUT: Timeout = Timeout::seconds(180);
/// Maximum unacknowledged messages per telemetry-only device.
const WINDOW: usize = 16;
/// Messages per second per telemetry-only device until the peak is measured.
const FIRST_RATE: u32 = 1;

/// The number of clients and their rate.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WorkloadSize {
    /// The number of nodes that clients use.
    pub(crate) nodes: u64,
    /// Devices with back ends of their own.
    pub(crate) devices: usize,
    /// Python SDK devices with back ends of their own.
    pub(crate) sdk_devices: usize,
    /// Additional devices that only send telemetry.
    pub(crate) publishers: usize,
    /// The publishers' send rate.
    pub(crate) pace: Pace,
}

/// A running workload.
#[derive(Debug)]
pub(crate) struct Work {
    pub(super) clients: Clients,
    pub(super) load: Load,
    reading: Reading,
    /// Peak throughput in acknowledged messages per second, if measured.
    peak: Option<f64>,
    begin: Instant,
}

/// The records of finished work.
#[derive(Debug)]
pub(crate) struct Done {
    pub(crate) report: Report,
    /// The journals of the devices that only send telemetry.
    pub(crate) journals: Vec<Journal>,
    /// The operations of all other clients, ordered by start time.
    pub(crate) operations: Vec<Operation>,
}

impl Work {
    /// Creates the devices, starts all clients and waits until they make progress.
    ///
    /// # Errors
    /// The registry cannot be used, or work does not begin in time.
    pub(crate) async fn start(fleet: &Fleet, workload_size: WorkloadSize) -> anyhow::Result<Self> {
        Self::start_pinned(fleet, workload_size, 0).await
    }

    /// Like [`Work::start`], but the first `pinned` publishers wait for their first node to return instead of failing
    /// over.
    pub(super) async fn start_pinned(
        fleet: &Fleet,
        workload_size: WorkloadSize,
        pinned: usize,
    ) -> anyhow::Result<Self> {
        let rate = match workload_size.pace {
            Pace::Rate(rate) => rate,
            Pace::HalfOfPeak => FIRST_RATE,
        };
        let load = Load::start(publishers(fleet, workload_size, pinned).await?, rate);
        let clients = Clients::start(
            fleet,
            workload_size.nodes,
            workload_size.devices,
            workload_size.sdk_devices,
        )
        .await?;
        let reading = Reading::start(&clients.nodes, clients.nodes[0].partition_count().await?);
        let begin = Instant::now();
        clients.wait_for_progress(WAIT_TIMEOUT).await?;
        load.wait_for_progress(WAIT_TIMEOUT, |_| true).await?;
        let peak = match workload_size.pace {
            Pace::Rate(_) => None,
            Pace::HalfOfPeak => Some(load.run_at_half_peak().await),
        };
        if let Some(peak) = peak {
            println!("{peak:.0} messages per second at the peak; continuing at half that rate");
        }
        Ok(Self {
            clients,
            load,
            reading,
            peak,
            begin,
        })
    }

    /// Waits until all clients make progress.
    ///
    /// # Errors
    /// The wait times out.
    pub(crate) async fn wait_for_progress(&self, timeout: Timeout) -> anyhow::Result<()> {
        tokio::try_join!(
            self.clients.wait_for_progress(timeout),
            self.load.wait_for_progress(timeout, |_| true)
        )?;
        Ok(())
    }

    /// Waits for telemetry progress from every device that is not connected to one of `nodes`.
    ///
    /// # Errors
    /// The wait times out.
    pub(crate) async fn wait_for_progress_without(
        &self,
        timeout: Timeout,
        nodes: &[u64],
    ) -> anyhow::Result<()> {
        self.load.wait_for_progress_without(timeout, nodes).await
    }

    /// Drains the workload and checks all invariants. All nodes must be up. `exemptions` lists the permitted
    /// disconnects.
    ///
    /// # Errors
    /// No client for `reporter` can be created. An audit that cannot read its data counts as a violation.
    pub(crate) async fn finish(
        mut self,
        fleet: &Fleet,
        reporter: u64,
        hits: Vec<Hit>,
        exemptions: Vec<Exemption>,
    ) -> anyhow::Result<Done> {
        let duration = self.begin.elapsed();
        let mut broken = Vec::new();
        self.clients.finish(&mut broken).await;
        let jobs = job::audit(&self.clients.jobs, &self.clients.nodes[0], &mut broken).await;
        let jobs = record_failure("the audit of jobs", jobs, &mut broken);
        commit::audit(&self.clients.commits, &self.clients.nodes[0], &mut broken).await;
        let journals = self.load.finish().await;
        let read = self.reading.finish().await;
        let read = record_failure("the audits of events and devices", read, &mut broken);
        let replicas = fleet.service(reporter)?.compare_replicas().await;
        let replicas =
            record_failure("the audit of replicas", replicas, &mut broken).unwrap_or_default();
        broken.extend(replicas.broken.iter().cloned());
        let files = upload::audit(&self.clients.uploads, &self.clients.nodes).await;
        let files = record_failure("the audit of files", files, &mut broken);
        broken.extend(files.unwrap_or_default());

        let mut report = Report::new(duration, hits, exemptions, broken);
        report.peak = self.peak;
        report.evidence.jobs = jobs.unwrap_or_default();
        report.commits = self.clients.commits.acked();
        report.evidence.replicas = replicas.compared;
        if let Some(read) = read {
            let read = self.clients.check_invariants(read, &mut report).await;
            report.audit(audit(&journals, read.telemetry));
        }
        report.evidence.uploads = self.clients.uploads.acknowledgements();
        let ledgers = self.clients.ledgers.iter().chain(&self.clients.sdk_ledgers);
        let mut operations: Vec<Operation> =
            ledgers.flat_map(|ledger| ledger.operations()).collect();
        operations.sort_by_key(|operation| operation.started_at);
        Ok(Done {
            report,
            journals,
            operations,
        })
    }
}

impl Clients {
    /// Checks the invariants for these clients' devices. Returns the events of other devices.
    async fn check_invariants(&self, mut read: Read, report: &mut Report) -> Read {
        let mut broken = Vec::new();
        let batches = self.feedback.batches();
        for ledger in &self.ledgers {
            let twins = self.get_from_all(&twin_path(&ledger.device)).await;
            let twins = record_failure("reading a twin", twins, &mut broken).unwrap_or_default();
            let path = format!("/devices/{}", ledger.device);
            let entries = self.get_from_all(&path).await;
            let entries = record_failure(&path, entries, &mut broken).unwrap_or_default();
            let hub_events = read.hub_events.remove(ledger.device.as_str());
            let history = History::of(&hub_events.unwrap_or_default());
            let takeover_sessions = read.telemetry.remove(&ledger.takeover_device());
            let guest_sessions = read.telemetry.remove(&ledger.guest());
            let facts = Facts {
                twins: &twins,
                entries: &entries,
                takeover_sessions: &takeover_sessions,
                guest_sessions: &guest_sessions,
                ..Facts::new(ledger, &history, &batches, &report.exemptions)
            };
            report.add(&facts, invariant::check(&facts));
        }
        report.add_violations(broken);
        let nothing = History::of(&[]);
        for ledger in &self.sdk_ledgers {
            let telemetry = read.telemetry.remove(ledger.device.as_str());
            let facts = Facts {
                telemetry: &telemetry,
                ..Facts::new(ledger, &nothing, &batches, &report.exemptions)
            };
            report.add(&facts, invariant::check_sdk(&facts));
        }
        read
    }
}

/// Creates the devices that only send telemetry, assigned to the nodes round-robin.
async fn publishers(
    fleet: &Fleet,
    workload_size: WorkloadSize,
    pinned: usize,
) -> anyhow::Result<Vec<Publisher>> {
    let owner = fleet.service(1)?;
    let trust = fleet.trust()?;
    let partitions = owner.partition_count().await?;
    let flows: Vec<Arc<Flow>> = (0..partitions).map(|_| Arc::default()).collect();
    let mut publishers = Vec::with_capacity(workload_size.publishers);
    for (number, home) in (0..workload_size.publishers).zip((1..=workload_size.nodes).cycle()) {
        let device: DeviceId = format!("telemetry-{number:02}").parse()?;
        let credential = owner.create_device(&device).await?;
        let nodes = (home..=workload_size.nodes).chain(1..home);
        let nodes = nodes.filter(|id| number >= pinned || *id == home);
        let nodes = nodes.map(|id| (id, fleet.mqtt_address(id)));
        let flow = &flows[usize::from(partition_of(&device, partitions).0)];
        publishers.push(Publisher::new(&credential, &trust, nodes, WINDOW).with_flow(flow));
    }
    Ok(publishers)
}
