//! The audit log: a line for every request that changes a hub or the cluster.
//!
//! ```text
//!  dispatch ─ begin_action ─► guard adds the caller ─► handler adds details ─► log line
//! ```
//!
//! All lines have the target `audit`. Routine traffic (telemetry, messages, twins, methods, checkpoints) is not
//! audited. Reads are audited only if they expose keys: those of a policy, backups and exports.

mod items;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use actix_web::{HttpMessage, HttpRequest, web};
use roost_actors::client::HubClient;
use roost_edge::{Edge, Principal};
use roost_model::ErrorCode;
use roost_monitor::{Change, Monitor};

use crate::error::{ApiError, ERROR_CODE_HEADER, REQUEST_ID_HEADER};
use crate::headers::peer;
use crate::respond::HandlerResult;
use crate::state::Shared;
pub(crate) use items::{ChangedItem, Effect, PendingItems};

/// The action of the overflow records, which list the items that do not fit in a bulk change's main record.
const OVERFLOW_ACTION: &str = "bulk change";

/// Longer names are truncated in the log.
const MAX_NAME_CHARS: usize = 256;
/// Longer details are truncated in the log.
const MAX_DETAILS_CHARS: usize = 4096;

/// Whether the audit log is full. The flag is global because the process has a single log.
static LOG_IS_FULL: AtomicBool = AtomicBool::new(false);

/// The audit record of a requested change, stored in the request's extensions.
#[derive(Debug, Clone)]
pub(crate) struct Record {
    action: &'static str,
    /// The name of the affected identity, policy, CA, group or node.
    name: String,
    /// New values, granted permissions and the like; never a secret.
    details: Option<String>,
    /// The affected hub, or `None` for a cluster-wide change.
    hub: Option<String>,
    /// The policy or device whose credential was accepted.
    by: Option<String>,
    peer: String,
    counts: Option<Counts>,
    /// The items of a bulk change, which are logged as the record's details.
    items: Vec<ChangedItem>,
    is_operator_route: bool,
    /// When the request arrived. `None` for the changes of an import job.
    started: Option<Instant>,
    /// Set by [`Record::take`].
    feed: Option<Feed>,
}

/// The operations feed in which the change is also recorded.
#[derive(Debug, Clone)]
struct Feed {
    monitor: Monitor,
    /// The edge of the changed hub, or of the first hub for a cluster-wide change.
    edge: Edge,
    of_cluster: bool,
}

/// Creates the audit records of import jobs, which have no request.
#[derive(Debug, Clone)]
pub(crate) struct JobAudit {
    monitor: Monitor,
    /// The node's edge.
    edge: Edge,
}

/// The policy or device whose credential was accepted. It is stored in the request's extensions.
#[derive(Debug)]
pub(crate) struct AuthenticatedCaller(pub(crate) String);

/// The outcome counts of a bulk change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Counts {
    succeeded: u64,
    failed: u64,
}

/// A guard that writes the audit line, even if the client disconnects before the response.
pub(crate) struct PendingRecord(HttpRequest);

/// Why a change was not made.
struct Refusal {
    code: String,
    number: Option<u32>,
    tracking: String,
    reason: Option<String>,
}

/// Sets whether the audit log is full. While it is, audited requests are refused.
pub fn set_audit_log_full(is_full: bool) {
    LOG_IS_FULL.store(is_full, Ordering::Relaxed);
}

/// Fails with ServiceUnavailable while the log has no room for the line of an audited request.
pub(crate) fn check_capacity() -> Result<(), ApiError> {
    if !LOG_IS_FULL.load(Ordering::Relaxed) {
        return Ok(());
    }
    let text = "the audit log of this node cannot be written, so nothing was changed: use another node, or fix the log output";
    Err(ApiError::new(ErrorCode::ServiceUnavailable, text))
}

// === impl JobAudit ===

impl JobAudit {
    pub(crate) fn new(edge: Edge) -> Self {
        Self {
            monitor: Monitor::default(),
            edge,
        }
    }

    pub(crate) fn edge_of(&self, hub: &HubClient) -> Option<Edge> {
        let mut edges = self.edge.all_hubs().into_iter();
        edges.find(|edge| edge.cluster_hub().id() == hub.cluster_hub().id())
    }

    /// Logs the items that a job has changed.
    pub(crate) fn write(&self, hub: &HubClient, job: &str, items: &[ChangedItem]) {
        let edge = self.edge_of(hub);
        let record = Record {
            action: "import job",
            name: String::new(),
            details: None,
            hub: Some(hub.cluster_hub().label()),
            by: Some(format!("job {job}")),
            peer: String::new(),
            counts: None,
            items: Vec::new(),
            is_operator_route: false,
            started: None,
            feed: edge.map(|edge| Feed {
                monitor: self.monitor.clone(),
                edge,
                of_cluster: false,
            }),
        };
        record.write_items(items);
    }
}

// === impl Record ===

impl Record {
    /// Attaches an audit record for `action` to the request.
    pub(crate) fn begin_action(
        request: &HttpRequest,
        action: &'static str,
        name: &str,
    ) -> PendingRecord {
        let record = Record {
            action,
            name: shortened(name),
            details: None,
            hub: None,
            by: None,
            peer: peer(request),
            counts: None,
            items: Vec::new(),
            is_operator_route: false,
            started: Some(Instant::now()),
            feed: None,
        };
        request.extensions_mut().insert(record);
        PendingRecord(request.clone())
    }

    /// Records the authenticated caller: a policy, a user, or the device in the path.
    pub(crate) fn set_caller(request: &HttpRequest, principal: Option<&Principal>, device: &str) {
        let by = match principal {
            Some(principal) => match principal.customers() {
                Some(customers) => customers.attribute(&caller_name(principal)),
                None => caller_name(principal),
            },
            None => format!("device {}", shortened(device)),
        };
        update_record(request, |record| record.by = Some(by.clone()));
        request.extensions_mut().insert(AuthenticatedCaller(by));
    }

    /// Marks an operator route, whose change is cluster-wide unless a hub is named.
    pub(crate) fn mark_operator_route(request: &HttpRequest) {
        update_record(request, |record| record.is_operator_route = true);
    }

    pub(crate) fn set_hub(request: &HttpRequest, hub: &str) {
        update_record(request, |record| record.hub = Some(hub.to_owned()));
    }

    /// Records the name of the affected object, for routes whose path does not contain it.
    pub(crate) fn set_subject(request: &HttpRequest, name: &str) {
        update_record(request, |record| record.name = shortened(name));
    }

    /// Records the new values. They must contain no secret.
    pub(crate) fn set_details(request: &HttpRequest, details: &str) {
        let details = format!("{details:.MAX_DETAILS_CHARS$}");
        update_record(request, |record| record.details = Some(details));
    }

    /// Records how many items of a bulk change succeeded and failed.
    pub(crate) fn set_counts(request: &HttpRequest, succeeded: usize, failed: usize) {
        let succeeded = succeeded as u64;
        let failed = failed as u64;
        update_record(request, |record| {
            record.counts = Some(Counts { succeeded, failed });
        });
    }

    /// Records the items of a bulk change. Call it before the change too, in case the client disconnects.
    pub(crate) fn set_items(request: &HttpRequest, items: Vec<ChangedItem>) {
        update_record(request, |record| record.items = items);
    }

    /// Sets the items that [`Record::end`] lists.
    pub(crate) fn with_items(self, items: Vec<ChangedItem>) -> Self {
        Self { items, ..self }
    }

    /// Logs the finished items of a change that is still running.
    pub(crate) fn write_items(&self, items: &[ChangedItem]) {
        self.write_parts(items::lists(items), "done");
    }

    fn write_parts(&self, lists: Vec<String>, result: &'static str) {
        for list in lists {
            let part = Record {
                action: OVERFLOW_ACTION,
                name: self.action.to_owned(),
                details: Some(list),
                counts: None,
                ..self.clone()
            };
            part.write_line(result, None, None);
        }
    }

    /// Takes the record out of the request, for a task that outlives the handler and writes the line itself.
    pub(crate) fn take(request: &HttpRequest) -> Option<Record> {
        let mut record: Record = request.extensions_mut().remove()?;
        record.feed = record.feed(request);
        Some(record)
    }

    /// Returns the feed for this record, or `None` for an unauthenticated request that names no hub.
    fn feed(&self, request: &HttpRequest) -> Option<Feed> {
        let shared = request.app_data::<web::Data<Shared>>()?;
        let node = &shared.state.edge;
        let selected = request.extensions().get::<Edge>().cloned();
        let hub = selected.or_else(|| node.named(self.hub.as_deref()?).ok());
        let of_cluster = hub.is_none();
        (!of_cluster || self.is_operator_route || self.by.is_some()).then(|| Feed {
            monitor: shared.monitor.clone(),
            edge: hub.unwrap_or_else(|| node.clone()),
            of_cluster,
        })
    }

    /// Writes the line for a change with a streamed response. `abort_reason` is set if the change was aborted.
    pub(crate) fn end(mut self, succeeded: u64, failed: u64, abort_reason: Option<&str>) {
        self.counts = Some(Counts { succeeded, failed });
        let result = abort_reason.map_or_else(|| self.result(), |_| "broken off");
        self.write(result, None, abort_reason);
    }

    fn result(&self) -> &'static str {
        match self.counts {
            Some(Counts { failed: 0, .. }) | None => "done",
            Some(Counts { succeeded: 0, .. }) => "refused",
            Some(_) => "done in part",
        }
    }

    fn write(mut self, result: &'static str, refused: Option<&Refusal>, reason: Option<&str>) {
        let mut lists = items::lists(&std::mem::take(&mut self.items));
        self.details = self.details.take().or_else(|| lists.pop());
        self.write_parts(lists, result);
        self.write_line(result, refused, reason);
    }

    fn write_line(&self, result: &'static str, refused: Option<&Refusal>, reason: Option<&str>) {
        let reason = refused
            .and_then(|refused| refused.reason.as_deref())
            .or(reason);
        let name = Some(self.name.as_str()).filter(|name| !name.is_empty());
        tracing::info!(
            target: "audit",
            name,
            details = self.details.as_deref(),
            result,
            by = self.by.as_deref().unwrap_or("nobody known"),
            peer = self.peer,
            hub = self.hub.as_deref(),
            succeeded = self.counts.map(|counts| counts.succeeded),
            failed = self.counts.map(|counts| counts.failed),
            code = refused.map(|refused| refused.code.as_str()),
            tracking = refused.map(|refused| refused.tracking.as_str()),
            reason,
            "{}",
            self.action
        );
        let Some(feed) = &self.feed else {
            return;
        };
        let change = Change {
            action: self.action,
            name: self.name.clone(),
            details: self.details.clone(),
            result,
            by: self.by.clone(),
            peer: self.peer.clone(),
            counts: self.counts.map(|counts| (counts.succeeded, counts.failed)),
            code: refused.and_then(|refused| refused.number),
            tracking_id: refused.map(|refused| refused.tracking.clone()),
            reason: reason.map(str::to_owned),
            of_cluster: feed.of_cluster,
        };
        feed.monitor
            .record_change_since(&feed.edge, change, self.started);
    }
}

// === impl PendingRecord ===

impl PendingRecord {
    /// Writes the line, unless a task has taken the record.
    pub(crate) fn complete(self, outcome: &HandlerResult) {
        let Some(mut record) = Record::take(&self.0) else {
            return;
        };
        match Refusal::of(outcome) {
            None => {
                let result = record.result();
                record.write(result, None, None);
            }
            Some(refused) => {
                // Without counts, the request failed as a whole and the items are only those requested.
                if record.counts.is_none() {
                    let number = refused.number.unwrap_or_default();
                    let requested = std::mem::take(&mut record.items).into_iter();
                    record.items = requested
                        .filter_map(|item| item.after_failure(number))
                        .collect();
                }
                let result = match record.counts {
                    Some(_) => record.result(),
                    None => "refused",
                };
                record.write(result, Some(&refused), None);
            }
        }
    }
}

impl Drop for PendingRecord {
    fn drop(&mut self) {
        if let Some(record) = Record::take(&self.0) {
            let reason = "the client disconnected before the response";
            record.write("unknown", None, Some(reason));
        }
    }
}

// === impl Refusal ===

impl Refusal {
    fn of(outcome: &HandlerResult) -> Option<Self> {
        match outcome {
            Err(error) => Some(Refusal {
                code: error.code().name.to_owned(),
                number: Some(error.code().number),
                tracking: error.tracking().id(),
                reason: Some(error.to_string()),
            }),
            Ok(response) => {
                let header = |name| {
                    let value = response.headers().get(name)?;
                    Some(value.to_str().ok()?.to_owned())
                };
                let code = header(ERROR_CODE_HEADER)?;
                let known = ErrorCode::ALL.iter().find(|known| known.name() == code);
                Some(Refusal {
                    number: known.map(|known| known.number()),
                    code,
                    tracking: header(REQUEST_ID_HEADER)?,
                    reason: None,
                })
            }
        }
    }
}

/// Formats the caller: a policy by name, or a user by subject and issuer. A user's display name comes last, because
/// users can choose it.
fn caller_name(principal: &Principal) -> String {
    let Some(user) = principal.user() else {
        return format!("policy {}", principal.policy);
    };
    let identity = format!("user {} at {}", shortened(&user.subject), user.issuer_url);
    if user.name.is_empty() {
        return identity;
    }
    format!("{identity} ({})", shortened(&user.name))
}

fn update_record(request: &HttpRequest, update: impl FnOnce(&mut Record)) {
    if let Some(record) = request.extensions_mut().get_mut() {
        update(record);
    }
}

fn shortened(name: &str) -> String {
    format!("{name:.MAX_NAME_CHARS$}")
}

#[cfg(test)]
mod tests;
