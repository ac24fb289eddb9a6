//! Completes a line of an import with the stored values of the fields that it omits.

use roost_model::identity::is_reserved_status_reason;
use roost_model::{
    Authentication, ETag, EdgeScope, Generation, Identity, IdentityRecord, Status, Timestamp,
};

use super::scopes::Scopes;
use crate::rejection::Rejection;
use crate::rules::ApplyRules;

/// The fields of an identity that a line of an import does not name. The default omits none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct OmittedFields {
    pub status: bool,
    pub status_reason: bool,
    pub iot_edge: bool,
    pub device_scope: bool,
    pub parent_scopes: bool,
    pub managed_by: bool,
    pub primary_thumbprint: bool,
    pub secondary_thumbprint: bool,
}

/// The writable fields of an identity, borrowed from a request or an operation.
#[derive(Debug)]
pub struct WritableFields<'a> {
    pub status: &'a mut Status,
    pub status_reason: &'a mut Option<String>,
    /// `None` keeps the stored authentication.
    pub authentication: &'a mut Option<Authentication>,
    pub iot_edge: &'a mut bool,
    pub device_scope: &'a mut Option<String>,
    pub parent_scopes: &'a mut Vec<String>,
    pub managed_by: &'a mut Option<String>,
}

impl OmittedFields {
    pub fn is_empty(self) -> bool {
        self == Self::default()
    }
}

impl WritableFields<'_> {
    /// Sets the omitted fields to their values in `stored`.
    pub fn fill(&mut self, omitted: OmittedFields, stored: &IdentityRecord) {
        if omitted.status {
            *self.status = stored.status;
        }
        if omitted.status_reason {
            // With a reserved reason, provisioning would enable a device that this line disables.
            let is_kept = |reason: &String| omitted.status || !is_reserved_status_reason(reason);
            *self.status_reason = stored.status_reason.clone().filter(is_kept);
        }
        if omitted.iot_edge {
            *self.iot_edge = stored.iot_edge;
        }
        if omitted.managed_by {
            self.managed_by.clone_from(&stored.managed_by);
        }
        self.fill_parent(omitted, stored);
        if let Some(Authentication::SelfSigned(new)) = &mut *self.authentication
            && let Authentication::SelfSigned(old) = &stored.authentication
        {
            if omitted.primary_thumbprint {
                new.primary.clone_from(&old.primary);
            }
            if omitted.secondary_thumbprint {
                new.secondary.clone_from(&old.secondary);
            }
        }
    }

    /// An Edge device names its parent in `parent_scopes`, and a leaf device in `device_scope`. A device keeps its
    /// parent when it changes from one kind to the other.
    fn fill_parent(&mut self, omitted: OmittedFields, stored: &IdentityRecord) {
        let parent = stored.parent_scopes.first().cloned();
        if !*self.iot_edge {
            if omitted.device_scope && omitted.parent_scopes {
                *self.device_scope = parent;
            }
            return;
        }
        if omitted.parent_scopes {
            let parent = parent.filter(|scope| !EdgeScope::is_free_text(scope));
            *self.parent_scopes = Vec::from_iter(parent);
        }
        // The line was read as that of a leaf device, which has its parent's scope in both fields.
        if omitted.iot_edge && self.device_scope.as_ref() == self.parent_scopes.first() {
            *self.device_scope = None;
        }
    }

    /// Returns the record that writing these fields would leave, for a dry run. Its entity tag and timestamps are not
    /// updated, and a new identity has the generation 0.
    ///
    /// # Errors
    /// [`Rejection::InvalidScope`] if the write would be rejected for its scopes.
    pub fn preview(
        &self,
        identity: &Identity,
        stored: Option<&IdentityRecord>,
    ) -> Result<IdentityRecord, Rejection> {
        let before = stored.cloned().unwrap_or_else(|| blank_record(identity));
        let requested = self.device_scope.clone();
        let scopes = if *self.iot_edge {
            let own = before.device_scope.as_deref().filter(|_| before.iot_edge);
            let parents = self.parent_scopes.clone();
            Scopes::of_edge(&identity.device, before.generation, own, requested, parents)?
        } else {
            Scopes::of_leaf(&identity.device, requested, ApplyRules::FLOOR)?
        };
        let authentication = self.authentication.clone();
        Ok(IdentityRecord {
            status: *self.status,
            status_reason: self.status_reason.clone(),
            authentication: authentication.unwrap_or_else(|| before.authentication.clone()),
            iot_edge: *self.iot_edge,
            device_scope: scopes.own,
            parent_scopes: scopes.parents,
            managed_by: self.managed_by.clone(),
            ..before
        })
    }
}

fn blank_record(identity: &Identity) -> IdentityRecord {
    IdentityRecord {
        identity: identity.clone(),
        generation: Generation(0),
        etag: ETag::default(),
        status: Status::Enabled,
        status_reason: None,
        status_updated_at: Timestamp::NEVER,
        authentication: Authentication::None,
        iot_edge: false,
        device_scope: None,
        parent_scopes: Vec::new(),
        created_at: Timestamp::NEVER,
        connection_state_updated_at: Timestamp::NEVER,
        last_activity_at: Timestamp::NEVER,
        subscriptions: None,
        last_ending: None,
        managed_by: None,
        model_id: None,
    }
}
