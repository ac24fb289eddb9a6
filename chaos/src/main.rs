//! Injects faults into real clusters from the command line: `roost-chaos kill --rounds 3`.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use clap::{Parser, Subcommand, ValueEnum as _};
use roost_chaos::harness::{Logs, Release};
use roost_chaos::load::Pace;
use roost_chaos::nemesis::moves;
use roost_chaos::{kill, membership, mixed, nemesis, routes, upgrade};

#[derive(Debug, Parser)]
#[command(about = "Injects faults into clusters and checks their guarantees")]
struct Arguments {
    #[command(subcommand)]
    scenario: Scenario,
}

#[derive(Debug, Subcommand)]
enum Scenario {
    /// Kill the busiest node with SIGKILL under load, start it again, and check that every acknowledged message is
    /// stored.
    Kill(KillArguments),
    /// Let nodes join, leave, die and be replaced under load, and compare in the same way.
    Membership(MembershipArguments),
    /// Kill the busiest node while back ends and devices use twins, messages and methods, and check every outcome
    /// against what was stored and delivered.
    Mixed(MixedArguments),
    /// Fail a hub over between two clusters again and again under the workload of `mixed`, while nodes of both are
    /// killed and the link between them is cut.
    Standby(StandbyArguments),
    /// Upgrade a cluster node by node from the release in ROOST_OLD_BINARY, roll back and upgrade again, under the
    /// workload of `mixed`.
    Upgrade(UpgradeArguments),
    /// Inject network, disk, data and process faults under load, and check every outcome against what is stored.
    /// Per-node network namespaces and file systems need root; unsupported faults are skipped.
    Nemesis(NemesisArguments),
    /// Fail a hub's IP address over in every way, and move the hub between six nodes, while devices
    /// send to that address. Requires root.
    Moves(MovesArguments),
    /// Kill leaders and the endpoints of routes under load, and check that every acknowledged message is delivered.
    /// ROOST_TARGETS names the endpoints' servers, separated by commas or as `all`.
    Routes(RoutesArguments),
}

#[derive(Debug, clap::Args)]
struct RoutesArguments {
    /// Devices, spread evenly over the three nodes.
    #[arg(long, default_value_t = 24)]
    devices: usize,
    /// Messages per second and device.
    #[arg(long, default_value_t = 5)]
    rate: u32,
    /// Number of rounds. Each kills a node while the endpoints work, and one while they are down.
    #[arg(long, default_value_t = 5)]
    rounds: usize,
    /// Folder for keys, configurations and data; its contents are deleted.
    #[arg(long, default_value_os_t = std::env::temp_dir().join("roost-chaos-routes"))]
    data: PathBuf,
    /// Loopback address of the first node; the others have the addresses after it.
    #[arg(long, default_value = "127.0.27.1")]
    first_address: Ipv4Addr,
}

#[derive(Debug, clap::Args)]
struct MovesArguments {
    /// The steps, in this order; all by default.
    #[arg(long, value_delimiter = ',')]
    steps: Vec<moves::Step>,
    /// Devices in the registry that never connect.
    #[arg(long, default_value_t = 1000)]
    registered: usize,
    /// Devices that send.
    #[arg(long, default_value_t = 50)]
    publishers: usize,
    /// Messages per second of each of them.
    #[arg(long, default_value_t = 10)]
    rate: u32,
    /// Megabytes of events that the hub has beforehand; the disk needs six times as much.
    #[arg(long, default_value_t = 100)]
    megabytes: u64,
    /// Copy rate, passed to `roost hub move --rate`.
    #[arg(long, default_value = "20MB")]
    move_rate: String,
    /// Report client wait times without enforcing the goals.
    #[arg(long)]
    report_only: bool,
    /// Folder for keys, configurations and data; its contents are deleted.
    #[arg(long, default_value_os_t = std::env::temp_dir().join("roost-chaos-moves"))]
    data: PathBuf,
    /// Third byte of all addresses. Runs with different tags can run concurrently.
    #[arg(long, default_value_t = 26, value_parser = clap::value_parser!(u8).range(1..=254))]
    tag: u8,
}

#[derive(Debug, clap::Args)]
struct KillArguments {
    /// Nodes of the cluster.
    #[arg(long, default_value_t = 3)]
    nodes: usize,
    /// Devices, spread evenly over the nodes.
    #[arg(long, default_value_t = 50)]
    devices: usize,
    /// How often a node is killed.
    #[arg(long, default_value_t = 10)]
    rounds: usize,
    /// Maximum unacknowledged messages per device.
    #[arg(long, default_value_t = 16)]
    window: usize,
    /// Messages per second and device.
    #[arg(long, default_value_t = 40)]
    rate: u32,
    /// Folder for the cluster's data; its contents are deleted.
    #[arg(long, default_value_os_t = std::env::temp_dir().join("roost-chaos-kill"))]
    data: PathBuf,
    /// Loopback address of the first node; the others have the addresses after it.
    #[arg(long, default_value = "127.0.20.1")]
    first_address: Ipv4Addr,
}

#[derive(Debug, clap::Args)]
struct MembershipArguments {
    /// Devices, spread evenly over the founders.
    #[arg(long, default_value_t = 36)]
    devices: usize,
    /// Maximum unacknowledged messages per device.
    #[arg(long, default_value_t = 16)]
    window: usize,
    /// Messages per second and device.
    #[arg(long, default_value_t = 40)]
    rate: u32,
    /// Partitions of the hub, at least one for each of four nodes.
    #[arg(long, default_value_t = 4)]
    partitions: u16,
    /// Folder for keys, configurations and data; its contents are deleted.
    #[arg(long, default_value_os_t = std::env::temp_dir().join("roost-chaos-membership"))]
    data: PathBuf,
    /// Loopback address of the first node; the others have the addresses after it.
    #[arg(long, default_value = "127.0.21.1")]
    first_address: Ipv4Addr,
}

#[derive(Debug, clap::Args)]
struct MixedArguments {
    /// Devices, spread evenly over the three nodes.
    #[arg(long, default_value_t = 6)]
    devices: usize,
    /// Additional devices that only send telemetry.
    #[arg(long, default_value_t = 6)]
    publishers: usize,
    /// How often a node is killed.
    #[arg(long, default_value_t = 10)]
    rounds: usize,
    /// Kill the next node as soon as the workload resumes, before leaders are rebalanced.
    #[arg(long)]
    hasty: bool,
    /// Folder for keys, configurations and data; its contents are deleted.
    #[arg(long, default_value_os_t = std::env::temp_dir().join("roost-chaos-mixed"))]
    data: PathBuf,
    /// Loopback address of the first node; the others have the addresses after it.
    #[arg(long, default_value = "127.0.22.1")]
    first_address: Ipv4Addr,
}

#[derive(Debug, clap::Args)]
struct StandbyArguments {
    /// Devices, spread evenly over the primary's three nodes.
    #[arg(long, default_value_t = 3)]
    devices: usize,
    /// Additional devices that only send telemetry.
    #[arg(long, default_value_t = 6)]
    publishers: usize,
    /// Planned failovers. An odd number is rounded up, so that the hub ends where it began.
    #[arg(long, default_value_t = 20)]
    failovers: usize,
    /// Seed for the choice and the timing of faults.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Folder for keys, configurations and data; its subfolders `a` and `b` are emptied.
    #[arg(long, default_value_os_t = std::env::temp_dir().join("roost-chaos-standby"))]
    data: PathBuf,
    /// The first of nine loopback addresses: three for each site, and three for the hub's name.
    #[arg(long, default_value = "127.0.29.1")]
    first_address: Ipv4Addr,
}

#[derive(Debug, clap::Args)]
struct UpgradeArguments {
    /// Devices, spread evenly over the three nodes.
    #[arg(long, default_value_t = 6)]
    devices: usize,
    /// Additional devices that only send telemetry.
    #[arg(long, default_value_t = 12)]
    publishers: usize,
    /// Folder for keys, configurations and data; its contents are deleted.
    #[arg(long, default_value_os_t = std::env::temp_dir().join("roost-chaos-upgrade"))]
    data: PathBuf,
    /// Loopback address of the first node; the others have the addresses after it.
    #[arg(long, default_value = "127.0.23.1")]
    first_address: Ipv4Addr,
}

#[derive(Debug, clap::Args)]
struct NemesisArguments {
    /// Minutes of fault injection; each fault runs at least once.
    #[arg(long, default_value_t = 0)]
    minutes: u64,
    /// The faults, in this order; all by default. Each that this machine supports must take effect.
    #[arg(long, value_delimiter = ',')]
    faults: Vec<nemesis::Fault>,
    /// Fail the run unless these faults take effect, even if this machine does not support them.
    #[arg(long, value_delimiter = ',')]
    required: Vec<nemesis::Fault>,
    /// Report device wait times without enforcing the goals. Use on a busy machine.
    #[arg(long)]
    report_only: bool,
    /// Nodes of the cluster.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(3..=9))]
    nodes: u64,
    /// Devices that run all workloads, each with back ends of its own.
    #[arg(long, default_value_t = 6)]
    devices: usize,
    /// Devices of the Python SDK.
    #[arg(long, default_value_t = 3)]
    sdk_devices: usize,
    /// Additional devices that only send telemetry.
    #[arg(long, default_value_t = 24)]
    publishers: usize,
    /// Messages per second of each of these; or `half-peak`: half of the peak throughput,
    /// which is measured first.
    #[arg(long, default_value = "20")]
    rate: Pace,
    /// Seconds to keep a fault active after the unaffected nodes have recovered.
    #[arg(long, default_value_t = 5)]
    hold: u64,
    /// Use the default Raft log retention. Otherwise logs are so short that every returning node needs snapshots.
    #[arg(long)]
    usual_logs: bool,
    /// GiB of each node's disk. An eighth of it is for events; older ones are deleted after they have been checked.
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..=1024))]
    disk: u64,
    /// Seed for the choice of fault targets.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Folder for keys, configurations and data; its contents are deleted.
    #[arg(long, default_value_os_t = std::env::temp_dir().join("roost-chaos-nemesis"))]
    data: PathBuf,
    /// Folder for the history, the report and its timeline chart.
    #[arg(long, default_value = "nemesis-report")]
    report: PathBuf,
    /// Third byte of all addresses. Runs with different tags can run concurrently.
    #[arg(long, default_value_t = 24, value_parser = clap::value_parser!(u8).range(1..=254))]
    tag: u8,
}

#[tokio::main]
async fn main() -> anyhow::Result<ExitCode> {
    let broken = match Arguments::parse().scenario {
        Scenario::Kill(arguments) => {
            let report = kill::run(&arguments.plan()).await?;
            println!("{report}");
            report.broken_promises()
        }
        Scenario::Membership(arguments) => {
            let report = membership::run(&arguments.plan()).await?;
            println!("{report}");
            report.broken_promises()
        }
        Scenario::Mixed(arguments) => {
            let report = mixed::run(&arguments.plan()).await?;
            println!("{report}");
            report.broken_promises().to_vec()
        }
        Scenario::Standby(arguments) => {
            let report = Box::pin(mixed::standby::run(&arguments.plan())).await?;
            println!("{report}");
            report.broken_promises().to_vec()
        }
        Scenario::Upgrade(arguments) => {
            let report = upgrade::run(&arguments.plan()?).await?;
            println!("{report}");
            report.broken_promises().to_vec()
        }
        Scenario::Routes(arguments) => {
            let report = routes::run(&arguments.plan()).await?;
            println!("{report}");
            report.broken_promises()
        }
        Scenario::Nemesis(arguments) => nemesis(&arguments.plan()).await?,
        Scenario::Moves(arguments) => {
            let report = Box::pin(moves::run(&arguments.plan())).await?;
            let report = report.context("this machine permits no network namespaces")?;
            println!("{report}");
            report.broken_promises()
        }
    };
    for promise in &broken {
        println!("BROKEN {promise}");
    }
    Ok(if broken.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Runs until done or interrupted, and removes the networks and disks in either case.
async fn nemesis(plan: &nemesis::Plan) -> anyhow::Result<Vec<String>> {
    let report = tokio::select! {
        report = Box::pin(nemesis::run(plan)) => report?,
        _ = tokio::signal::ctrl_c() => anyhow::bail!("interrupted"),
    };
    println!("{report}");
    println!("report: {}", plan.report.join("report.md").display());
    Ok(report.broken_promises())
}

impl KillArguments {
    fn plan(self) -> kill::Plan {
        kill::Plan {
            nodes: self.nodes,
            devices: self.devices,
            rounds: self.rounds,
            window: self.window,
            rate: self.rate,
            folder: self.data,
            first_address: self.first_address,
        }
    }
}

impl MembershipArguments {
    fn plan(self) -> membership::Plan {
        membership::Plan {
            devices: self.devices,
            window: self.window,
            rate: self.rate,
            partitions: self.partitions,
            folder: self.data,
            first_address: self.first_address,
        }
    }
}

impl MixedArguments {
    fn plan(self) -> mixed::Plan {
        mixed::Plan {
            devices: self.devices,
            publishers: self.publishers,
            rounds: self.rounds,
            hasty: self.hasty,
            folder: self.data,
            first_address: self.first_address,
        }
    }
}

impl StandbyArguments {
    fn plan(self) -> mixed::standby::Plan {
        mixed::standby::Plan {
            devices: self.devices,
            publishers: self.publishers,
            failovers: self.failovers,
            seed: self.seed,
            folder: self.data,
            first_address: self.first_address,
        }
    }
}

impl UpgradeArguments {
    fn plan(self) -> anyhow::Result<upgrade::Plan> {
        let earlier = Release::earlier()?;
        Ok(upgrade::Plan {
            earlier: earlier.context("set ROOST_OLD_BINARY to an earlier release's binary")?,
            devices: self.devices,
            publishers: self.publishers,
            folder: self.data,
            first_address: self.first_address,
        })
    }
}

impl RoutesArguments {
    fn plan(self) -> routes::Plan {
        routes::Plan {
            devices: self.devices,
            rate: self.rate,
            rounds: self.rounds,
            folder: self.data,
            first_address: self.first_address,
        }
    }
}

impl MovesArguments {
    fn plan(self) -> moves::Plan {
        moves::Plan {
            steps: if self.steps.is_empty() {
                moves::Step::value_variants().to_vec()
            } else {
                self.steps
            },
            registered: self.registered,
            publishers: self.publishers,
            rate: self.rate,
            event_bytes: self.megabytes * 1_000_000,
            move_rate: self.move_rate,
            holds_goals: !self.report_only,
            folder: self.data,
            tag: self.tag,
        }
    }
}

impl NemesisArguments {
    fn plan(self) -> nemesis::Plan {
        let faults = if self.faults.is_empty() {
            nemesis::Fault::ALL.to_vec()
        } else {
            self.faults
        };
        let goals = if self.report_only {
            nemesis::Goals::Told
        } else {
            nemesis::Goals::Times(1)
        };
        let logs = if self.usual_logs {
            Logs::Usual
        } else {
            Logs::Short
        };
        nemesis::Plan {
            nodes: self.nodes,
            devices: self.devices,
            sdk_devices: self.sdk_devices,
            publishers: self.publishers,
            pace: self.rate,
            faults,
            required: self.required,
            goals,
            time: Duration::from_secs(self.minutes * 60),
            hold: Duration::from_secs(self.hold),
            logs,
            disk: self.disk << 30,
            seed: self.seed,
            folder: self.data,
            report: self.report,
            tag: self.tag,
        }
    }
}
