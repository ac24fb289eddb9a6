//! Tests floating IP failover and hub moves, with a hub that is placed on three of six nodes.
//!
//! ```text
//!  devices, a prober and an ARP sniffer ── bridge ─┬─ [namespace: node and address daemon] × 6
//!                                                  └─ [namespace: a conflicting host]
//! ```
//!
//! All devices connect to the hub's floating IP. The node that currently has that address is called its *holder*. Each
//! [`Step`] is measured from the outside, and in the end every acknowledged message must be stored.

mod clients;
mod failover;
mod refusals;
mod relocation;
mod report;
mod site;
mod watchers;

use std::path::PathBuf;

use clap::ValueEnum;
use tokio::task::block_in_place;

use self::clients::Clients;
pub use self::report::Report;
use self::site::Site;

/// The steps of a run and the size of the hub.
#[derive(Debug, Clone)]
pub struct Plan {
    pub steps: Vec<Step>,
    /// Devices in the registry that never connect.
    pub registered: usize,
    /// The number of devices that send telemetry, each at `rate` messages per second.
    pub publishers: usize,
    pub rate: u32,
    /// The total size in bytes of the events that are stored before the first step.
    pub event_bytes: u64,
    /// The copy rate passed to `roost hub move --rate`.
    pub move_rate: String,
    /// Whether missed timing goals fail the run. The goals assume an idle machine.
    pub holds_goals: bool,
    /// Folder for keys, configurations and data; its contents are deleted.
    pub folder: PathBuf,
    /// The third byte of all addresses.
    pub tag: u8,
}

/// Something that happens to the address, its holder, or the hub.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Step {
    /// Addresses, moves and callers of the address daemon that must be refused.
    Refusals,
    /// `roost hub address move`.
    Planned,
    /// The holder gets SIGTERM.
    Stop,
    /// The holder is killed.
    Kill,
    /// The holder and its address daemon are killed.
    KillBoth,
    /// Only the address daemon is killed.
    KillKeeper,
    /// The holder gets SIGSTOP; then a holder's disk hangs.
    Pause,
    /// The holder's cable is pulled.
    Cable,
    /// The holder's cable is pulled for one second.
    CableBriefly,
    /// The holder is partitioned from the other nodes; clients still reach all.
    Split,
    /// The meta leader, which holds no address, is killed.
    MetaLeader,
    /// The meta group loses its majority.
    NoMajority,
    /// Another machine takes the address while it is held.
    Stranger,
    /// An IPv6 address is moved, and its holder loses its cable.
    Ipv6,
    /// A move is aborted while it copies.
    Abort,
    /// The hub moves to the other three nodes.
    Move,
    /// The same, while a node is killed in each phase.
    MoveWithKills,
}

/// Runs the steps in order. Returns `None` if this machine does not permit network namespaces.
///
/// # Errors
/// The cluster cannot be set up, or does not recover from a step.
pub async fn run(plan: &Plan) -> anyhow::Result<Option<Report>> {
    let Some(mut site) = block_in_place(|| Site::prepare(plan))? else {
        return Ok(None);
    };
    site.start().await?;
    let clients = Clients::start(&site, plan).await?;
    let mut report = Report::new(plan.holds_goals);
    for step in &plan.steps {
        println!("{step:?}");
        match step {
            Step::Refusals => refusals::run(&mut site).await?,
            Step::Stranger => refusals::address_conflict(&site).await?,
            Step::Abort => relocation::abort(&site).await?,
            Step::Move => report.add(relocation::undisturbed(&mut site, &clients, plan).await?),
            Step::MoveWithKills => relocation::with_kills(&mut site, plan).await?,
            Step::Pause => {
                report.add(failover::run(&mut site, &clients, Step::Pause).await?);
                site.wait_until_healthy().await?;
                failover::hung_disk(&mut site).await?;
            }
            Step::Ipv6 => failover::ipv6(&mut site, &clients, &mut report).await?,
            step => report.add(failover::run(&mut site, &clients, *step).await?),
        }
        site.wait_until_healthy().await?;
        clients.wait_for_acks().await?;
    }
    site.operator().verify().await?;
    let (journals, findings) = clients.finish(&site).await?;
    report.conclude(&journals, findings);
    Ok(Some(report))
}
