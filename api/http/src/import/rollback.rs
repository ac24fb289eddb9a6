//! Refuses the lines of an import that could undo a revocation.
//!
//! The hub cannot tell a new key from one that was replaced because it had leaked. A line therefore neither enables an
//! existing device nor gives an existing identity another credential, unless the import is forced or the line is
//! conditional on the identity's current ETag.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::{StreamExt as _, stream};
use roost_actors::PutMode;
use roost_actors::client::{BulkOperation, HubClient, HubError};
use roost_model::plain::Login;
use roost_model::{
    Authentication, DeviceId, ErrorCode, Identity, IdentityRecord, Precondition, Status, Timestamp,
};
use tokio::time::Instant;

use super::parsed_line::ParsedLine;
use crate::error::ApiError;

/// The number of lines whose stored identities are read together.
pub(super) const CONCURRENT_READS: usize = 256;
/// Further deletions are forgotten, so that a line that creates such an identity again may be refused.
const MAX_DELETIONS: usize = 200_000;
/// How long a read is tried while its partition has no leader.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Checks the lines of one import, in order.
#[derive(Debug)]
pub(super) struct RollbackGuard {
    allows_all: bool,
    started_at: Timestamp,
    /// The identities that earlier lines delete. The registry may still have them.
    deleted: BTreeSet<Identity>,
    /// The device of the last refused line. In an export, its modules follow it.
    refused: Option<DeviceId>,
}

/// An existing identity, with its login if the line has one.
type Stored = (IdentityRecord, Option<Login>);

impl RollbackGuard {
    /// An import into an empty hub has nothing to undo, and is spared the reads.
    pub(super) async fn new(hub: &HubClient, is_forced: bool) -> Self {
        let is_empty = async || {
            hub.statistics()
                .await
                .is_ok_and(|all| all.total_devices == 0)
        };
        Self {
            allows_all: is_forced || is_empty().await,
            started_at: hub.context.cluster.clock().now(),
            deleted: BTreeSet::new(),
            refused: None,
        }
    }

    /// Replaces each line that must not run with its error.
    pub(super) async fn check(
        &mut self,
        hub: &HubClient,
        lines: Vec<&mut Result<ParsedLine, ApiError>>,
    ) {
        if self.allows_all {
            return;
        }
        let mut reads = Vec::new();
        for line in &lines {
            let line = line.as_ref().ok().filter(|line| needs_check(line));
            let named = line.map(|line| (line.operation.identity().clone(), line.login.is_some()));
            reads.push(read(hub.clone(), named));
        }
        let stored: Vec<_> = stream::iter(reads)
            .buffered(CONCURRENT_READS)
            .collect()
            .await;
        for (line, stored) in lines.into_iter().zip(stored) {
            if let Ok(parsed) = line
                && let Err(error) = self.check_line(parsed, stored)
            {
                *line = Err(error);
            }
        }
    }

    fn check_line(
        &mut self,
        line: &mut ParsedLine,
        stored: Result<Option<Stored>, HubError>,
    ) -> Result<(), ApiError> {
        let identity = &line.operation.identity().clone();
        if matches!(line.operation, BulkOperation::Delete { .. }) {
            if self.deleted.len() < MAX_DELETIONS {
                self.deleted.insert(identity.clone());
            }
            return Ok(());
        }
        let device = Identity::device(identity.device.clone());
        if self.deleted.contains(identity) || self.deleted.contains(&device) {
            return Ok(());
        }
        let follows_refusal =
            identity.is_module() && self.refused.as_ref() == Some(&identity.device);
        let cause = match stored? {
            Some(stored) => {
                let cause = self.rollback(line, &stored);
                line.omit_unchanged(&stored.0, stored.1.as_ref());
                cause
            }
            None if follows_refusal && line.has_credentials() => {
                Some("belongs to a device whose line was refused")
            }
            None => None,
        };
        let Some(cause) = cause else {
            return Ok(());
        };
        if !identity.is_module() {
            self.refused = Some(identity.device.clone());
        }
        Err(ApiError::new(
            ErrorCode::GenericConflict,
            format!("{identity} {cause}; if that is intended, import with --force (force=true)"),
        ))
    }

    /// Returns how the line could undo a revocation.
    fn rollback(&self, line: &ParsedLine, (record, login): &Stored) -> Option<&'static str> {
        let BulkOperation::Put { draft, .. } = &line.operation else {
            return None;
        };
        if enables(line) && !record.is_enabled() {
            return Some("is disabled, and the line would enable it");
        }
        // The hub creates the modules of a gateway and of its deployments itself, before their lines are read.
        let is_placeholder = record.managed_by.is_some()
            && record.connection_state_updated_at == Timestamp::NEVER
            && !matches!(line.generation, Ok(Some(generation)) if generation == record.generation)
            && self.refused.as_ref() != Some(&record.identity.device);
        if is_placeholder || record.created_at >= self.started_at {
            return None;
        }
        let adds_password = line.login.iter().zip(login).any(|(change, login)| {
            let mut hashes = change.primary.iter().chain(&change.secondary).flatten();
            hashes.any(|new| !login.passwords().any(|known| known == new))
        });
        let new = draft.authentication.as_ref();
        (adds_password || new.is_some_and(|new| adds_credential(new, &record.authentication)))
            .then_some("has other credentials, and those of the line may have been revoked")
    }
}

/// Returns whether the line's effect depends on what is stored.
fn needs_check(line: &ParsedLine) -> bool {
    let BulkOperation::Put {
        mode, precondition, ..
    } = &line.operation
    else {
        return false;
    };
    *mode != PutMode::Create
        && !matches!(precondition, Precondition::Matches(_))
        && (enables(line) || line.has_credentials() || line.login.is_some())
}

fn enables(line: &ParsedLine) -> bool {
    matches!(&line.operation, BulkOperation::Put { draft, .. }
        if draft.status == Status::Enabled && !line.omitted.status && !draft.identity.is_module())
}

/// Returns whether `new` accepts a credential that `old` does not.
fn adds_credential(new: &Authentication, old: &Authentication) -> bool {
    match (new, old) {
        (Authentication::None, _) => false,
        (Authentication::Sas(new), Authentication::Sas(old)) => {
            new.both().iter().any(|key| !old.both().contains(key))
        }
        (Authentication::SelfSigned(new), Authentication::SelfSigned(old)) => {
            let mut thumbprints = new.primary.iter().chain(&new.secondary);
            thumbprints.any(|thumbprint| !old.contains(thumbprint))
        }
        _ => new != old,
    }
}

/// Reads the named identity, and its login if the flag is set.
async fn read(hub: HubClient, named: Option<(Identity, bool)>) -> Result<Option<Stored>, HubError> {
    let Some((identity, with_login)) = named else {
        return Ok(None);
    };
    let deadline = Instant::now() + READ_TIMEOUT;
    let record = loop {
        match hub.identity(&identity).await {
            Ok(view) => break view.record,
            Err(error) if error.is_transient() && Instant::now() < deadline => {}
            Err(error) => {
                return match error.code() {
                    ErrorCode::DeviceNotFound | ErrorCode::ModuleNotFound => Ok(None),
                    _ => Err(error),
                };
            }
        }
    };
    if !with_login {
        return Ok(Some((record, None)));
    }
    Ok(Some((record, hub.login(&identity.device).await?.login)))
}
