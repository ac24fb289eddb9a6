//! The durations of the latest synced writes of the log, for status pages that work without Prometheus.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

const MAX_SAMPLES: usize = 2048;
/// Samples older than this are ignored.
const SAMPLE_WINDOW: Duration = Duration::from_secs(30);

/// End time and duration in microseconds of each write. Process-wide, like the metrics.
static SAMPLES: Mutex<VecDeque<(Instant, u32)>> = Mutex::new(VecDeque::new());

pub(crate) fn record(elapsed: Duration) {
    let micros = u32::try_from(elapsed.as_micros()).unwrap_or(u32::MAX);
    let mut samples = SAMPLES.lock();
    if samples.len() == MAX_SAMPLES {
        samples.pop_front();
    }
    samples.push_back((Instant::now(), micros));
}

/// The median and the 99th percentile, in microseconds, of the last 2,048 synced writes of the log within 30
/// seconds. None if there was no write in that time.
pub fn recent_sync_micros() -> Option<(u32, u32)> {
    let now = Instant::now();
    let samples = SAMPLES.lock().clone();
    let recent = samples
        .into_iter()
        .filter(|(at, _)| now.saturating_duration_since(*at) < SAMPLE_WINDOW);
    percentiles(recent.map(|(_, micros)| micros).collect())
}

/// Returns the median and the 99th percentile, by the nearest-rank method.
fn percentiles(mut micros: Vec<u32>) -> Option<(u32, u32)> {
    micros.sort_unstable();
    let at = |percent: usize| {
        let rank = (micros.len() * percent).div_ceil(100);
        micros.get(rank.checked_sub(1)?).copied()
    };
    at(50).zip(at(99))
}

#[cfg(test)]
mod tests {
    use super::percentiles;

    #[test]
    fn percentiles_are_taken_by_nearest_rank() {
        assert_eq!(percentiles(Vec::new()), None);
        assert_eq!(percentiles(vec![7]), Some((7, 7)));
        assert_eq!(percentiles((1..=200).rev().collect()), Some((100, 198)));
    }
}
