//! Evaluates a partition's events by the alarm rules on values, and serves dry runs of such rules.

mod coverage;
mod dry_run;

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use roost_model::Level;
use roost_model::document::{RuleGroup, StoredDocument};
use roost_model::kv::{Key, Keyspace};
use roost_partition::operation::{EvaluateAlarms, EvaluateWindows, Operation};
use roost_partition::{RuleSurvey, ValueMonitor};
use tokio::time::{Instant, sleep, timeout};

use super::Leadership;
use super::alarms::read_rules;
use crate::node::alarms::EvaluationMetrics;
use crate::wire::error::{Refused, storage_error};

/// The shortest pause once all events are evaluated, so that the next step has many.
const BATCH_INTERVAL: Duration = Duration::from_millis(50);
/// The longest further pause without a new event. It bounds how late a timer expires.
const IDLE_INTERVAL: Duration = Duration::from_millis(250);

/// The survey of each group of rules that is being evaluated.
pub(super) type Surveys = Mutex<BTreeMap<RuleGroup, RuleSurvey>>;

/// Leader task for the rules on values that have no windows.
pub(super) async fn evaluate_plain_rules(leadership: Leadership) {
    evaluate_events(leadership, RuleGroup::Plain).await;
}

/// Leader task for the rules with windows.
pub(super) async fn evaluate_windows(leadership: Leadership) {
    evaluate_events(leadership, RuleGroup::Windowed).await;
}

/// Follows the stream while the hub has rules of a group. Without any, it waits for a change of the rules.
async fn evaluate_events(leadership: Leadership, group: RuleGroup) {
    let mut meta = leadership.context.meta.clone();
    let mut previous = None;
    loop {
        let (stored, level) = (leadership.alarm_rules(), leadership.level());
        let result = run(&leadership, group, stored.as_ref(), &mut previous).await;
        leadership.state.alarm_surveys.lock().remove(&group);
        if let Err(refused) = result {
            leadership
                .back_off("evaluating alarm rules", &refused)
                .await;
            continue;
        }
        while leadership.are_alarm_rules_current(stored.as_ref()) && leadership.level() == level {
            if meta.changed().await.is_err() {
                return;
            }
        }
    }
}

/// Applies one version of the rules until it is replaced, or there is nothing left to do. Leaves its monitor in
/// `previous`, for the next version.
async fn run(
    leadership: &Leadership,
    group: RuleGroup,
    stored: Option<&StoredDocument>,
    previous: &mut Option<Box<ValueMonitor>>,
) -> Result<(), Refused> {
    let earlier = previous.take();
    let rules = read_rules(stored)?;
    let own = rules
        .by_name
        .iter()
        .filter(|(_, it)| it.value.is_some() && it.group() == group);
    let names = Vec::from_iter(own.map(|(name, _)| name.clone()));
    if names.is_empty() {
        let prefix = Key::new(Keyspace::PendingAlarm, "");
        let has_timers = stored.is_some()
            && group == RuleGroup::Plain
            && !leadership
                .reader()
                .entries(&prefix, None, 1)
                .map_err(storage_error)?
                .is_empty();
        if !has_timers {
            return Ok(());
        }
    }
    let (started_at, level) = (leadership.now(), leadership.level());
    leadership.barrier().await?;
    let monitor = leadership
        .read(move |reader| {
            let mut monitor =
                Box::new(ValueMonitor::new(reader, &rules, group, started_at, level)?);
            if let Some(earlier) = earlier {
                monitor.continue_from(*earlier);
            }
            Ok(monitor)
        })
        .await?;
    leadership
        .state
        .alarm_surveys
        .lock()
        .insert(group, monitor.survey());
    // A failed survey must not stop the alarms.
    let survey = monitor.survey();
    let surveying = async {
        loop {
            let Err(refused) = coverage::run_survey(leadership, survey.clone(), &names).await;
            leadership
                .back_off("examining the devices of alarm rules", &refused)
                .await;
        }
    };
    let monitor = tokio::select! {
        biased;
        result = Box::pin(follow_stream(leadership, group, monitor, stored, level)) => result?,
        never = Box::pin(surveying) => never,
    };
    *previous = Some(monitor);
    Ok(())
}

/// Except for filling windows, this is not background work: it must keep up with the devices, like a route.
async fn follow_stream(
    leadership: &Leadership,
    group: RuleGroup,
    mut monitor: Box<ValueMonitor>,
    stored: Option<&StoredDocument>,
    level: Level,
) -> Result<Box<ValueMonitor>, Refused> {
    let (hub, partition) = (leadership.context.hub.label(), leadership.partition());
    let metrics = EvaluationMetrics::new(&hub, partition, group);
    let mut appended = leadership.handle.appended();
    let is_current = || leadership.are_alarm_rules_current(stored) && leadership.level() == level;
    while !monitor.is_finished() && is_current() {
        appended.mark_unchanged();
        let (now, started_at) = (leadership.now(), Instant::now());
        let step;
        (step, monitor) = leadership
            .read(move |_| Ok((monitor.step(now)?, monitor)))
            .await?;
        let evaluating = leadership.state.alarm_evaluation.lock().await;
        if !is_current() {
            break;
        }
        metrics.record(&step);
        if step.has_skipped {
            tracing::warn!(%hub, %partition, "events were deleted before the alarm rules had read them");
        }
        if let Some(mut evaluation) = step.evaluation {
            evaluation.mute(&leadership.context.stored(), leadership.now());
            let hub = leadership.short_hub_name()?;
            let evaluation = Box::new(evaluation);
            let operation = EvaluateAlarms { hub, evaluation };
            let operation: Operation = match group {
                RuleGroup::Plain => operation.into(),
                RuleGroup::Windowed => EvaluateWindows(operation).into(),
            };
            leadership.propose(operation).await?;
        }
        drop(evaluating);
        if step.is_filling {
            leadership.budget().spend(started_at.elapsed()).await;
        } else if !step.has_backlog {
            sleep(BATCH_INTERVAL).await;
            let _ = timeout(IDLE_INTERVAL, appended.changed()).await;
        }
    }
    Ok(monitor)
}
