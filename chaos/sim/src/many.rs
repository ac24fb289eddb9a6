//! Runs many seeds, each in a separate process. This isolates the dependencies' global counters, allows a stuck run to
//! be killed, and keeps a run that aborts from affecting the others.

use std::fs::{self, File};
use std::num::NonZero;
use std::ops::Range;
use std::path::PathBuf;
use std::process::{Child, Command, ExitCode, ExitStatus, Stdio};
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use clap::ValueEnum as _;
use roost_sim::Room;

use super::Arguments;

/// The real-time limit for one run. A run normally takes less than a second.
const WAIT_TIMEOUT: Duration = Duration::from_secs(300);
const POLL: Duration = Duration::from_millis(5);
/// Settings that make glibc's allocator cache freed memory instead of returning it to the system, which is fine for a
/// short run.
const ALLOCATOR: &str = "glibc.malloc.tcache_count=4096:glibc.malloc.mxfast=0:glibc.malloc.top_pad=16777216:\
                         glibc.malloc.mmap_threshold=33554432:glibc.malloc.trim_threshold=1073741824";

struct Run {
    seed: u64,
    process: Child,
    started: Instant,
    /// The folder with the run's simulated disks and history.
    folder: PathBuf,
}

pub(super) fn run(
    mut seeds: Range<u64>,
    time: Option<Duration>,
    arguments: &Arguments,
) -> anyhow::Result<ExitCode> {
    let started = Instant::now();
    let room = Room::make("many")?;
    let jobs = arguments.jobs.or_else(|| available_parallelism().ok());
    let jobs = jobs.map_or(1, NonZero::get);
    let first = seeds.start;
    let mut running: Vec<Run> = Vec::new();
    let mut done = 0_u64;
    let mut failed = Vec::new();
    loop {
        let more = time.is_none_or(|time| started.elapsed() < time);
        while more && running.len() < jobs {
            let Some(seed) = seeds.next() else { break };
            let folder = room.path().join(seed.to_string());
            running.push(Run::start(seed, folder, arguments)?);
        }
        if running.is_empty() {
            break;
        }
        std::thread::sleep(POLL);
        let mut unfinished = Vec::new();
        for mut run in running {
            let Some(why) = run.ended()? else {
                unfinished.push(run);
                continue;
            };
            done += 1;
            if let Err(why) = why {
                run.print_failure(&why, arguments)?;
                failed.push(run.seed);
            }
            // Remove the disks whatever the outcome.
            fs::remove_dir_all(&run.folder)?;
        }
        running = unfinished;
    }
    let minutes = started.elapsed().as_secs_f64() / 60.0;
    let rate = done as f64 / minutes;
    println!(
        "{done} seeds from {first} on in {minutes:.1} minutes ({rate:.0} a minute), broken: {failed:?}"
    );
    Ok(if failed.is_empty() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

// === impl Run ===

impl Run {
    fn start(seed: u64, folder: PathBuf, arguments: &Arguments) -> anyhow::Result<Run> {
        fs::create_dir(&folder)?;
        let bug = arguments.bug;
        let process = Command::new(std::env::current_exe()?)
            .args(["--seed", &seed.to_string()])
            .args(scenario_options(arguments))
            .args(bug.into_iter().flat_map(|bug| ["--bug", bug.name()]))
            .arg("--disks")
            .arg(folder.join("disks"))
            .env("GLIBC_TUNABLES", ALLOCATOR)
            .stdout(File::create(folder.join("history"))?)
            .stderr(Stdio::inherit())
            .spawn()?;
        Ok(Run {
            seed,
            process,
            started: Instant::now(),
            folder,
        })
    }

    /// Returns the run's result, or `None` while it is still running. Kills a run that has timed out.
    fn ended(&mut self) -> anyhow::Result<Option<Result<(), String>>> {
        if let Some(status) = self.process.try_wait()? {
            return Ok(Some(check_status(status)));
        }
        if self.started.elapsed() < WAIT_TIMEOUT {
            return Ok(None);
        }
        self.process.kill()?;
        self.process.wait()?;
        Ok(Some(Err("timed out".to_owned())))
    }

    fn print_failure(&self, why: &str, arguments: &Arguments) -> anyhow::Result<()> {
        print!("{}", fs::read_to_string(self.folder.join("history"))?);
        let seed = self.seed;
        let options = scenario_options(arguments).join(" ");
        println!("seed {seed}: {why}\nagain: roost-sim --seed {seed} {options} --replay");
        Ok(())
    }
}

/// Returns the options that, together with a seed, determine a run.
fn scenario_options(arguments: &Arguments) -> Vec<String> {
    let mut options = vec!["--seconds".to_owned(), arguments.seconds.to_string()];
    if let Some(failover) = arguments.failover.and_then(|kind| kind.to_possible_value()) {
        options.extend(["--failover".to_owned(), failover.get_name().to_owned()]);
    }
    options
}

fn check_status(status: ExitStatus) -> Result<(), String> {
    match status.code() {
        Some(0) => Ok(()),
        Some(1) => Err("promises are broken".to_owned()),
        _ => Err(format!("the simulation ended with {status}")),
    }
}
