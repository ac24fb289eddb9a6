//! Audit records of operators' changes. The hub keeps them for 90 days.
//!
//! ```text
//!  a request ─► Change ─┬─► this node's feed in memory ─► OpenTelemetry
//!                       └─► if a policy made it: queue ─► batch ─► audit log
//! ```
//!
//! Refused requests and device requests stay in memory only, so that they cannot fill a disk.

mod log;
mod writer;

use roost_edge::Edge;
use roost_model::ErrorCode;
use roost_model::feed::{Category, Operation, Severity};

pub(crate) use log::{AuditLog, LogKind};
pub(crate) use writer::AuditWriter;

/// Maximum size of a change's details in the audit log.
const MAX_DETAILS_BYTES: usize = 2048;

/// A request that changes a hub or the cluster, or shows secrets.
#[derive(Debug, Clone, Default)]
pub struct Change {
    /// For example `put policy`.
    pub action: &'static str,
    /// The name of the changed resource; may be empty.
    pub name: String,
    /// The new values; never a secret.
    pub details: Option<String>,
    /// `done`, `done in part`, `refused`, `broken off` or `unknown`.
    pub result: &'static str,
    /// The caller, as `policy NAME` or `device ID`. `None` if no credential was accepted.
    pub by: Option<String>,
    pub peer: String,
    /// The number of items that succeeded and the number that failed.
    pub counts: Option<(u64, u64)>,
    pub code: Option<u32>,
    pub tracking_id: Option<String>,
    pub reason: Option<String>,
    /// Whether the change concerns the cluster rather than a hub.
    pub of_cluster: bool,
}

impl Change {
    /// Records the change in the node's feed, and returns the record for the audit log if it belongs there.
    pub(crate) fn record(self, edge: &Edge) -> Option<(LogKind, Operation)> {
        // Cluster changes may name other hubs, so they are hidden from hub owners. "delete hub" is checked separately,
        // because only one hub may be left by the time it is recorded.
        let is_private =
            self.of_cluster && (edge.has_several_hubs() || self.action == "delete hub");
        let mut operation = self.operation();
        if !self.is_durable() {
            if !is_private {
                edge.client().record(operation);
            }
            return None;
        }
        if let Some(details) = &self.details {
            let details = roost_model::shorten(details, MAX_DETAILS_BYTES);
            operation
                .properties
                .insert("details".to_owned(), details.to_owned());
        }
        let mut in_memory = operation.clone();
        in_memory.code = None;
        edge.client().record(in_memory);
        operation.time = edge.now();
        operation.node = edge.cluster_hub().cluster().me().get();
        (!is_private).then(|| (self.log_kind(), operation))
    }

    fn is_by_device(&self) -> bool {
        self.by
            .as_deref()
            .is_some_and(|by| by.starts_with("device "))
    }

    fn is_durable(&self) -> bool {
        self.by.is_some() && !self.is_by_device() && self.result != "refused"
    }

    /// Selects the log. Frequent changes have a separate log, so that they cannot evict changes to permissions and
    /// settings.
    fn log_kind(&self) -> LogKind {
        const FREQUENT_SUBJECTS: &[&str] = &[
            "device",
            "module",
            "bulk",
            "file",
            "job",
            "enrollment",
            "registration",
            "login",
            "retained",
            "event",
            "partition",
            "dashboard",
            "keys",
            "export",
            "import",
            "back",
            "configuration",
            "consumer",
            "letters",
        ];
        let mut words = self.action.split(' ');
        if words.any(|word| {
            FREQUENT_SUBJECTS
                .iter()
                .any(|frequent| word.starts_with(frequent))
        }) {
            LogKind::Frequent
        } else {
            LogKind::Settings
        }
    }

    fn operation(&self) -> Operation {
        let category = if self.is_by_device() {
            Category::DeviceIdentityOperations
        } else {
            Category::Administrative
        };
        let mut operation = Operation::new(category, self.action)
            .via("https", &self.peer)
            .with("result", self.result);
        let name = Some(&self.name).filter(|name| !name.is_empty());
        for (key, value) in [
            ("name", name),
            ("by", self.by.as_ref()),
            ("details", self.details.as_ref()),
        ] {
            if let Some(value) = value {
                operation = operation.with(key, value);
            }
        }
        if let Some((succeeded, failed)) = self.counts {
            operation = operation
                .with("succeeded", succeeded)
                .with("failed", failed);
        }
        if self.result != "done" {
            let level = if self.result == "refused" {
                Severity::Error
            } else {
                Severity::Warning
            };
            operation = operation.because(level, self.reason.as_deref().unwrap_or(self.result));
        }
        (operation.device_id, operation.module_id) = self.identity();
        operation.tracking_id.clone_from(&self.tracking_id);
        operation.code = self.code;
        if !self.is_durable() && category == Category::Administrative {
            // Without an error code, `is_copy_of_durable` would hide this record from feed readers.
            operation
                .code
                .get_or_insert(ErrorCode::ArgumentInvalid.number());
        }
        operation
    }

    /// Returns the device and module that the action affects, parsed from a name such as `lamp-7/filter`.
    fn identity(&self) -> (Option<String>, Option<String>) {
        let mut parts = self
            .name
            .split('/')
            .filter(|part| !part.is_empty())
            .map(str::to_owned);
        match self.action.split(' ').next_back() {
            Some("module") => (parts.next(), parts.next()),
            Some("device") => (parts.next(), None),
            _ if ["request device stream", "set modules"].contains(&self.action) => {
                (parts.next(), None)
            }
            _ => (None, None),
        }
    }
}

/// Returns whether an in-memory record duplicates an audit log entry, and is kept only for export to OpenTelemetry.
/// Feed readers get the record from the audit log instead.
pub(crate) fn is_copy_of_durable(operation: &Operation) -> bool {
    operation.category == Category::Administrative && operation.code.is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(action: &'static str, by: Option<&str>, result: &'static str) -> Change {
        Change {
            action,
            name: "lamp/filter".to_owned(),
            by: by.map(str::to_owned),
            result,
            ..Change::default()
        }
    }

    #[test]
    fn only_accepted_operator_changes_are_stored_in_the_audit_log() {
        for (by, result, is_durable) in [
            (Some("policy iothubowner"), "done", true),
            (Some("policy clusteroperator"), "unknown", true),
            (Some("policy service"), "refused", false),
            (Some("device gateway"), "done", false),
            (None, "refused", false),
            (None, "unknown", false),
        ] {
            let change = change("create module", by, result);
            assert_eq!(change.is_durable(), is_durable, "{change:?}");
            assert_eq!(
                is_copy_of_durable(&change.operation()),
                is_durable,
                "{change:?}"
            );
        }
    }

    #[test]
    fn identity_changes_record_the_identity_and_use_the_frequent_log() {
        let module = change("delete module", None, "done");
        assert_eq!(
            module.identity(),
            (Some("lamp".to_owned()), Some("filter".to_owned()))
        );
        assert_eq!(module.log_kind(), LogKind::Frequent);
        let policy = change("put policy", None, "done");
        assert_eq!(
            (policy.identity(), policy.log_kind()),
            ((None, None), LogKind::Settings)
        );
    }
}
