//! Applies the lines of a dry run to copies of the stored identities.

use std::collections::{BTreeMap, VecDeque};

use roost_actors::PutMode;
use roost_actors::client::{BulkOperation, HubClient, OmittedFields};
use roost_broker::LoginChange;
use roost_model::identity::{EDGE_AGENT, EDGE_HUB};
use roost_model::plain::Login;
use roost_model::twin::{TwinLimits, TwinUpdate, TwinUpdateError};
use roost_model::{ETag, ErrorCode, Identity, Precondition, Timestamp, Twin};
use roost_service::prelude::*;

use super::fields::FieldChanges;
use super::stored::{State, Stored};
use crate::dto::ImportAction;
use crate::error::ApiError;
use crate::import::similar_tags::SimilarTags;

/// The memory for the results of earlier lines. A line about an identity whose result has been evicted is compared
/// with the stored identity.
const MAX_RESULT_BYTES: usize = 16 << 20;
/// The estimated size of a result without its twin.
const ENTRY_BYTES: usize = 1024;

/// A line that has passed the checks that need no stored identity.
#[derive(Debug)]
pub(super) struct Line {
    pub(super) operation: BulkOperation,
    pub(super) omitted: OmittedFields,
    pub(super) login: Option<LoginChange>,
    /// Whether the credentials in `operation` come from the line, as opposed to being generated.
    pub(super) has_credentials: bool,
}

/// What a line would do.
#[derive(Debug)]
pub(super) struct Change {
    pub(super) action: ImportAction,
    pub(super) fields: FieldChanges,
}

/// The results of the most recent lines, which later lines see in place of the stored identities.
#[derive(Debug, Default)]
pub(super) struct Simulation {
    results: BTreeMap<Identity, Entry>,
    /// The identity and size of each result, oldest first.
    order: VecDeque<(Identity, usize)>,
    bytes: usize,
    /// Whether `results` has every line since the start of the file.
    is_complete: bool,
    pub(super) similar_tags: SimilarTags,
}

#[derive(Debug)]
struct Entry {
    /// `None` if the identity would be deleted.
    state: Option<State>,
    /// Whether a line has deleted the stored identity, and with it its login and modules.
    was_deleted: bool,
}

impl Simulation {
    pub(super) fn new(is_at_first_line: bool) -> Self {
        Self {
            is_complete: is_at_first_line,
            ..Self::default()
        }
    }

    /// Returns what the line would change, or the error with which it would fail.
    pub(super) fn apply(
        &mut self,
        hub: &HubClient,
        stored: &Stored,
        line: Line,
    ) -> Result<Change, ApiError> {
        let identity = line.operation.identity().clone();
        let before = self.find(stored, &identity);
        let has_credentials = line.has_credentials;
        if before.is_none() {
            self.check_creation(stored, &line.operation)?;
        }
        let after = state_after(hub, before.as_ref(), line)?;
        let (action, fields) = match (&before, &after) {
            (_, None) => (ImportAction::Delete, FieldChanges::default()),
            (None, Some(after)) => (
                ImportAction::Create,
                FieldChanges::between(None, after, has_credentials),
            ),
            (Some(before), Some(after)) => (
                ImportAction::Update,
                FieldChanges::between(Some(before), after, has_credentials),
            ),
        };
        if let (Some(before), Some(after)) = (&before, &after) {
            let [old, new] = [before, after]
                .map(|it| serde_json::to_value(it.twin.view().tags).unwrap_or_default());
            self.similar_tags.check("", &old, &new);
        }
        self.insert(identity, after);
        Ok(Change { action, fields })
    }

    /// Evicts the oldest results. It is called between batches, because a batch reads the stored identities once.
    pub(super) fn trim(&mut self) {
        while self.bytes > MAX_RESULT_BYTES
            && let Some((identity, bytes)) = self.order.pop_front()
        {
            self.results.remove(&identity);
            self.bytes -= bytes;
            self.is_complete = false;
        }
    }

    fn find(&self, stored: &Stored, identity: &Identity) -> Option<State> {
        let device = self.results.get(&Identity::device(identity.device.clone()));
        let stored = stored
            .get(identity)
            .filter(|_| !device.is_some_and(|device| device.was_deleted));
        let Some(entry) = self.results.get(identity) else {
            return stored.cloned();
        };
        let mut state = entry.state.clone()?;
        state.login = state.login.or_else(|| stored?.login.clone());
        Some(state)
    }

    fn insert(&mut self, identity: Identity, state: Option<State>) {
        let twin = state.as_ref().and_then(|state| state.twin.bytes());
        let bytes = ENTRY_BYTES + twin.map_or(0, |twin| twin.len());
        let previous = self.results.get(&identity);
        let was_deleted = state.is_none() || previous.is_some_and(|entry| entry.was_deleted);
        if state.is_none() && !identity.is_module() {
            // A device's modules follow it in the map.
            let later = self.results.range_mut(identity.clone()..);
            for (_, entry) in later.take_while(|(other, _)| other.device == identity.device) {
                entry.state = None;
            }
        }
        self.bytes += bytes;
        self.order.push_back((identity.clone(), bytes));
        self.results.insert(identity, Entry { state, was_deleted });
    }

    /// Fails unless the operation would create its identity, which does not exist.
    fn check_creation(&self, stored: &Stored, operation: &BulkOperation) -> Result<(), ApiError> {
        let identity = operation.identity();
        let device = Identity::device(identity.device.clone());
        let device_state = self.find(stored, &device);
        // The hub creates these modules together with an Edge device.
        let is_runtime_module = device_state
            .as_ref()
            .is_some_and(|state| state.record.iot_edge)
            && identity
                .module
                .as_ref()
                .is_some_and(|module| [EDGE_AGENT, EDGE_HUB].contains(&module.as_str()));
        match operation {
            BulkOperation::Put { mode, .. } if *mode != PutMode::Update || is_runtime_module => {}
            _ => return Err(not_found(identity)),
        }
        let is_known = self.is_complete || self.results.contains_key(&device);
        if identity.is_module() && device_state.is_none() && is_known {
            return Err(not_found(&device));
        }
        let allowed = identity.check_new();
        allowed.map_err(|reason| ApiError::invalid(reason.to_string()))
    }
}

/// Returns the identity as the line would leave it, or `None` if it would be deleted.
fn state_after(
    hub: &HubClient,
    before: Option<&State>,
    line: Line,
) -> Result<Option<State>, ApiError> {
    let limits = TwinLimits::from(&hub.limits());
    let record = before.map(|state| &state.record);
    let etag = record.map(|record| record.etag);
    let twin_etag = before.map(|state| state.twin.view().etag);
    let (record, update) = match line.operation {
        BulkOperation::Delete { precondition, .. } => {
            return check_etag("eTag", precondition, etag).map(|()| None);
        }
        BulkOperation::UpdateTwin {
            identity,
            precondition,
            tags,
            desired,
        } => {
            check_etag("twinETag", precondition, twin_etag)?;
            let update = TwinUpdate {
                tags,
                desired,
                reported: None,
            };
            (record.ok_or_else(|| not_found(&identity))?.clone(), update)
        }
        BulkOperation::Put { draft, mode, .. } if mode == PutMode::Create && before.is_some() => {
            return Err(already_exists(&draft.identity));
        }
        BulkOperation::Put {
            draft,
            precondition,
            twin,
            ..
        } => {
            check_etag("eTag", precondition, etag)?;
            if let Some(twin) = &twin {
                check_etag("twinETag", twin.precondition, twin_etag)?;
            }
            let update = twin.map(|twin| twin.update).unwrap_or_default();
            (hub.preview_identity(*draft, line.omitted, record)?, update)
        }
    };
    let twin = before.map(|state| state.twin.clone()).unwrap_or_default();
    let login = before.and_then(|state| state.login.clone());
    Ok(Some(State {
        record,
        twin: twin_after(twin, &update, limits)?,
        login: login_after(login, line.login),
    }))
}

fn twin_after(twin: Twin, update: &TwinUpdate, limits: TwinLimits) -> Result<Twin, ApiError> {
    if update.is_empty() {
        return Ok(twin);
    }
    match update.apply(&twin.view(), Timestamp::NEVER, limits) {
        Ok(updated) => Twin::new(updated.bytes.into()).map_err(ApiError::internal),
        Err(TwinUpdateError::TooLarge(error)) => Err(ApiError::new(
            ErrorCode::MessageTooLarge,
            format!("the twin's {error}"),
        )),
        Err(error) => Err(ApiError::internal(error)),
    }
}

fn login_after(login: Option<Login>, change: Option<LoginChange>) -> Option<Login> {
    let Some(change) = change else {
        return login;
    };
    let (profile, primary, secondary) = login.map_or((None, None, None), |login| {
        (login.profile, login.primary, login.secondary)
    });
    Some(Login {
        profile: change.profile.unwrap_or(profile),
        primary: change.primary.unwrap_or(primary),
        secondary: change.secondary.unwrap_or(secondary),
    })
}

/// Checks a precondition. As in an import, it does not apply to an identity that is being created.
fn check_etag(field: &str, condition: Precondition, current: Option<ETag>) -> Result<(), ApiError> {
    if current.is_none() || condition.allows(current) {
        return Ok(());
    }
    let text = format!("{field} does not match the stored one");
    Err(ApiError::new(ErrorCode::PreconditionFailed, text))
}

fn not_found(identity: &Identity) -> ApiError {
    let code = if identity.is_module() {
        ErrorCode::ModuleNotFound
    } else {
        ErrorCode::DeviceNotFound
    };
    ApiError::new(code, format!("{identity} is not registered"))
}

fn already_exists(identity: &Identity) -> ApiError {
    let code = if identity.is_module() {
        ErrorCode::ModuleAlreadyExistsOnDevice
    } else {
        ErrorCode::DeviceAlreadyExists
    };
    ApiError::new(code, format!("{identity} is already registered"))
}
