use std::time::{Duration, Instant};

use serde::Serialize;

use super::request::Request;
use crate::process::Process;

/// Repetitions used to measure a request's cost.
const ROUNDS: usize = 11;

/// The cost of a request on an otherwise idle node.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct Cost {
    /// Median, in seconds.
    pub(super) seconds: f64,
    /// Memory growth on the first request, in bytes. Later requests reuse retained memory.
    pub(super) memory: u64,
}

impl Cost {
    pub(super) async fn of(process: Process, request: &mut dyn Request) -> anyhow::Result<Self> {
        let before = process.resident()?;
        process.forget_peak()?;
        request.make().await?;
        let memory = process.peak()?.saturating_sub(before);
        let mut times = [Duration::ZERO; ROUNDS];
        for time in &mut times {
            let begin = Instant::now();
            request.make().await?;
            *time = begin.elapsed();
        }
        times.sort_unstable();
        let seconds = times[ROUNDS / 2].as_secs_f64();
        Ok(Self { seconds, memory })
    }
}
