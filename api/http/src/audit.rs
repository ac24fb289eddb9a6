//! The audit log: a line for every request that changes a hub or the cluster.
//!
//! ```text
//!  dispatch ─ begin_action ─► guard: by whom ─► handler: what the path does not say ─► a line
//! ```
//!
//! All lines have the target `audit`. Daily traffic (telemetry, messages, twins, methods, checkpoints) writes none.
//! Neither do reads, except those of a policy's keys, and backups and exports, which contain every device's.

use std::sync::atomic::{AtomicBool, Ordering};

use actix_web::{HttpMessage, HttpRequest, web};
use roost_edge::{Edge, Principal};
use roost_model::ErrorCode;
use roost_monitor::{Change, Monitor};

use crate::error::{ApiError, ERROR_CODE_HEADER, REQUEST_ID_HEADER};
use crate::headers::peer;
use crate::respond::Answer;
use crate::state::Shared;

/// Characters of a name in a line.
const LONGEST: usize = 256;
/// Characters of the details in a line.
const LONGEST_DETAILS: usize = 4096;

/// One for the process, as its log is.
static LOG_IS_FULL: AtomicBool = AtomicBool::new(false);

/// A change that is asked for, as its line will tell it. It travels with the request.
#[derive(Debug, Clone)]
pub(crate) struct Record {
    action: &'static str,
    /// Of the identity, policy, authority, group or node.
    name: String,
    /// New values, granted permissions and the like; never a secret.
    details: Option<String>,
    /// None for a change of the cluster.
    hub: Option<String>,
    /// The policy or device whose credential was accepted.
    by: Option<String>,
    peer: String,
    counts: Option<Counts>,
    is_operators: bool,
    /// Known once the record has left its request.
    feed: Option<Feed>,
}

/// The feed of operations that also gets the change.
#[derive(Debug, Clone)]
struct Feed {
    monitor: Monitor,
    /// Of the changed hub; of the first one for a change of the cluster.
    edge: Edge,
    of_cluster: bool,
}

/// The policy or device whose credential was accepted, kept with every request.
#[derive(Debug)]
pub(crate) struct Accepted(pub(crate) String);

/// How the parts of a change came out that has many.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Counts {
    succeeded: u64,
    failed: u64,
}

/// Writes the line at the end, also when the client goes away before it has its answer.
pub(crate) struct Pending(HttpRequest);

/// Why a change was not made.
struct Refused {
    code: String,
    number: Option<u32>,
    tracking: String,
    reason: Option<String>,
}

/// Refuses or admits again the requests that write an audit line. The process calls it when its log has no room for
/// more of them.
pub fn set_audit_log_full(is_full: bool) {
    LOG_IS_FULL.store(is_full, Ordering::Relaxed);
}

/// Errors: ServiceUnavailable while the log has no room for the line of an audited request.
pub(crate) fn check_room() -> Result<(), ApiError> {
    if !LOG_IS_FULL.load(Ordering::Relaxed) {
        return Ok(());
    }
    let text = "the audit log of this node cannot be written, so nothing was changed: ask another node, or repair the output of the log";
    Err(ApiError::new(ErrorCode::ServiceUnavailable, text))
}

// === impl Record ===

impl Record {
    /// Notes what a request is about to change.
    pub(crate) fn begin_action(request: &HttpRequest, action: &'static str, name: &str) -> Pending {
        let record = Record {
            action,
            name: shortened(name),
            details: None,
            hub: None,
            by: None,
            peer: peer(request),
            counts: None,
            is_operators: false,
            feed: None,
        };
        request.extensions_mut().insert(record);
        Pending(request.clone())
    }

    /// Notes whose credential was accepted: a policy's, or that of the device in the path.
    pub(crate) fn set_caller(request: &HttpRequest, principal: Option<&Principal>, device: &str) {
        let by = match principal {
            Some(principal) => format!("policy {}", principal.policy),
            None => format!("device {}", shortened(device)),
        };
        update_record(request, |record| record.by = Some(by.clone()));
        request.extensions_mut().insert(Accepted(by));
    }

    /// Notes that the route is the operator's: unless a hub is named, the change is one of the cluster.
    pub(crate) fn set_operators(request: &HttpRequest) {
        update_record(request, |record| record.is_operators = true);
    }

    /// Notes the hub that is changed.
    pub(crate) fn set_hub(request: &HttpRequest, hub: &str) {
        update_record(request, |record| record.hub = Some(hub.to_owned()));
    }

    /// Notes what the path does not say.
    pub(crate) fn set_subject(request: &HttpRequest, name: &str) {
        update_record(request, |record| record.name = shortened(name));
    }

    /// Notes the new values. They must contain no secret.
    pub(crate) fn set_details(request: &HttpRequest, details: &str) {
        let details = details.chars().take(LONGEST_DETAILS).collect();
        update_record(request, |record| record.details = Some(details));
    }

    /// Notes how many parts of the change were made.
    pub(crate) fn set_counts(request: &HttpRequest, succeeded: usize, failed: usize) {
        let (succeeded, failed) = (succeeded as u64, failed as u64);
        update_record(request, |record| {
            record.counts = Some(Counts { succeeded, failed });
        });
    }

    /// Takes the record out of the request, for a task that outlives the handler and writes the line itself.
    pub(crate) fn take(request: &HttpRequest) -> Option<Record> {
        let mut record: Record = request.extensions_mut().remove()?;
        record.feed = record.feed(request);
        Some(record)
    }

    /// None for a stranger's request that names no hub.
    fn feed(&self, request: &HttpRequest) -> Option<Feed> {
        let shared = request.app_data::<web::Data<Shared>>()?;
        let node = &shared.state.edge;
        let selected = request.extensions().get::<Edge>().cloned();
        let hub = selected.or_else(|| node.named(self.hub.as_deref()?).ok());
        let of_cluster = hub.is_none();
        (!of_cluster || self.is_operators || self.by.is_some()).then(|| Feed {
            monitor: shared.monitor.clone(),
            edge: hub.unwrap_or_else(|| node.clone()),
            of_cluster,
        })
    }

    /// The line for a change that goes on after its answer has begun. `broken`: why it did not come to its end.
    pub(crate) fn end(mut self, succeeded: u64, failed: u64, broken: Option<&str>) {
        self.counts = Some(Counts { succeeded, failed });
        self.write(
            broken.map_or_else(|| self.result(), |_| "broken off"),
            None,
            broken,
        );
    }

    fn result(&self) -> &'static str {
        match self.counts {
            Some(Counts { failed: 0, .. }) | None => "done",
            Some(Counts { succeeded: 0, .. }) => "refused",
            Some(_) => "done in part",
        }
    }

    fn write(&self, result: &'static str, refused: Option<&Refused>, reason: Option<&str>) {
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
        feed.monitor.record_change(&feed.edge, change);
    }
}

// === impl Pending ===

impl Pending {
    /// Writes the line, unless a task has taken the record.
    pub(crate) fn answered(self, answer: &Answer) {
        let Some(record) = Record::take(&self.0) else {
            return;
        };
        match Refused::of(answer) {
            None => record.write(record.result(), None, None),
            Some(refused) => {
                let result = match record.counts {
                    Some(_) => record.result(),
                    None => "refused",
                };
                record.write(result, Some(&refused), None);
            }
        }
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        if let Some(record) = Record::take(&self.0) {
            let reason = "the client went away before it was answered";
            record.write("unknown", None, Some(reason));
        }
    }
}

// === impl Refused ===

impl Refused {
    fn of(answer: &Answer) -> Option<Self> {
        match answer {
            Err(error) => Some(Refused {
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
                Some(Refused {
                    number: known.map(|known| known.number()),
                    code,
                    tracking: header(REQUEST_ID_HEADER)?,
                    reason: None,
                })
            }
        }
    }
}

fn update_record(request: &HttpRequest, note: impl FnOnce(&mut Record)) {
    if let Some(record) = request.extensions_mut().get_mut() {
        note(record);
    }
}

fn shortened(name: &str) -> String {
    name.chars().take(LONGEST).collect()
}

#[cfg(test)]
mod tests;
