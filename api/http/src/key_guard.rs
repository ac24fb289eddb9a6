//! Hides the keys that could obtain a certificate from a caller that may only read the registry.

use std::collections::BTreeSet;

use roost_edge::Edge;
use roost_model::{Action, DeviceId, IdentityRecord};
use roost_provisioning::devices_with_enrollment_keys;

use crate::call::Call;
use crate::error::ApiError;

/// Selects the keys that one caller may not read. It holds the hub's edge, or `None` if nothing is hidden.
#[derive(Debug, Clone)]
pub(crate) struct KeyGuard(pub(crate) Option<Edge>);

impl KeyGuard {
    /// Under `access.least_privilege`, such keys need the same action as the keys of enrollments.
    pub(crate) fn for_call(call: &Call) -> Self {
        let is_restricted = call.edge().access().least_privilege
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
}
