//! Detects a client that steps through a gap instead of skipping it.
//!
//! A restore, rescue or forced failover skips trillions of offsets. Spark with `maxOffsetsPerTrigger` advances by that
//! many in each batch, so it never reaches the next event, and reports no error.

use std::ops::Range;

use roost_model::PartitionId;

/// The number of rising offsets in one gap that causes a warning.
const MAX_STEPS: u64 = 10;

#[derive(Default)]
pub(super) struct GapDetector {
    last: Range<i64>,
    steps: u64,
}

impl GapDetector {
    /// Notes a Fetch at `gap.start`, in a gap that ends at `gap.end`. Returns a warning once for each gap.
    pub(super) fn observe(&mut self, partition: PartitionId, gap: Range<i64>) -> Option<String> {
        let end = gap.end;
        if end != self.last.end {
            self.steps = 0;
        } else if gap.start <= self.last.start {
            return None;
        }
        self.last = gap;
        self.steps += 1;
        (self.steps == MAX_STEPS).then(|| {
            format!(
                "a client is stepping through a gap in the offsets of partition {partition}, which continue at {end}; \
                 if it is Spark, run it once without maxOffsetsPerTrigger"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_rising_offsets_in_one_gap_cause_a_warning() {
        let warned = |gap: fn(i64) -> Range<i64>| -> Vec<i64> {
            let mut detector = GapDetector::default();
            (1..30)
                .filter(|&step| detector.observe(PartitionId(0), gap(step)).is_some())
                .collect()
        };
        assert_eq!(warned(|step| step..100), [10]);
        assert!(warned(|_| 5..100).is_empty());
        assert!(warned(|step| step..step + 100).is_empty());
    }
}
