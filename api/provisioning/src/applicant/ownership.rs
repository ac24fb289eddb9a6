//! Protects a registration from the credentials of other enrollments.

use roost_edge::Edge;
use roost_model::{ErrorCode, Identity};

use super::AuthenticatedDevice;
use crate::catalog::Catalog;
use crate::error::Error;
use crate::registration::Registration;

impl AuthenticatedDevice {
    /// Returns the registration if the caller's enrollment made it.
    pub(super) fn own_registration(&self) -> Option<&Registration> {
        let registration = &self.row.as_ref()?.value;
        let is_own = match (&registration.group, self.attested.enrollment.group()) {
            (Some(stored), Some(group)) => stored.matches(group.as_str()),
            (None, None) => true,
            _ => false,
        };
        is_own.then_some(registration)
    }

    /// Returns an error (409000) if registering through a group would replace a credential that an individual
    /// enrollment assigned. The error is never stored, because the registration would then belong to the group.
    pub(super) async fn takeover_refusal(&self, own_hub: &Edge) -> Result<Option<Error>, Error> {
        let row = self.row.as_ref();
        let row = row.filter(|row| row.value.group.is_none() && self.own_registration().is_none());
        let Some(assignment) = row.and_then(|row| row.value.assignment.as_ref()) else {
            return Ok(None);
        };
        let settings = self.catalog.settings()?;
        if settings.overwrite || !settings.has_hub(own_hub, &assignment.hub) {
            return Ok(None);
        }
        let hub = settings.open(own_hub, &assignment.hub)?;
        let device = &assignment.device;
        let identity = Identity::device(device.clone());
        let record = match hub.client().identity(&identity).await {
            Ok(view) => view.record,
            Err(error) if error.code() == ErrorCode::DeviceNotFound => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let catalog = Catalog::of(&hub)?;
        let proof = &self.attested.proof;
        if proof.authenticates(device, &record.authentication, &catalog.trust, hub.now()) {
            return Ok(None);
        }
        let cause = "an individual enrollment has registered this id with another credential: \
            delete its device, or set provisioning's `overwrite`";
        Ok(Some(Error::new(ErrorCode::GenericConflict, cause)))
    }
}
