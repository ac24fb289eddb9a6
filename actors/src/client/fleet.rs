//! The table of the latest values and the open alarms of many devices.

use roost_model::query::Source;
use roost_model::telemetry::{FleetPage, FleetQuery};
use roost_model::{ErrorCode, Level};

use super::HubClient;
use crate::wire::error::HubError;
use crate::wire::fleet::ReadFleet;

impl HubClient {
    /// Returns a page of the table, sorted over all partitions.
    ///
    /// # Errors
    /// 400004 for an invalid query, 409000 before the cluster's upgrade is finished, 503001 when a partition has no
    /// leader.
    pub async fn fleet(&self, mut query: FleetQuery) -> Result<FleetPage, HubError> {
        self.require_level(Level::V0_6, "the latest values of a fleet")?;
        query.condition = self.condition_to_store(&query.condition, Source::Devices);
        query
            .compile()
            .map_err(|reason| HubError::new(ErrorCode::ArgumentInvalid, reason))?;
        query.devices.sort();
        query.devices.dedup();
        let mut page = FleetPage::new(&query.range);
        for part in self.ask_all(ReadFleet(query)).await? {
            page.merge(part);
        }
        Ok(page)
    }
}
