//! The past readings of a steady fleet: stored in a stopped cluster, or printed for other systems.

mod fleet;
mod store;
mod writer;

use std::io::{BufWriter, Write as _, stdout};
use std::num::{NonZeroU32, NonZeroUsize};
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use fleet::SteadyFleet;

#[derive(Debug, Args)]
pub(crate) struct Backfill {
    /// Folder of the cluster, which has at most three nodes and no events.
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// Readings in each stored row. A hub that is not busy stores each reading alone.
    #[arg(long, default_value = "1")]
    row_readings: NonZeroU32,
    #[command(flatten)]
    fleet: Readings,
}

#[derive(Debug, Args)]
pub(crate) struct Readings {
    /// Number of readings of all devices together.
    #[arg(long)]
    readings: usize,
    /// Number of devices; the first is `sensor-0000000`.
    #[arg(long, default_value = "10000")]
    devices: NonZeroUsize,
    /// The age of the first reading, in seconds.
    #[arg(long, default_value_t = 604_800)]
    seconds: u32,
}

impl Readings {
    fn generate(&self) -> SteadyFleet {
        let period = Duration::from_secs(self.seconds.into());
        SteadyFleet::new(self.devices, self.readings, period)
    }
}

pub(crate) fn run(options: &Backfill) -> anyhow::Result<()> {
    let fleet = options.fleet.generate();
    store::run(&options.data, fleet, options.row_readings)
}

pub(crate) fn print(options: &Readings) -> anyhow::Result<()> {
    let mut fleet = options.generate();
    let mut output = BufWriter::new(stdout().lock());
    while let Some((_, _, body)) = fleet.next_reading() {
        output.write_all(body)?;
        output.write_all(b"\n")?;
    }
    Ok(output.flush()?)
}
