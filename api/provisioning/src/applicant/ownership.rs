//! Protects a registration from the credentials of other enrollments.

use roost_edge::Edge;
use roost_model::{Authentication, ErrorCode, Identity, Level};

use super::AuthenticatedDevice;
use crate::error::Error;
use crate::operation::{accepts_proof, issued_registrant};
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

    /// Returns an error (409000) if registering through a group would take over an identity that an individual
    /// enrollment assigned, an enabled group's identity, or any group's by means of issued certificates. The error is
    /// never stored, because the registration would then belong to the group.
    pub(super) async fn takeover_refusal(&self, own_hub: &Edge) -> Result<Option<Error>, Error> {
        let enrollment = &self.attested.enrollment;
        let row = self.row.as_ref();
        let row = row.filter(|_| enrollment.group().is_some() && self.own_registration().is_none());
        let Some(assignment) = row.and_then(|row| row.value.assignment.as_ref()) else {
            return Ok(None);
        };
        let is_of_group = row.is_some_and(|row| row.value.group.is_some());
        let settings = self.catalog.settings()?;
        if settings.overwrite || !settings.has_hub(own_hub, &assignment.hub) {
            return Ok(None);
        }
        let hub = match settings.open(own_hub, &assignment.hub) {
            // The operation fails with this cause.
            Err(error) if is_of_group && !error.is_transient() => return Ok(None),
            opened => opened?,
        };
        let identity = Identity::device(assignment.device.clone());
        let record = match hub.client().identity(&identity).await {
            Ok(view) => view.record,
            Err(error) if error.code() == ErrorCode::DeviceNotFound => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        // A CA identity would accept the caller's new certificate beside its own.
        let would_share = enrollment.issuing_ca().is_some()
            && record.authentication == Authentication::CertificateAuthority;
        let former_group =
            row.and_then(|row| self.catalog.groups.get(&row.value.group.as_ref()?.key()));
        let is_of_enabled_group = own_hub.client().level() >= Level::V0_8
            && former_group.is_some_and(|group| group.is_enabled);
        let is_protected = !is_of_group
            || is_of_enabled_group
            || would_share
            || issued_registrant(&hub, &record).await?.is_some();
        if !is_protected || accepts_proof(&hub, &record, &self.attested.proof).await? {
            return Ok(None);
        }
        let owner = if is_of_group {
            "another group"
        } else {
            "an individual enrollment"
        };
        let disable = if is_of_enabled_group {
            "disable that group, "
        } else {
            ""
        };
        let cause = format!(
            "{owner} has registered this id with another credential: {disable}delete its device, or set provisioning's `overwrite`"
        );
        Ok(Some(Error::new(ErrorCode::GenericConflict, cause)))
    }
}
