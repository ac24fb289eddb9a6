//! Replaces the writable fields of an identity.

use roost_model::{
    Authentication, DetachReason, Grant, Identity, IdentityRecord, Precondition, Status,
    identity_key,
};

use super::create_identity::check_field_lengths;
use super::detach::end_and_store;
use super::edge::{self, EdgeKeys};
use super::omitted_fields::{OmittedFields, WritableFields};
use super::scopes::Scopes;
use crate::context::{Context, Stop};
use crate::desired_change::DesiredChange;
use crate::rejection::Rejection;
use crate::rules::ApplyRules;
use crate::session::EndedSession;

/// Updates an identity. Disabling a device ends its session and its modules' sessions. Changing the authentication ends
/// the identity's own session, and changing the parent ends the sessions opened through the former parent.
///
/// Fails with [`Rejection::DeviceNotFound`], [`Rejection::ModuleNotFound`],
/// [`Rejection::PreconditionFailed`], [`Rejection::NotForModules`], [`Rejection::ReasonTooLong`] and
/// [`Rejection::InvalidScope`].
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct UpdateIdentity {
    pub identity: Identity,
    /// The caller's `If-Match` condition.
    pub precondition: Precondition,
    /// Must be enabled for a module; only devices can be disabled.
    pub status: Status,
    /// At most [`roost_model::limits::MAX_STATUS_REASON_CHARS`] characters.
    pub status_reason: Option<String>,
    /// `None` keeps the current authentication.
    pub authentication: Option<Authentication>,
    /// `Some` makes it an Edge device with runtime modules; `None` makes it a leaf device.
    pub edge: Option<Box<EdgeKeys>>,
    /// If set, an Edge device's existing scope, or the scope of a leaf device's parent.
    pub device_scope: Option<String>,
    /// The scope of an Edge device's parent. Ignored for a leaf device.
    pub parent_scopes: Vec<String>,
    /// The manager of a module.
    pub managed_by: Option<String>,
}

/// The result of an update.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Updated {
    /// The identity as it is now.
    pub record: IdentityRecord,
    /// The sessions that the update ended: the device's own first.
    pub ended: Vec<EndedSession>,
    /// The device's notification, if its desired properties were touched as well.
    pub desired: Option<DesiredChange>,
}

impl UpdateIdentity {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<Updated, Stop> {
        self.merge(OmittedFields::default(), context)
    }

    /// Like `apply`, but keeps the `omitted` fields.
    pub(super) fn merge(
        mut self,
        omitted: OmittedFields,
        context: &mut Context<'_>,
    ) -> Result<Updated, Stop> {
        check_field_lengths(self.status_reason.as_deref(), self.managed_by.as_deref())?;
        let before = context.existing(&self.identity)?;
        if !self.precondition.allows(Some(before.etag)) {
            return Err(Rejection::PreconditionFailed.into());
        }
        if before.identity.is_module() {
            context.check_not_moving(&before)?;
        }
        let iot_edge = self.fill(omitted, &before);
        let scopes = self.scopes(&before, iot_edge, context.rules)?;
        let mut record = IdentityRecord {
            etag: context.row.next_etag(),
            status: self.status,
            status_reason: self.status_reason,
            iot_edge,
            device_scope: scopes.own,
            parent_scopes: scopes.parents,
            managed_by: self.managed_by,
            authentication: self
                .authentication
                .unwrap_or_else(|| before.authentication.clone()),
            ..before.clone()
        };
        if record.status != before.status {
            record.status_updated_at = context.at;
        }
        let disables = before.is_enabled() && !record.is_enabled();
        context.row.disabled_devices += u64::from(disables);
        context.row.disabled_devices -= u64::from(!before.is_enabled() && record.is_enabled());

        let mut ended = Vec::new();
        let has_new_parent = record.parent_scopes != before.parent_scopes;
        if disables || has_new_parent && is_connected_through_parent(&record.identity, context) {
            ended.extend(context.end_session(&mut record, DetachReason::Revoked)?);
        } else if record.authentication != before.authentication {
            ended.extend(context.end_session_if_revoked(&mut record)?);
        }
        context.put_identity(&record);
        context.reparent(
            &record.identity.device,
            &before.parent_scopes,
            &record.parent_scopes,
        )?;
        context.record_change(&record.identity);
        match self.edge {
            Some(keys) => keys.add_modules(&record, context)?,
            None if before.iot_edge && !iot_edge => {
                ended.extend(edge::remove_modules(&record, context)?)
            }
            None => {}
        }
        if disables {
            context.flush_pending_wills(&record.identity.device)?;
        }
        if disables || has_new_parent {
            for module in context.modules(&record.identity.device)? {
                if disables || is_connected_through_parent(&module.identity, context) {
                    ended.extend(end_and_store(module, DetachReason::Revoked, context)?);
                }
            }
        }
        Ok(Updated {
            record,
            ended,
            desired: None,
        })
    }

    /// Sets the omitted fields to their stored values. Returns whether the identity will be an Edge device.
    fn fill(&mut self, omitted: OmittedFields, before: &IdentityRecord) -> bool {
        let mut iot_edge = self.edge.is_some();
        let mut fields = WritableFields {
            status: &mut self.status,
            status_reason: &mut self.status_reason,
            authentication: &mut self.authentication,
            iot_edge: &mut iot_edge,
            device_scope: &mut self.device_scope,
            parent_scopes: &mut self.parent_scopes,
            managed_by: &mut self.managed_by,
        };
        fields.fill(omitted, before);
        iot_edge
    }

    /// Returns the updated scopes. An Edge device keeps its own.
    fn scopes(
        &self,
        before: &IdentityRecord,
        iot_edge: bool,
        rules: ApplyRules,
    ) -> Result<Scopes, Rejection> {
        let requested = self.device_scope.clone();
        if self.identity.is_module() {
            let is_valid = self.status == Status::Enabled
                && !iot_edge
                && requested.is_none()
                && self.parent_scopes.is_empty();
            return if is_valid {
                Scopes::of_leaf(&self.identity.device, None, rules)
            } else {
                Err(Rejection::NotForModules)
            };
        }
        let device = &self.identity.device;
        if !iot_edge {
            return Scopes::of_leaf(device, requested, rules);
        }
        let existing_scope = before.device_scope.as_deref().filter(|_| before.iot_edge);
        let parents = self.parent_scopes.clone();
        Scopes::of_edge(
            device,
            before.generation,
            existing_scope,
            requested,
            parents,
        )
    }
}

/// Returns whether a gateway above the identity's device has opened its session.
fn is_connected_through_parent(identity: &Identity, context: &Context<'_>) -> bool {
    let sessions = context.sessions.read();
    let grant = sessions
        .get(&identity_key(identity))
        .map(|state| &state.grant);
    matches!(grant, Some(Grant::Gateway(grant)) if grant.gateway != identity.device)
}
