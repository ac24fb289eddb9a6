//! Tries a rule on as many of a partition's newest events as its time limit allows.
//!
//! Events must be evaluated oldest first, so a single pass that ran out of time would miss the newest ones. Instead,
//! each pass starts further back than the one before, and the result is that of the last pass that reached the end.

use std::time::Duration;

use roost_model::Timestamp;
use roost_model::alarm::{DryRun, DryRunFindings};
use roost_model::document::AlarmRules;
use roost_partition::AlarmDryRun;
use tokio::time::Instant;

use crate::leader::{Leadership, ServeAtLeader};
use crate::wire::alarms::{InspectAlarmRule, InspectMeasurementRule};
use crate::wire::error::Refused;
use crate::wire::request::Answer;

/// A dry run returns what it has found after this long, so that its request does not time out.
const DRY_RUN_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of events in the first pass, which has no time limit.
const FIRST_PASS_EVENTS: u64 = 64;
/// A pass reads at most this many times as many events as the one before.
const GROWTH: u64 = 8;

impl ServeAtLeader for InspectAlarmRule {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        InspectMeasurementRule(self.0, None).serve(leadership).await
    }
}

impl ServeAtLeader for InspectMeasurementRule {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let Self(request, measurement) = self;
        let mut rules = leadership.context.stored::<AlarmRules>();
        rules.by_name.clear();
        rules
            .measurements
            .extend(request.rule.measurement().zip(measurement.map(|it| *it)));
        rules.by_name.insert(request.name, *request.rule);
        let deadline = Instant::now() + DRY_RUN_TIMEOUT;
        leadership.barrier().await?;
        let _one_at_a_time = leadership.state.alarm_dry_run.lock().await;
        let mut count = FIRST_PASS_EVENTS.min(request.max_events);
        let mut pass = begin_pass(leadership, &rules, request.from, count).await?;
        let total = pass.available().min(request.max_events);
        let mut result = Default::default();
        let mut time_limit = None;
        loop {
            let started_at = Instant::now();
            let Some(found) = complete_pass(leadership, pass, time_limit).await? else {
                break;
            };
            result = found;
            let left = deadline.saturating_duration_since(Instant::now());
            let Some(next) = next_pass_size(count, total, started_at.elapsed(), left) else {
                break;
            };
            count = next;
            time_limit = Some(deadline);
            // The last pass must also cover the events that have arrived meanwhile.
            let max_events = if count < total {
                count
            } else {
                request.max_events
            };
            pass = begin_pass(leadership, &rules, request.from, max_events).await?;
        }
        Ok(result)
    }
}

async fn begin_pass(
    leadership: &Leadership,
    rules: &AlarmRules,
    from: Timestamp,
    max_events: u64,
) -> Result<Box<AlarmDryRun>, Refused> {
    let rules = rules.clone();
    let (times, level) = (from..leadership.now(), leadership.level());
    leadership
        .read(move |reader| {
            AlarmDryRun::new(reader, &rules, times, max_events, level).map(Box::new)
        })
        .await
}

/// Returns `None` if the deadline passes first.
async fn complete_pass(
    leadership: &Leadership,
    mut pass: Box<AlarmDryRun>,
    deadline: Option<Instant>,
) -> Result<Option<(DryRun, DryRunFindings)>, Refused> {
    while deadline.is_none_or(|deadline| Instant::now() < deadline) {
        let started_at = Instant::now();
        let is_complete;
        (is_complete, pass) = leadership.read(move |_| Ok((pass.step()?, pass))).await?;
        if is_complete {
            return Ok(Some(pass.finish()));
        }
        leadership.budget().spend(started_at.elapsed()).await;
    }
    Ok(None)
}

/// Returns the number of events for the next pass, after one over `count` of `total` events. Returns `None` if all were
/// read, or if no longer pass is likely to end in the time that is left.
fn next_pass_size(count: u64, total: u64, took: Duration, left: Duration) -> Option<u64> {
    // Dividing the total keeps the earlier passes small in comparison with the last.
    let mut wanted = total;
    while wanted > count.saturating_mul(GROWTH).max(1) {
        wanted = wanted.div_ceil(GROWTH);
    }
    // A quarter of the time is left for variations in speed.
    let affordable = u128::from(count) * (left * 3 / 4).as_micros() / took.as_micros().max(1);
    let next = wanted.min(u64::try_from(affordable).unwrap_or(u64::MAX));
    (next > count).then_some(next)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the sizes of the passes over `total` events, each of which takes 10 µs.
    fn passes(total: u64) -> Vec<u64> {
        let mut left = DRY_RUN_TIMEOUT;
        let sizes = std::iter::successors(Some(FIRST_PASS_EVENTS), |count| {
            let took = Duration::from_micros(10 * count);
            left = left.checked_sub(took).unwrap();
            next_pass_size(*count, total, took, left)
        });
        sizes.collect()
    }

    #[test]
    fn passes_grow_until_one_covers_all_events() {
        assert_eq!(passes(0), [64]);
        assert_eq!(passes(64), [64]);
        assert_eq!(passes(65), [64, 65]);
        assert_eq!(passes(256_000), [64, 500, 4000, 32_000, 256_000]);
    }

    #[test]
    fn the_last_pass_is_shortened_to_end_in_time() {
        assert_eq!(passes(800_000), [64, 196, 1563, 12_500, 100_000, 289_257]);
    }
}
