//! Hides the keys that could obtain a certificate from a caller that may only read the registry.

use std::collections::BTreeSet;

use roost_actors::client::ExportedIdentity;
use roost_edge::Edge;
use roost_model::{Action, DeviceId, ErrorCode, IdentityRecord};
use roost_provisioning::devices_with_enrollment_keys;

use crate::call::Call;
use crate::error::ApiError;

/// Selects the keys that one caller may not read. It holds the hub's edge, or `None` if nothing is hidden.
#[derive(Debug, Clone)]
pub(crate) struct KeyGuard(pub(crate) Option<Edge>);

impl KeyGuard {
    /// Returns a guard that hides these keys unless the caller may write enrollments, and can thus read the same keys
    /// there.
    pub(crate) fn for_call(call: &Call) -> Self {
        let is_restricted = call.hub().is_least_privilege()
            && call.allows(Action::ReadKeys)
            && !call.allows(Action::WriteEnrollments);
        Self(is_restricted.then(|| call.edge().clone()))
    }

    /// Returns the devices among `records` whose keys must be hidden.
    pub(crate) async fn hidden(
        &self,
        records: Vec<&IdentityRecord>,
    ) -> Result<BTreeSet<DeviceId>, ApiError> {
        match &self.0 {
            Some(hub) => Ok(Box::pin(devices_with_enrollment_keys(hub, records)).await?),
            None => Ok(BTreeSet::new()),
        }
    }

    /// Fails if one of `identities` has a hidden key. An export without that key could not restore its device.
    pub(crate) async fn check_export(
        &self,
        identities: &[ExportedIdentity],
    ) -> Result<(), ApiError> {
        let records = identities.iter().map(|exported| &exported.record);
        let Some(device) = self.hidden(records.collect()).await?.pop_first() else {
            return Ok(());
        };
        Err(ApiError::new(
            ErrorCode::IotHubUnauthorizedAccess,
            format!(
                "the keys of {device} can obtain a certificate, so exporting them needs {}; or exclude the keys",
                Action::WriteEnrollments.requirement()
            ),
        ))
    }
}
