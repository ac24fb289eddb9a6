//! The warnings of an import: repeated ids, the labels of a spreadsheet's totals, and cells that may have been misread.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use serde::Deserialize;

/// Later ids are compared with these, but not with each other.
const MAX_IDS: usize = 200_000;
const MAX_LISTED: usize = 20;
const TOTALS: &str = "total totals totale totaal totalt totaux grandtotal sum summe summa suma somme gesamt \
    gesamtsumme gesamtergebnis insgesamt ergebnis razem average count";
const SUBTOTALS: &str = "subtotal soustotal zwischensumme";

/// Finds the lines of an import that are valid, but probably not intended.
#[derive(Debug, Default)]
pub struct IdWarnings {
    /// The first line with each hash of an identity and a mode.
    first_lines: BTreeMap<u64, u64>,
    listed: Vec<String>,
    unlisted: u64,
    /// Warnings about totals, which hold only if no device follows.
    trailing: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Ids {
    id: String,
    module_id: Option<String>,
    import_mode: Option<String>,
}

impl IdWarnings {
    /// Checks the ids in a JSON document, if it has any.
    pub fn check_document(&mut self, line: u64, text: &str) {
        if let Ok(ids) = serde_json::from_str::<Ids>(text) {
            let mode = ids.import_mode.as_deref().unwrap_or("createOrUpdate");
            self.check(line, &ids.id, ids.module_id.as_deref(), mode);
        }
    }

    /// Checks a line. Lines with different modes, such as a deletion and a creation, do not repeat each other.
    pub fn check(&mut self, line: u64, device: &str, module: Option<&str>, mode: &str) {
        if device.is_empty() {
            return;
        }
        let label = device.replace([' ', '_', '-', ':', '.'], "");
        let is_among = |words: &str| {
            words
                .split(' ')
                .any(|word| word.eq_ignore_ascii_case(&label))
        };
        let total = || {
            format!(
                "line {line}: \"{device:.128}\" looks like a row of totals, but is read as a device"
            )
        };
        if is_among(SUBTOTALS) {
            self.add(total());
        } else if is_among(TOTALS) {
            self.trailing.truncate(MAX_LISTED - 1);
            self.trailing.push(total());
        } else if !device.contains(' ') {
            // Text with spaces is a note below the table.
            self.trailing.clear();
        }
        let mut hasher = DefaultHasher::new();
        (device, module, mode.to_ascii_lowercase()).hash(&mut hasher);
        let hash = hasher.finish();
        if let Some(first) = self.first_lines.get(&hash).copied() {
            let module = module.map(|id| format!("/{id:.128}")).unwrap_or_default();
            self.add(format!("line {line}: \"{device:.128}{module}\" duplicates the id of line {first}; the later line is applied last"));
        } else if self.first_lines.len() < MAX_IDS {
            self.first_lines.insert(hash, line);
        }
    }

    /// Adds the [warning of a document](super::Document::warning), if it has one.
    pub fn add_for_line(&mut self, line: u64, warning: Option<&str>) {
        if let Some(warning) = warning {
            self.add(format!("line {line}: {warning}"));
        }
    }

    /// Returns the warnings, once all lines are checked.
    pub fn to_vec(&self) -> Vec<String> {
        let more = (self.unlisted > 0).then(|| format!("further warnings: {}", self.unlisted));
        let listed = self.listed.iter().chain(&more).chain(&self.trailing);
        listed.cloned().collect()
    }

    fn add(&mut self, warning: String) {
        if self.listed.len() < MAX_LISTED {
            self.listed.push(warning);
        } else {
            self.unlisted += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_totals_and_repeated_ids_cause_warnings() {
        for (ids, expected) in [
            ("a,b,a", 1),
            ("a,TOTAL:,As of May", 1),
            ("a,Subtotal,b,Summe", 2),
            ("total,a,A,total-1", 0),
        ] {
            let mut warnings = IdWarnings::default();
            warnings.check(1, "a", None, "delete");
            warnings.check(2, "a", Some("module"), "create");
            for (line, id) in (3..).zip(ids.split(',')) {
                warnings.check(line, id, None, "create");
            }
            assert_eq!(warnings.to_vec().len(), expected, "{ids}");
        }
    }
}
