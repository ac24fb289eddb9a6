//! Simulates one seed in this process, or many in processes of their own: `roost-sim --seed 7`.

mod entropy;
mod many;

use std::num::NonZero;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::OnceLock;
use std::time::Duration;

use anyhow::anyhow;
use clap::Parser;
use roost_engine::{SeededBug, SeededSiteBug};
use roost_sim::{Failover, Plan, Report, Room};

/// Open-ended runs start at a multiple of this seed, so that their ranges do not overlap.
const SEED_SPACING: u64 = 1_000_000;

static FIRST_PANIC: OnceLock<String> = OnceLock::new();

#[derive(Debug, Parser)]
#[command(about = "Simulates clusters from seeds, injects faults, and checks the invariants")]
#[command(group(clap::ArgGroup::new("which").required(true).args(["seed", "seeds", "minutes"])))]
struct Arguments {
    /// Run this seed, and print its history while it happens.
    #[arg(long)]
    seed: Option<u64>,
    /// Run the seeds from the first one to before the second one, as in `1..100`.
    #[arg(long, value_parser = range)]
    seeds: Option<Range<u64>>,
    /// Run seed after seed for this many minutes.
    #[arg(long)]
    minutes: Option<u64>,
    /// Seeds to run concurrently; defaults to the number of processors.
    #[arg(long)]
    jobs: Option<NonZero<usize>>,
    /// Simulated seconds of load and fault injection.
    #[arg(long, default_value_t = 20)]
    seconds: u64,
    /// Simulate a hub with a standby site, and this kind of failover.
    #[arg(long, value_enum)]
    failover: Option<Failover>,
    /// Also print the hub's log to standard error, filtered by `RUST_LOG`.
    #[arg(long)]
    replay: bool,
    /// Inject a known bug to test that the checks find it.
    #[arg(long, value_parser = bug)]
    bug: Option<Bug>,
    /// Folder for the disks of one seed; its contents are deleted.
    #[arg(long, hide = true)]
    disks: Option<PathBuf>,
}

/// A deliberate bug.
#[derive(Debug, Clone, Copy)]
enum Bug {
    Hub(SeededBug),
    Site(SeededSiteBug),
}

impl Bug {
    fn all() -> impl Iterator<Item = Bug> {
        let others = SeededSiteBug::ALL.map(Bug::Site);
        SeededBug::ALL.map(Bug::Hub).into_iter().chain(others)
    }

    fn name(self) -> &'static str {
        match self {
            Bug::Hub(bug) => bug.name(),
            Bug::Site(bug) => bug.name(),
        }
    }

    fn plant(self) {
        match self {
            Bug::Hub(bug) => bug.plant(),
            Bug::Site(bug) => bug.plant(),
        }
    }
}

fn main() -> anyhow::Result<ExitCode> {
    let arguments = &Arguments::parse();
    match (arguments.seed, &arguments.seeds, arguments.minutes) {
        (Some(seed), _, _) => run_seed(seed, arguments),
        (None, Some(seeds), _) => many::run(seeds.clone(), None, arguments),
        (None, None, minutes) => {
            let time = Duration::from_secs(60 * minutes.unwrap_or(1));
            let first = u64::from(rand::random::<u32>()) * SEED_SPACING;
            many::run(first..u64::MAX, Some(time), arguments)
        }
    }
}

fn run_seed(seed: u64, arguments: &Arguments) -> anyhow::Result<ExitCode> {
    if arguments.replay {
        tracing_subscriber::fmt()
            .with_env_filter(tracing_subscriber::EnvFilter::from_default_env())
            .with_writer(std::io::stderr)
            .without_time()
            .init();
    }
    if let Some(bug) = arguments.bug {
        bug.plant();
    }
    record_first_panic();
    let report = match &arguments.disks {
        Some(disks) => simulate(seed, disks, arguments)?,
        None => simulate(seed, &Room::make("one")?.path().join("disks"), arguments)?,
    };
    let violations = report.violations.iter().map(ToString::to_string);
    let violations = Vec::from_iter(violations.chain(FIRST_PANIC.get().cloned()));
    for violation in &violations {
        println!("BROKEN {violation}");
    }
    println!("seed {seed}: {} ms of simulated time", report.simulated);
    Ok(if violations.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Installs a hook that records the first panic. The runtime catches task panics, so the hub could otherwise recover
/// from one unnoticed.
fn record_first_panic() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        FIRST_PANIC.get_or_init(|| format!("a task has {panic}"));
        print(panic);
    }));
}

/// Runs on a new thread, since existing thread-local random state would break determinism.
fn simulate(seed: u64, disks: &Path, arguments: &Arguments) -> anyhow::Result<Report> {
    let plan = Plan {
        seed,
        folder: disks.to_owned(),
        duration: Duration::from_secs(arguments.seconds),
        echo: true,
    };
    let failover = arguments.failover;
    let simulating = std::thread::Builder::new()
        .name("simulation".to_owned())
        .spawn(move || {
            entropy::seed(seed);
            match failover {
                Some(failover) => roost_sim::run_with_standby(&plan, failover),
                None => roost_sim::run(&plan),
            }
        })?;
    simulating
        .join()
        .map_err(|_| anyhow!("the simulation of seed {seed} has panicked"))?
}

fn range(text: &str) -> Result<Range<u64>, String> {
    let bounds = text.split_once("..");
    let bounds = bounds.and_then(|(first, end)| Some(first.parse().ok()?..end.parse().ok()?));
    bounds.ok_or_else(|| format!("{text} is not of the form 1..100"))
}

fn bug(name: &str) -> Result<Bug, String> {
    Bug::all().find(|bug| bug.name() == name).ok_or_else(|| {
        let names = Vec::from_iter(Bug::all().map(Bug::name));
        format!("expected one of {}", names.join(", "))
    })
}
