//! Recent errors of devices ("troubles"), kept for diagnosis.
//!
//! ```text
//!  edge:   connection, message or request refused ─┐
//!  leader: session taken over by another client ───┴► this node's tables ◄── every node is asked ◄── HubClient
//! ```
//!
//! A node keeps its own observations in memory, for a day. The tables are bounded and drop their
//! oldest entries, so that guessing ids or keys cannot make them grow.

pub(crate) mod log;

use std::sync::Arc;

use parking_lot::Mutex;
use roost_model::{ErrorCode, Identity, Timestamp};

use super::{Context, ServeAtNode};
use crate::wire::reply::ReplyPort;
use crate::wire::trouble::{ReadTroubles, SHARED_IDENTITY_THRESHOLD, Trouble, TroubleKind};
use log::{Occurrence, TroubleLog};

/// The maximum number of identities whose errors a node keeps.
const MAX_IDENTITIES: usize = 4096;
/// The maximum number of ids that a node keeps for clients that were refused before the registry was read.
const MAX_CLAIMED_IDS: usize = 256;

/// The device errors that this node has seen.
#[derive(Debug)]
pub(crate) struct Troubles {
    refusals: Mutex<TroubleLog>,
    claims: Mutex<TroubleLog>,
    takeovers: Mutex<TroubleLog>,
}

// === impl Troubles ===

impl Default for Troubles {
    fn default() -> Troubles {
        Troubles {
            refusals: Mutex::new(TroubleLog::new(MAX_IDENTITIES)),
            claims: Mutex::new(TroubleLog::new(MAX_CLAIMED_IDS)),
            takeovers: Mutex::new(TroubleLog::new(MAX_IDENTITIES)),
        }
    }
}

impl Troubles {
    /// Records a refusal, unless the identity does not exist, its session is over, or the error is
    /// transient.
    pub(crate) fn refused(&self, identity: &Identity, occurrence: Occurrence<'_>, now: Timestamp) {
        let code = occurrence.code;
        let is_ignored = matches!(
            code,
            ErrorCode::DeviceNotFound
                | ErrorCode::ModuleNotFound
                | ErrorCode::ConnectionForcefullyClosedOnNewConnection
        );
        if !is_ignored && !code.is_transient() {
            self.refusals.lock().record(identity, occurrence, now);
        }
    }

    /// Records a refusal under a claimed identity, which may not exist.
    pub(crate) fn record_claim_refusal(
        &self,
        identity: &Identity,
        occurrence: Occurrence<'_>,
        now: Timestamp,
    ) {
        self.claims.lock().record(identity, occurrence, now);
    }

    /// Attaches the log's `tracking_id` to the identity's latest refusal with `code`.
    pub(crate) fn set_tracking_id(&self, identity: &Identity, code: ErrorCode, tracking_id: &str) {
        self.refusals
            .lock()
            .set_tracking_id(identity, code, tracking_id);
    }

    /// Records that a client took over the identity's session, and logs a warning if that happens often.
    pub(crate) fn record_takeover(&self, identity: &Identity, now: Timestamp) {
        let occurrence = Occurrence {
            kind: TroubleKind::TakenOver,
            code: ErrorCode::ConnectionForcefullyClosedOnNewConnection,
            reason: "another client connected with its identity",
            tracking_id: None,
        };
        let count = {
            let mut takeovers = self.takeovers.lock();
            takeovers.record(identity, occurrence, now);
            takeovers.due_for_warning(identity, SHARED_IDENTITY_THRESHOLD, now)
        };
        if let Some(count) = count {
            tracing::warn!(
                %identity,
                "taken over {count} times in the last minute: two clients use this identity"
            );
        }
    }

    /// Returns the errors that this node has recorded for an identity.
    pub(crate) fn of(&self, identity: &Identity, now: Timestamp) -> Vec<Trouble> {
        [&self.refusals, &self.claims, &self.takeovers]
            .into_iter()
            .flat_map(|log| log.lock().of(identity, now))
            .collect()
    }
}

/// Merges an identity's errors from several nodes, newest first. Occasional takeovers are omitted.
pub fn merge_troubles(all: impl IntoIterator<Item = Trouble>) -> Vec<Trouble> {
    let mut merged: Vec<Trouble> = Vec::new();
    for trouble in all {
        let is_same_error =
            |entry: &&mut Trouble| entry.kind == trouble.kind && entry.code == trouble.code;
        match merged.iter_mut().find(is_same_error) {
            Some(existing) => existing.merge(trouble),
            None => merged.push(trouble),
        }
    }
    merged.retain(|entry| entry.kind != TroubleKind::TakenOver || entry.is_shared_identity());
    merged.sort_by_key(|entry| std::cmp::Reverse(entry.last_at));
    merged
}

impl ServeAtNode for ReadTroubles {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let now = context.cluster.clock().now();
        reply.send(context.troubles.of(&self.identity, now));
    }
}

#[cfg(test)]
mod tests;
