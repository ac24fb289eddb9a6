//! Creates or updates an identity: one line of a bulk call or import.

use roost_model::{Generation, IdentityRecord, Precondition, Twin, TwinRef};

use super::create_identity::{CreateIdentity, NewIdentity, RegistryLimits};
use super::imported_twin::{ImportedTwin, Prepared, check_etag};
use super::omitted_fields::OmittedFields;
use super::update_identity::{UpdateIdentity, Updated};
use crate::context::{Context, Stop};

/// Writes an identity and its twin atomically. Has the outcomes and rejections of [`CreateIdentity`] or
/// [`UpdateIdentity`], plus [`crate::Rejection::TwinChanged`] and [`crate::Rejection::TwinTooLarge`].
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct PutIdentity {
    /// The new fields, with the authentication to use if the identity is created.
    pub draft: NewIdentity,
    /// Whether an existing identity takes the draft's authentication; else it keeps its own.
    pub replace_authentication: bool,
    pub mode: PutMode,
    /// The condition on an existing identity.
    pub precondition: Precondition,
    /// The twin to import with the identity.
    pub twin: Option<ImportedTwin>,
    pub limits: RegistryLimits,
}

/// Whether the identity may be created, updated or both.
#[derive(Debug, Clone, Copy, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum PutMode {
    /// Refused when the identity exists.
    Create,
    /// Refused when the identity does not exist.
    Update,
    CreateOrUpdate,
}

/// The result of a [`PutIdentity`].
#[derive(Debug, Clone, PartialEq)]
pub enum IdentityPut {
    Created(Box<IdentityRecord>),
    Updated(Box<Updated>),
}

impl PutIdentity {
    pub(crate) fn size_hint(&self) -> usize {
        self.twin.as_ref().map_or(0, ImportedTwin::size_hint)
    }

    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<IdentityPut, Stop> {
        self.merge(None, OmittedFields::default(), context)
    }

    /// Applies the operation. A new identity gets `generation`, or a new one. An existing one keeps the `omitted` fields.
    pub(super) fn merge(
        mut self,
        generation: Option<Generation>,
        omitted: OmittedFields,
        context: &mut Context<'_>,
    ) -> Result<IdentityPut, Stop> {
        let twin = self.twin.take();
        let creates = match self.mode {
            PutMode::Create => true,
            PutMode::Update => false,
            PutMode::CreateOrUpdate => !context.has_identity(&self.draft.identity)?,
        };
        if creates {
            return self.create(twin.as_ref(), generation, context);
        }
        let before = match &twin {
            Some(_) => context.twin(&self.draft.identity)?,
            None => Twin::default(),
        };
        let handover = twin.as_ref().and_then(|twin| {
            let change = (&twin.update, &before.view());
            let update = context.with_handover(&self.draft.identity, change, false)?;
            Some(ImportedTwin {
                precondition: twin.precondition,
                update,
                limits: twin.limits,
            })
        });
        let prepared = match handover.as_ref().or(twin.as_ref()) {
            Some(twin) => Some(twin.prepare(Some(before.view()), context)?),
            None => None,
        };
        if let Some(twin) = &twin
            && let Some(record) = context.identity(&self.draft.identity)?
        {
            check_etag(twin, before.view())?;
            context.check_not_moving(&record)?;
        }
        let mut updated = self.update(omitted, context)?;
        if let Some(prepared) = prepared {
            let twins = [&before.view(), &prepared.view()];
            context.expire_former_messages(&updated.record.identity, twins)?;
            updated.desired = prepared.store(&updated.record, context)?;
        }
        Ok(IdentityPut::Updated(Box::new(updated)))
    }

    fn create(
        self,
        twin: Option<&ImportedTwin>,
        generation: Option<Generation>,
        context: &mut Context<'_>,
    ) -> Result<IdentityPut, Stop> {
        let prepared = match twin {
            Some(twin) => Some(twin.prepare(None, context)?),
            None => None,
        };
        let create = CreateIdentity {
            draft: self.draft,
            limits: self.limits,
        };
        let view = prepared.as_ref().map_or(TwinRef::NEW, Prepared::view);
        let record = create.create(view, generation, context)?;
        if let Some(prepared) = prepared {
            prepared.store_new(&record, context)?;
        }
        Ok(IdentityPut::Created(Box::new(record)))
    }

    fn update(self, omitted: OmittedFields, context: &mut Context<'_>) -> Result<Updated, Stop> {
        let draft = self.draft;
        let update = UpdateIdentity {
            identity: draft.identity,
            precondition: self.precondition,
            status: draft.status,
            status_reason: draft.status_reason,
            authentication: self.replace_authentication.then_some(draft.authentication),
            edge: draft.edge,
            device_scope: draft.device_scope,
            parent_scopes: draft.parent_scopes,
            managed_by: draft.managed_by,
        };
        update.merge(omitted, context)
    }
}
