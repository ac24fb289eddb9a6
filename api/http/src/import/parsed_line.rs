//! Turns a line of an import into its registry operation.

use roost_actors::PutMode;
use roost_actors::client::{BulkOperation, HubClient, OmittedFields};
use roost_broker::{LoginChange, hash_password};
use roost_model::plain::Login;
use roost_model::routing::Secret;
use roost_model::throttle::OperationClass;
use roost_model::twin::{SectionChange, check_object_count};
use roost_model::{Action, Generation, Identity, IdentityRecord, Limits, Status};

use super::authentication::{change_thumbprints, check_has_keys};
use super::reader;
use crate::call::Caller;
use crate::dto::{ImportRequest, ThumbprintChange, UncheckedIds};
use crate::error::ApiError;
use crate::rights::check_twin;
use crate::{json, offload};

/// A line's registry operation, and the MQTT login to store after it.
#[derive(Debug)]
pub(crate) struct ParsedLine {
    pub(super) operation: BulkOperation,
    /// The fields that an existing identity keeps.
    pub(crate) omitted: OmittedFields,
    pub(super) login: Option<LoginChange>,
    /// The primary password, until its hash is in `login`.
    password: Option<Secret>,
    has_chosen_type: bool,
    thumbprint_change: Option<ThumbprintChange>,
    /// An error only if the import keeps generations: all others ignore the field.
    pub(super) generation: Result<Option<Generation>, ApiError>,
}

impl ParsedLine {
    /// Makes the line keep the stored tags that it does not name.
    pub(super) fn merge_tags(&mut self) {
        if let BulkOperation::Put {
            twin: Some(twin), ..
        } = &mut self.operation
        {
            twin.update.tags = twin.update.tags.take().map(|change| match change {
                SectionChange::Replace(patch) => SectionChange::Merge(patch),
                other => other,
            });
        }
    }

    /// Returns the identity and the change of its tags, if it may have stored ones.
    pub(super) fn tag_change(&self) -> Option<(&Identity, &SectionChange)> {
        if let BulkOperation::Put { twin, mode, .. } = &self.operation
            && *mode != PutMode::Create
            && let Some(tags) = &twin.as_ref()?.update.tags
        {
            return Some((self.operation.identity(), tags));
        }
        None
    }

    /// Returns whether the line has keys or thumbprints, or a type that needs neither.
    pub(super) fn has_credentials(&self) -> bool {
        matches!(&self.operation, BulkOperation::Put { draft, .. } if draft.authentication.is_some())
    }

    /// Returns whether the line gives its device a profile for plain MQTT.
    pub(super) fn has_profile(&self) -> bool {
        self.login
            .as_ref()
            .is_some_and(|login| login.profile.is_some())
    }

    /// Replaces the password with its hash. With `reuses_hash`, that is the stored hash if the device already has this
    /// password, so that a repeated import changes nothing.
    async fn resolve_password(
        &mut self,
        hub: &HubClient,
        reuses_hash: bool,
    ) -> Result<(), ApiError> {
        let (Some(password), Some(change)) = (self.password.take(), &mut self.login) else {
            return Ok(());
        };
        let mut stored = None;
        if reuses_hash
            && let Ok(view) = Box::pin(hub.login(&self.operation.identity().device)).await
        {
            stored = view.login;
        }
        let hash = offload::always(move || {
            let password = password.expose();
            // Argon2id is left out, because nothing would limit its memory here.
            let known = stored
                .iter()
                .flat_map(|login| login.passwords())
                .find(|hash| {
                    hash.argon2_memory_kib().is_none() && hash.verify(password.as_bytes())
                });
            let hash = known.cloned().map_or_else(|| hash_password(password), Ok);
            hash.map_err(|error| {
                ApiError::invalid(format!("invalid mqtt.primaryPassword: {error}"))
            })
        });
        change.primary = Some(Some(hash.await?));
        Ok(())
    }

    /// Omits the status and the credentials that equal the stored ones, so that the line cannot undo a revocation that is
    /// made before it is written.
    pub(super) fn omit_unchanged(&mut self, record: &IdentityRecord, login: Option<&Login>) {
        let BulkOperation::Put { draft, .. } = &mut self.operation else {
            return;
        };
        self.omitted.status |= draft.status == Status::Enabled && record.is_enabled();
        if draft
            .authentication
            .take_if(|it| *it == record.authentication)
            .is_some()
        {
            (self.has_chosen_type, self.thumbprint_change) = (false, None);
        }
        if let (Some(change), Some(login)) = (&mut self.login, login) {
            change.primary.take_if(|it| *it == login.primary);
            change.secondary.take_if(|it| *it == login.secondary);
        }
    }

    /// Returns the generation to keep for the line's identity.
    pub(super) fn take_generation(&mut self) -> Result<Option<Generation>, ApiError> {
        match self.operation {
            BulkOperation::Put { .. } => std::mem::replace(&mut self.generation, Ok(None)),
            _ => Ok(None),
        }
    }
}

/// Hashes the passwords of the lines, one at a time. Only a caller who may export the stored hashes has them compared,
/// because the outcome would let others guess passwords.
pub(super) async fn resolve_passwords(
    hub: &HubClient,
    caller: &Caller,
    lines: &mut [&mut Result<ParsedLine, ApiError>],
) {
    let reuses_hash = caller.allows(Action::ReadKeys);
    for line in lines {
        if let Ok(parsed) = &mut **line
            && let Err(error) = parsed.resolve_password(hub, reuses_hash).await
        {
            **line = Err(error);
        }
    }
}

/// Returns a line's operation and login. Generates keys if the line switches an existing identity to SAS
/// authentication, and reads the stored thumbprints if the line depends on them.
pub(crate) async fn resolve_line(
    hub: &HubClient,
    line: Result<ParsedLine, ApiError>,
) -> Result<(BulkOperation, Option<LoginChange>), ApiError> {
    let mut line = line?;
    match &line.operation {
        // Revocation goes on while the disks are full.
        BulkOperation::Delete { .. } => {}
        BulkOperation::Put { draft, .. } if draft.status == Status::Disabled => {}
        _ => hub.check_space(OperationClass::Registry)?,
    }
    line.resolve_password(hub, false).await?;
    if let Some(change) = line.thumbprint_change {
        change_thumbprints(hub, &mut line.operation, change).await?;
    } else if line.has_chosen_type {
        check_has_keys(hub, &line.operation).await?;
        crate::credentials::switch_to_keys(hub, &mut line.operation).await?;
    }
    Ok((line.operation, line.login))
}

/// Parses a line into its operation and the ids that it names.
pub(crate) fn operation(
    text: &str,
    limits: &Limits,
    can_write_twins: bool,
) -> (UncheckedIds, Result<ParsedLine, ApiError>) {
    let max_bytes = limits.max_tags_bytes + limits.max_desired_bytes + limits.max_reported_bytes;
    if let Err(error) = check_object_count(text, max_bytes) {
        return (
            UncheckedIds::default(),
            Err(ApiError::invalid(error.to_string())),
        );
    }
    let mut request: ImportRequest = match json::read("the line", text) {
        Ok(request) => request,
        Err(error) => {
            let error = reader::parse_error(text).unwrap_or(error);
            return (UncheckedIds::default(), Err(error));
        }
    };
    let name = request.name();
    let password = request.password();
    let login = request.take_login();
    let has_chosen_type = request.has_chosen_type();
    let thumbprint_change = request.take_thumbprint_change();
    let generation = request.generation();
    let operation = request
        .merging_operation(limits)
        .and_then(|(operation, omitted)| {
            check_twin(&operation, can_write_twins)?;
            let is_put = matches!(operation, BulkOperation::Put { .. });
            Ok(ParsedLine {
                operation,
                omitted,
                login: login?.filter(|_| is_put),
                password,
                has_chosen_type,
                thumbprint_change,
                generation,
            })
        });
    (name, operation)
}
