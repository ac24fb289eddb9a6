//! The audit log: a line for every request that changes a hub or the cluster.
//!
//! ```text
//!  dispatch ─ Record::begin ─► guard: by whom ─► handler: what the path does not say ─► a line
//! ```
//!
//! All lines have the target `audit`. Daily traffic (telemetry, messages, twins, methods, checkpoints) writes none.
//! Neither do reads, except those of a policy's keys, and backups and exports, which contain every device's.

use actix_web::http::{Method, header};
use actix_web::{HttpMessage, HttpRequest};
use roost_edge::Principal;

use crate::error::{ERROR_CODE_HEADER, REQUEST_ID_HEADER};
use crate::headers::peer;
use crate::params::Params;
use crate::respond::Answer;

/// Characters of a name in a line.
const LONGEST: usize = 256;
/// Characters of the details in a line.
const LONGEST_DETAILS: usize = 4096;

/// A change that is asked for, as its line will tell it. It travels with the request.
#[derive(Debug, Clone, PartialEq, Eq)]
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
}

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
    tracking: String,
    reason: Option<String>,
}

/// The name of the action, if the route is audited.
fn audited_action(method: &Method, template: &str, is_update: bool) -> Option<&'static str> {
    Some(match (method.as_str(), template) {
        ("POST", "/devices") => "bulk registry call",
        ("POST", "/admin/import") => "import",
        ("GET", "/admin/export") => "export",
        ("PUT", "/devices/{id}") if is_update => "update device",
        ("PUT", "/devices/{id}") => "create device",
        ("DELETE", "/devices/{id}") => "delete device",
        ("PUT", "/devices/{id}/modules/{mid}") if is_update => "update module",
        ("PUT", "/devices/{id}/modules/{mid}") => "create module",
        ("DELETE", "/devices/{id}/modules/{mid}") => "delete module",
        ("POST", "/devices/keys/regenerate") => "regenerate device keys",
        ("POST", "/twins/{id}/streams/{name}" | "/twins/{id}/modules/{mid}/streams/{name}") => {
            "request device stream"
        }
        ("DELETE", "/admin/streams/{stream}") => "close device stream",
        ("PUT", "/messages/events/consumerGroups/{cg}") => "create consumer group",
        ("DELETE", "/messages/events/consumerGroups/{cg}") => "delete consumer group",
        ("GET", "/admin/backup/hub" | "/admin/backup/record") => "back up settings",
        ("GET", "/admin/backup/partitions/{p}/rows") => "back up partition",
        ("GET", "/admin/backup/partitions/{p}/events") => "back up events",
        ("POST", "/admin/cluster/nodes") => "join node",
        ("DELETE", "/admin/cluster/nodes/{id}") => "remove node",
        ("POST", "/admin/cluster/upgrade") => "finish upgrade",
        ("POST", "/admin/cluster/key") => "replace cluster key",
        ("POST", "/admin/hubs") => "create hub",
        ("DELETE", "/admin/hubs/{name}") => "delete hub",
        ("POST", "/admin/restore") => "restore hub",
        ("POST", "/admin/hubs/{name}/rescue") => "rescue hub",
        ("PATCH", "/admin/hubs/{name}/ceilings") => "change ceilings",
        ("DELETE", "/admin/hubs/{name}/aliases/{alias}") => "remove alias",
        ("POST", "/admin/hubs/{name}/move") => "move hub",
        ("DELETE", "/admin/hubs/{name}/move") => "abort move",
        ("PUT", "/admin/hubs/{name}/addresses/{ip}") => "add address",
        ("DELETE", "/admin/hubs/{name}/addresses/{ip}") => "remove address",
        ("POST", "/admin/hubs/{name}/addresses/{ip}/move") => "move address",
        ("POST", "/admin/addresses/spread") => "spread addresses",
        ("PUT", "/admin/hub/certificate") => "put hub certificate",
        ("DELETE", "/admin/hub/certificate") => "delete hub certificate",
        ("PUT", "/admin/files/{path}") => "put file",
        ("DELETE", "/admin/files/{path}" | "/files/{path}") => "delete file",
        ("PUT", "/jobs/v2/{id}") => "create job",
        ("POST", "/jobs/v2/{id}/cancel") | ("DELETE", "/jobs/{id}") => "cancel job",
        ("POST", "/jobs/v2/{id}/pause") => "pause job",
        ("POST", "/jobs/v2/{id}/resume") => "resume job",
        ("POST", "/jobs/create") => "create import or export job",
        ("PUT", "/configurations/{id}") => "put configuration",
        ("DELETE", "/configurations/{id}") => "delete configuration",
        ("POST", "/admin/backup/hold") => "hold files for a backup",
        ("GET", "/admin/backup/partitions/{p}/files") => "back up files",
        ("PUT", "/admin/routing") => "change routing",
        ("POST", "/admin/routing/endpoints/{name}/skip") => "skip routed event",
        ("POST", "/admin/routing/endpoints/{name}/deadLetters/resend") => {
            "resend dead letters of endpoint"
        }
        ("PATCH", "/admin/hub") => "change settings",
        ("GET", "/admin/policies/{name}") => "read policy keys",
        ("PUT", "/admin/policies/{name}") => "put policy",
        ("DELETE", "/admin/policies/{name}") => "delete policy",
        ("POST", "/admin/policies/{name}/keys/{key}/regenerate") => "regenerate policy key",
        ("PUT", "/admin/certificates/{name}") => "put certificate authority",
        ("DELETE", "/admin/certificates/{name}") => "delete certificate authority",
        ("POST", "/admin/certificates/{name}/verification-code") => {
            "ask certificate authority for a proof"
        }
        ("POST", "/admin/certificates/{name}/verify") => "verify certificate authority",
        ("PUT", "/admin/certificates/{name}/crl") => "put revocation list",
        _ => return None,
    })
}

// === impl Record ===

impl Record {
    /// Notes what a request is about to change; nothing for one that changes nothing of the hub.
    pub(crate) fn begin(
        request: &HttpRequest,
        method: &Method,
        template: &str,
        params: &Params,
    ) -> Option<Pending> {
        let is_update = request.headers().contains_key(header::IF_MATCH);
        let action = audited_action(method, template, is_update)?;
        let record = Record {
            action,
            name: shortened(&params.joined()),
            details: None,
            hub: None,
            by: None,
            peer: peer(request),
            counts: None,
        };
        request.extensions_mut().insert(record);
        Some(Pending(request.clone()))
    }

    /// Notes whose credential was accepted: a policy's, or that of the device in the path.
    pub(crate) fn set_caller(request: &HttpRequest, principal: Option<&Principal>, device: &str) {
        update_record(request, |record| {
            record.by = Some(match principal {
                Some(principal) => format!("policy {}", principal.policy),
                None => format!("device {}", shortened(device)),
            });
        });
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
        request.extensions_mut().remove()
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

    fn write(&self, result: &str, refused: Option<&Refused>, reason: Option<&str>) {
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
            reason = refused.and_then(|refused| refused.reason.as_deref()).or(reason),
            "{}",
            self.action
        );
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
                tracking: error.tracking().id(),
                reason: Some(error.to_string()),
            }),
            Ok(response) => {
                let header = |name| {
                    let value = response.headers().get(name)?;
                    Some(value.to_str().ok()?.to_owned())
                };
                Some(Refused {
                    code: header(ERROR_CODE_HEADER)?,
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
