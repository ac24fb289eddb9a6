//! Refuses a device whose hub exists only at the other site.

use roost_edge::Edge;

use super::AuthenticatedDevice;
use crate::allocation;
use crate::error::Error;

impl AuthenticatedDevice {
    /// Fails with 503001 if the registration needs a linked hub that this site lacks.
    pub(super) fn check_hubs(&self, own_hub: &Edge) -> Result<(), Error> {
        let enrollment = &self.attested.enrollment;
        let settings = self.catalog.settings().ok();
        let Some(settings) = settings.filter(|it| enrollment.is_enabled && !it.links.is_empty())
        else {
            return Ok(());
        };
        let before = self.row.as_ref().map(|row| &row.value);
        before.map_or(Ok(()), |before| before.check_hubs(own_hub))?;
        let current = before.and_then(|before| before.assignment.as_ref());
        match allocation::candidates(own_hub, settings, enrollment, current) {
            Err(error) if error.is_transient() => Err(error),
            _ => Ok(()),
        }
    }
}
