//! The steps common to all scenarios: attaching the fleet, measuring a baseline, and checking the final counts.
//!
//! A bystander is a connected device that the injected failure should not disconnect.

use std::convert::Infallible;
use std::time::{Duration, Instant};

use anyhow::ensure;
use roost_harness::from_now;
use tokio::time::sleep;

use super::goals::Goals;
use super::options::{Fleet, Scenario, Transport};
use super::protocol::{Assignment, Counts, Gauges, Load, Role, Temporary};
use super::workers::Workers;
use crate::cluster::Cluster;

/// The policy that `deleted-policy` deletes.
pub(super) const POLICY: &str = "load-fleet";
/// The number of additional devices that connect and disconnect in `connect-rush`.
pub(super) const VISITORS: usize = 10_000;

const SOCKETS_PER_PROCESS: usize = 10_000;
/// Attaching fails after this long without progress.
const ATTACH_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout for outstanding responses after the load ends.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(15);
const TIMELINE_INTERVAL: Duration = Duration::from_secs(5);

/// The fixture of a scenario: a cluster with an attached fleet.
#[derive(Debug)]
pub(super) struct Fixture<'a> {
    pub(super) options: &'a Fleet,
    pub(super) cluster: Cluster,
    pub(super) fleet: Workers,
    pub(super) assignment: Assignment,
    events_before: u64,
}

impl<'a> Fixture<'a> {
    /// Imports and attaches the devices, and prints the time, CPU and memory used.
    pub(super) async fn attach(options: &'a Fleet) -> anyhow::Result<Self> {
        let cluster = Cluster::open(&options.data)?;
        prepare(options, &cluster).await?;
        let (role, processes) = match options.over {
            Transport::Amqp => (Role::Gateways, 1),
            Transport::Mqtt => (Role::Sockets, options.devices.div_ceil(SOCKETS_PER_PROCESS)),
        };
        let events_before = cluster.event_count().await?;
        let assignment = Assignment {
            folder: options.data.clone(),
            first_turn: None,
            role,
            devices: 0..options.devices,
            message_size: options.size,
            reads_twins: options.scenario == Scenario::TwinReads,
            temporary: temporary_credential(options, &cluster).await?,
        };
        let memory_before = cluster.memory().iter().sum::<u64>();
        let cpu = cluster.cpu_times();
        let fleet = Workers::start(&assignment, options.processes.unwrap_or(processes)).await?;
        let fixture = Self {
            options,
            cluster,
            fleet,
            assignment,
            events_before,
        };
        let seconds = fixture.until_attached().await?.as_secs_f64();
        let devices = options.devices as f64;
        println!(
            "{devices} devices attached in {seconds:.1} s ({:.0}/s); CPU for a connect: nodes {:.0} µs, client {:.0} µs",
            devices / seconds,
            micros(fixture.cluster.cpu_since(&cpu)) / devices,
            micros(fixture.fleet.cpu_time()) / devices,
        );

        sleep(options.phase(25, 0)).await;
        let cpu = fixture.cluster.cpu_times();
        let idle = options.phase(5, 1);
        sleep(idle).await;
        let memory = fixture.cluster.memory();
        println!(
            "idle: nodes {:?} MiB, {:.1} KiB a device, {:.0} % of a core",
            mebibytes(&memory),
            memory.iter().sum::<u64>().saturating_sub(memory_before) as f64 / 1024.0 / devices,
            100.0 * fixture.cluster.cpu_since(&cpu).div_duration_f64(idle),
        );
        Ok(fixture)
    }

    async fn until_attached(&self) -> anyhow::Result<Duration> {
        let begin = Instant::now();
        let all = self.options.devices;
        loop {
            let attached = self.fleet.gauges().attached;
            if attached == all {
                return Ok(begin.elapsed());
            }
            let has_grown = |gauges: Gauges| gauges.attached > attached;
            ensure!(
                self.fleet.wait_until(ATTACH_TIMEOUT, has_grown).await?,
                "only {attached} of {all} devices attached: {:#?}",
                self.fleet.total().reasons
            );
        }
    }

    pub(super) fn baseline_rate(&self) -> Load {
        Load::Rate(self.options.rate as f64)
    }

    /// Starts sending at the baseline rate, and measures latency and CPU use.
    pub(super) async fn measure_baseline(&self) -> anyhow::Result<Counts> {
        self.fleet.set_load(self.baseline_rate()).await?;
        let nodes = self.cluster.cpu_times();
        let client = self.fleet.cpu_time();
        let counts = self.fleet.count_for(self.options.phase(10, 3)).await;
        let messages = counts.acknowledged.max(1) as f64;
        println!(
            "at {} messages/s: {}; CPU for a message: nodes {:.0} µs, client {:.0} µs",
            self.options.rate,
            counts.describe_latencies(),
            micros(self.cluster.cpu_since(&nodes)) / messages,
            micros(self.fleet.cpu_time().saturating_sub(client)) / messages,
        );
        Ok(counts)
    }

    /// Prints a line every few seconds, for as long as it is polled.
    pub(super) async fn print_timeline(&self) -> Infallible {
        let begin = Instant::now();
        loop {
            let acknowledged = self.fleet.total().acknowledged;
            let nodes = self.cluster.cpu_times();
            let client = self.fleet.cpu_time();
            sleep(TIMELINE_INTERVAL).await;
            let total = self.fleet.total();
            let cores = |time: Duration| time.div_duration_f64(TIMELINE_INTERVAL);
            println!(
                "  {:4} s: {} attached, {} acknowledged/s, {} bystanders disconnected; cores: nodes {:.2}, \
                 client {:.2}; {:?} MiB",
                begin.elapsed().as_secs(),
                self.fleet.gauges().attached,
                (total.acknowledged - acknowledged) / TIMELINE_INTERVAL.as_secs(),
                total.thrown_out,
                cores(self.cluster.cpu_since(&nodes)),
                cores(self.fleet.cpu_time().saturating_sub(client)),
                mebibytes(&self.cluster.memory()),
            );
        }
    }

    /// Ends the load, and waits for outstanding responses.
    pub(super) async fn drain(&self) -> anyhow::Result<()> {
        self.fleet.set_load(Load::None).await?;
        self.fleet
            .wait_until(DRAIN_TIMEOUT, |gauges| gauges.in_flight == 0)
            .await
            .map(drop)
    }

    /// Checks the goals common to all scenarios, and restarts stopped nodes.
    pub(super) async fn finish(self, goals: &mut Goals) -> anyhow::Result<()> {
        let total = self.fleet.total();
        let pending = self.fleet.gauges().in_flight;
        drop(self.fleet);
        print_reasons(&total);
        let Counts {
            acknowledged,
            refused,
            unsent,
            thrown_out,
            ..
        } = total;
        println!("messages: {acknowledged} acknowledged, {refused} refused, {unsent} not sent");
        goals.check(
            thrown_out == 0,
            &format!("{thrown_out} bystanders disconnected"),
            "none",
        );
        goals.check(
            pending == 0,
            &format!("{pending} messages still unacknowledged"),
            "none",
        );
        for node in self.cluster.nodes() {
            if self.cluster.process(node).is_none() {
                self.cluster.start(node).await?;
            }
        }
        for node in self.cluster.nodes() {
            self.cluster.until_ready(node).await?;
        }
        let stored = self
            .cluster
            .event_count()
            .await?
            .saturating_sub(self.events_before);
        goals.check(
            stored >= acknowledged,
            &format!("{stored} messages stored"),
            "all that were acknowledged",
        );
        Ok(())
    }
}

/// Checks that the cluster supports the scenario, and sets it up before devices connect.
async fn prepare(options: &Fleet, cluster: &Cluster) -> anyhow::Result<()> {
    let nodes = cluster.nodes().len();
    if options.over == Transport::Mqtt {
        let needed = options.devices.div_ceil(nodes - 1);
        let allowed = cluster.max_connections().await?;
        ensure!(
            needed <= allowed,
            "if one node fails, each other node needs {needed} sockets, and its limit of open files allows {allowed}: raise \
             `ulimit -Hn` for `roost dev`, or give it more nodes"
        );
    }
    if options.scenario == Scenario::Move {
        ensure!(
            nodes > 3,
            "a move needs at least 4 nodes: `roost dev --nodes 6`"
        );
        cluster.move_hub(0..3).await?;
    }
    let visitors = if options.scenario == Scenario::ConnectRush {
        VISITORS
    } else {
        0
    };
    cluster.import(options.devices + visitors).await
}

async fn temporary_credential(
    options: &Fleet,
    cluster: &Cluster,
) -> anyhow::Result<Option<Temporary>> {
    Ok(match options.scenario {
        Scenario::DeletedPolicy => Some(Temporary::Policy(cluster.put_policy(POLICY).await?)),
        Scenario::ExpiredTokens => {
            // A cautious estimate of the devices attached per second: half the rate reached on two cores.
            let attach_rate = match options.over {
                Transport::Amqp => 5_000,
                Transport::Mqtt => 400,
            };
            let estimate = options.phase(45, 8).as_secs() + options.devices as u64 / attach_rate;
            let lifetime = Duration::from_secs(options.token_lifetime.unwrap_or(estimate));
            Some(Temporary::ExpiresAt(from_now(lifetime).as_secs() * 1000))
        }
        _ => None,
    })
}

pub(super) fn print_reasons(counts: &Counts) {
    for (reason, count) in &counts.reasons {
        println!("  {count} × {reason}");
    }
}

fn micros(time: Duration) -> f64 {
    time.as_secs_f64() * 1e6
}

fn mebibytes(bytes: &[u64]) -> Vec<u64> {
    bytes.iter().map(|bytes| bytes >> 20).collect()
}
