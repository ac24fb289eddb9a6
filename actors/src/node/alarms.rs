//! The metrics of alarms.

use metrics::{Counter, Gauge, Unit, counter, describe_counter, describe_gauge, gauge};
use roost_model::PartitionId;
use roost_model::document::RuleGroup;
use roost_partition::ValueStep;

const OPEN: &str = "roost_alarms_open";
const MUTED: &str = "roost_alarms_muted";
const DEVICES: &str = "roost_alarm_devices";
const MESSAGES: &str = "roost_alarm_messages_total";
const LAG: &str = "roost_alarm_lag_seconds";
const GAPS: &str = "roost_alarm_gaps_total";

/// A number of a rule's alarms or devices in one partition. The gauge is reset to zero on drop.
#[derive(Debug)]
pub(crate) struct RuleGauge(Gauge);

/// The progress of the rules on values in one partition. The lag is reset to zero on drop.
#[derive(Debug)]
pub(crate) struct EvaluationMetrics {
    messages: Counter,
    lag: Gauge,
    gaps: Counter,
}

pub(super) fn describe_metrics() {
    describe_gauge!(OPEN, Unit::Count, "open alarms, at the partition's leader");
    describe_gauge!(
        MUTED,
        Unit::Count,
        "open alarms whose event a mute withholds"
    );
    describe_gauge!(
        DEVICES,
        Unit::Count,
        "devices that an alarm rule on values can or cannot judge"
    );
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

impl RuleGauge {
    /// Returns the gauges of the open alarms, and of the muted ones among them.
    pub(crate) fn of_alarms(
        hub: &str,
        partition: PartitionId,
        rule: &str,
        kind: &str,
    ) -> [Self; 2] {
        [OPEN, MUTED].map(|name| Self::new(name, hub, partition, rule, ("kind", kind)))
    }

    /// Returns the gauges of the devices that are judged, that have a fault, and that do not send the rule's fields.
    pub(crate) fn of_devices(hub: &str, partition: PartitionId, rule: &str) -> [Self; 3] {
        ["judged", "faulty", "missing"]
            .map(|state| Self::new(DEVICES, hub, partition, rule, ("state", state)))
    }

    fn new(
        name: &'static str,
        hub: &str,
        partition: PartitionId,
        rule: &str,
        label: (&'static str, &str),
    ) -> Self {
        let labels = [
            ("hub", hub.to_owned()),
            ("partition", partition.to_string()),
            ("rule", rule.to_owned()),
            (label.0, label.1.to_owned()),
        ];
        Self(gauge!(name, &labels))
    }

    pub(crate) fn set(&self, count: u64) {
        self.0.set(count as f64);
    }
}

impl Drop for RuleGauge {
    fn drop(&mut self) {
        self.set(0);
    }
}

impl EvaluationMetrics {
    pub(crate) fn new(hub: &str, partition: PartitionId, group: RuleGroup) -> Self {
        let labels = [
            ("hub", hub.to_owned()),
            ("partition", partition.to_string()),
            ("windows", (group == RuleGroup::Windowed).to_string()),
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
