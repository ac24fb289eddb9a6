//! Samples of a node's memory gauges, printed as a table and a slope.

use std::time::Duration;

use roost_harness::Probes;

const MIB: f64 = 1024.0 * 1024.0;
/// The number of rows in the table. Each has the means of its samples.
const ROWS: u64 = 10;

/// The gauges at one time, in MiB.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sample {
    operations: u64,
    elapsed: Duration,
    resident: f64,
    allocated: f64,
    buffers: f64,
}

#[derive(Debug)]
pub(super) struct Samples {
    goal: u64,
    all: Vec<Sample>,
    /// The number of samples that are in printed rows.
    printed: usize,
    rows: u64,
}

// === impl Sample ===

impl Sample {
    pub(super) async fn read(
        probes: &Probes,
        operations: u64,
        elapsed: Duration,
    ) -> anyhow::Result<Self> {
        let names = [
            "process_resident_memory_bytes",
            "roost_memory_allocated_bytes",
            "roost_memory_buffer_bytes",
        ];
        let [resident, allocated, buffers] = probes.metrics(names).await?.map(|bytes| bytes / MIB);
        Ok(Self {
            operations,
            elapsed,
            resident,
            allocated,
            buffers,
        })
    }

    pub(super) fn has_gauges(&self) -> bool {
        self.allocated > 0.0
    }

    fn remainder(&self) -> f64 {
        self.allocated - self.buffers
    }

    fn millions(&self) -> f64 {
        self.operations as f64 / 1e6
    }
}

// === impl Samples ===

impl Samples {
    /// Prints the table's head.
    pub(super) fn start(goal: u64) -> Self {
        println!(
            "| million operations | minutes | resident MiB | allocated | buffers | remainder |"
        );
        println!("| ---: | ---: | ---: | ---: | ---: | ---: |");
        Self {
            goal,
            all: Vec::new(),
            printed: 0,
            rows: 0,
        }
    }

    /// Adds a sample, and prints a row if it completes one. The last row is left to [`Samples::finish`].
    pub(super) fn push(&mut self, sample: Sample) {
        self.all.push(sample);
        let rows = (sample.operations * ROWS / self.goal).min(ROWS - 1);
        if rows > self.rows {
            self.rows = rows;
            self.print_row();
        }
    }

    /// Prints the last row, and the slope over the second half of the run. Samples after the goal are left out of the
    /// slope, because connections are closing then.
    pub(super) fn finish(mut self) {
        self.print_row();
        let half = self.goal / 2..self.goal;
        self.all.retain(|sample| half.contains(&sample.operations));
        match slope(&self.all) {
            Some((slope, error)) => println!(
                "\nremainder in the second half: {slope:+.2} MiB per million operations (standard error {error:.2})"
            ),
            None => println!("\nthe run is too short for a slope"),
        }
    }

    fn print_row(&mut self) {
        let samples = &self.all[self.printed..];
        let Some(last) = samples.last() else { return };
        println!(
            "| {:.1} | {:.1} | {:.0} | {:.0} | {:.0} | {:.1} |",
            last.millions(),
            last.elapsed.as_secs_f64() / 60.0,
            mean(samples, |sample| sample.resident),
            mean(samples, |sample| sample.allocated),
            mean(samples, |sample| sample.buffers),
            mean(samples, Sample::remainder),
        );
        self.printed = self.all.len();
    }
}

fn mean(samples: &[Sample], value: impl Fn(&Sample) -> f64) -> f64 {
    samples.iter().map(value).sum::<f64>() / samples.len() as f64
}

/// Returns the least-squares slope of the remainder over millions of operations, and its standard error.
fn slope(samples: &[Sample]) -> Option<(f64, f64)> {
    let (mean_x, mean_y) = (
        mean(samples, Sample::millions),
        mean(samples, Sample::remainder),
    );
    let x = |sample: &Sample| sample.millions() - mean_x;
    let y = |sample: &Sample| sample.remainder() - mean_y;
    let variance = mean(samples, |sample| x(sample).powi(2));
    if samples.len() < 3 || variance == 0.0 {
        return None;
    }
    let slope = mean(samples, |sample| x(sample) * y(sample)) / variance;
    let residual = mean(samples, |sample| (y(sample) - slope * x(sample)).powi(2));
    let error = (residual / variance / (samples.len() - 2) as f64).sqrt();
    Some((slope, error))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns samples in which buffers grow by 30 MiB per million operations, and the remainder by `leak`.
    fn growing(leak: f64) -> Vec<Sample> {
        let sample = |millions: u32| Sample {
            operations: u64::from(millions) * 1_000_000,
            elapsed: Duration::ZERO,
            resident: 0.0,
            allocated: 50.0 + f64::from(millions) * (30.0 + leak),
            buffers: f64::from(millions) * 30.0,
        };
        (0..5).map(sample).collect()
    }

    #[test]
    fn the_slope_shows_a_leak_and_ignores_growing_buffers() {
        assert_eq!(slope(&growing(2.0)), Some((2.0, 0.0)));
        assert_eq!(slope(&growing(0.0)), Some((0.0, 0.0)));
        assert_eq!(slope(&growing(2.0)[..2]), None);
    }
}
