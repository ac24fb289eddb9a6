//! Collects the counts and the warnings of a dry run.

use roost_model::alarm::{DryRun, DryRunFindings, Fault, FaultKind};

#[derive(Debug, Default)]
pub(super) struct Inspection {
    pub(super) result: DryRun,
    pub(super) findings: DryRunFindings,
}

impl Inspection {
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
