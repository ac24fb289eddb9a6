//! The gauge that counts open alarms.

use metrics::{Gauge, Unit, describe_gauge, gauge};
use roost_model::PartitionId;

const OPEN: &str = "roost_alarms_open";

/// The number of a rule's open alarms in one partition. The gauge is reset to zero on drop.
#[derive(Debug)]
pub(crate) struct OpenAlarmsGauge(Gauge);

pub(super) fn describe_metrics() {
    describe_gauge!(
        OPEN,
        Unit::Count,
        "open alarms for silent devices, at the partition's leader"
    );
}

impl OpenAlarmsGauge {
    pub(crate) fn new(hub: String, partition: PartitionId, rule: &str) -> Self {
        let labels = [
            ("hub", hub),
            ("partition", partition.to_string()),
            ("rule", rule.to_owned()),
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
