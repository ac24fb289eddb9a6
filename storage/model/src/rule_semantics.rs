//! The behaviours of alarm rules that depend on the cluster's level.

use crate::level::Level;

/// How rules are evaluated. Each behaviour begins with the level at which all nodes have it, so that the result does not
/// depend on which node leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is an independent option"
)]
pub struct RuleSemantics {
    /// Each alternative of an `OR` is true or false by itself, so different messages can decide them.
    pub splits_alternatives: bool,
    /// Null counts as a missing value, unless the condition tests for it.
    pub ignores_nulls: bool,
    /// A bare `nan` or `inf` is null, rather than making the body invalid.
    pub reads_non_finite: bool,
    /// `{deviceId}` in a field and `$connectionDeviceId` beside a topic select the sender's own series.
    pub selects_own_series: bool,
    /// A `clearWhen` on the fields of `raiseWhen` ends only the alternatives that its message decides.
    pub has_hysteresis: bool,
    /// A module has its device's tags, unless it has its own.
    pub inherits_tags: bool,
    /// An alarm outlasts a change of its condition if the last messages meet the new one.
    pub keeps_changed_alarms: bool,
    /// Changes of alarms are proposed as updates, rather than in the forms of level 8.
    pub proposes_updates: bool,
    /// A value of the wrong type, `unavailable` and `unknown` end no alarm.
    pub ignores_unusable_values: bool,
    /// A sensor's latest reading is the one with the newest time, rather than the last to arrive.
    pub orders_by_sensor_time: bool,
    /// Only a field that has come regularly is reported as stopped.
    pub requires_regular_fields: bool,
}

impl RuleSemantics {
    pub fn at(level: Level) -> Self {
        let (since_0_6, since_0_7) = (level >= Level::V0_6, level >= Level::V0_7);
        Self {
            splits_alternatives: since_0_6,
            ignores_nulls: since_0_6,
            reads_non_finite: since_0_6,
            selects_own_series: since_0_6,
            has_hysteresis: since_0_6,
            inherits_tags: since_0_6,
            keeps_changed_alarms: since_0_6,
            proposes_updates: since_0_6,
            ignores_unusable_values: since_0_7,
            orders_by_sensor_time: since_0_7,
            requires_regular_fields: since_0_7,
        }
    }
}

impl Default for RuleSemantics {
    fn default() -> Self {
        Self::at(Level::NEWEST)
    }
}
