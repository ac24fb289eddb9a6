use std::time::{Duration, Instant};

use serde::Serialize;

use super::request::Request;
use crate::process::Process;

/// Repetitions used to measure a request's cost.
const ROUNDS: usize = 11;

/// The cost of a request on an otherwise idle node.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct Cost {
    /// The median request duration, in seconds.
    pub(super) seconds: f64,
    /// Memory growth on the first request, in bytes. Later requests reuse retained memory.
    pub(super) memory: u64,
}

impl Cost {
    /// Measures a request. With `is_quick` it is made once, so its time includes the warm-up.
    pub(super) async fn of(
        process: Process,
        request: &mut dyn Request,
        is_quick: bool,
    ) -> anyhow::Result<Self> {
        let before = process.resident()?;
        process.reset_peak()?;
        let begin = Instant::now();
        request.execute().await?;
        let seconds = begin.elapsed().as_secs_f64();
        let memory = process.peak()?.saturating_sub(before);
        if is_quick {
            return Ok(Self { seconds, memory });
        }
        let mut times = [Duration::ZERO; ROUNDS];
        for time in &mut times {
            let begin = Instant::now();
            request.execute().await?;
            *time = begin.elapsed();
        }
        times.sort_unstable();
        let seconds = times[ROUNDS / 2].as_secs_f64();
        Ok(Self { seconds, memory })
    }
}
