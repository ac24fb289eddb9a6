//! Collects the counts and the warnings of a dry run.

use std::collections::HashMap;

use roost_model::alarm::{DryRun, DryRunFindings, Fault, FaultKind, Reading};
use serde_json::Value as Json;

use super::rules::Rule;

#[derive(Debug, Default)]
pub(super) struct Inspection {
    pub(super) result: DryRun,
    pub(super) findings: DryRunFindings,
    /// The first series in which each device has sent the rule's fields.
    series: HashMap<Box<[u8]>, String>,
}

impl Inspection {
    /// Counts a message. `applies` tells whether it has the rule's fields.
    pub(super) fn add_message(
        &mut self,
        device: &[u8],
        rule: &Rule,
        reading: &Reading<'_>,
        twin: &Json,
        applies: bool,
    ) {
        rule.conditions.count(reading, twin, &mut self.result);
        if !applies {
            return;
        }
        if let Some(fault) = rule.conditions.skipped_items(reading) {
            self.warn(device, &fault);
        }
        let Some(series) = rule.conditions.unselected_series(reading) else {
            return;
        };
        let first = self
            .series
            .entry(device.into())
            .or_insert_with(|| series.clone());
        if *first != series {
            let text = format!(
                "the field comes from {first} and from {series}, which clear each other's alarm: set per, or select one"
            );
            self.warn(device, &FaultKind::SeveralSeries.with_text(text));
        }
    }

    /// Keeps the first fault of each kind. A value that is missing now and then is no mistake in the rule.
    pub(super) fn warn(&mut self, device: &[u8], fault: &Fault) {
        if fault.kind != FaultKind::MissingValue {
            let warning = || format!("device {}: {}", String::from_utf8_lossy(device), fault.text);
            self.findings
                .warnings
                .entry(fault.kind)
                .or_insert_with(warning);
        }
    }
}
