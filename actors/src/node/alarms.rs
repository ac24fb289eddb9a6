//! The metrics of alarms.

use metrics::{Counter, Gauge, Unit, counter, describe_counter, describe_gauge, gauge};
use roost_model::PartitionId;
use roost_partition::ValueStep;

const OPEN: &str = "roost_alarms_open";
const MESSAGES: &str = "roost_alarm_messages_total";
const LAG: &str = "roost_alarm_lag_seconds";
const GAPS: &str = "roost_alarm_gaps_total";

/// The number of a rule's open alarms in one partition. The gauge is reset to zero on drop.
#[derive(Debug)]
pub(crate) struct OpenAlarmsGauge(Gauge);

/// The progress of the rules on values in one partition. The lag is reset to zero on drop.
#[derive(Debug)]
pub(crate) struct EvaluationMetrics {
    messages: Counter,
    lag: Gauge,
    gaps: Counter,
}

pub(super) fn describe_metrics() {
    describe_gauge!(OPEN, Unit::Count, "open alarms, at the partition's leader");
    describe_counter!(
        MESSAGES,
        Unit::Count,
        "messages that alarm rules on values have read"
    );
    describe_gauge!(
        LAG,
        Unit::Seconds,
        "how far alarm rules on values are behind the stream"
    );
    describe_counter!(
        GAPS,
        Unit::Count,
        "times that events were deleted before alarm rules had read them"
    );
}

impl OpenAlarmsGauge {
    pub(crate) fn new(hub: String, partition: PartitionId, rule: &str, kind: &str) -> Self {
        let labels = [
            ("hub", hub),
            ("partition", partition.to_string()),
            ("rule", rule.to_owned()),
            ("kind", kind.to_owned()),
        ];
        Self(gauge!(OPEN, &labels))
    }

    pub(crate) fn set(&self, open: u64) {
        self.0.set(open as f64);
    }
}

impl Drop for OpenAlarmsGauge {
    fn drop(&mut self) {
        self.set(0);
    }
}

impl EvaluationMetrics {
    pub(crate) fn new(hub: &str, partition: PartitionId) -> Self {
        let labels = [
            ("hub", hub.to_owned()),
            ("partition", partition.to_string()),
        ];
        Self {
            messages: counter!(MESSAGES, &labels),
            lag: gauge!(LAG, &labels),
            gaps: counter!(GAPS, &labels),
        }
    }

    pub(crate) fn record(&self, step: &ValueStep) {
        self.messages.increment(step.messages);
        self.lag.set(step.lag.as_secs_f64());
        self.gaps.increment(u64::from(step.has_skipped));
    }
}

impl Drop for EvaluationMetrics {
    fn drop(&mut self) {
        self.lag.set(0.0);
    }
}
