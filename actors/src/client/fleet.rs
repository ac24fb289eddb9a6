//! The table of the latest values and the open alarms of many devices.

use std::collections::BTreeSet;

use roost_model::query::Source;
use roost_model::telemetry::{FleetPage, FleetQuery, SensorRow};
use roost_model::{ErrorCode, Level};

use super::HubClient;
use crate::wire::error::HubError;
use crate::wire::fleet::{ListVaryingFields, ReadFleet, ReadSensors};

impl HubClient {
    /// Returns a page of the table, sorted over all partitions. The named measurements are further columns.
    ///
    /// # Errors
    /// 400004 for an invalid query, 409000 before the cluster's upgrade is finished, 503001 when a partition has no
    /// leader.
    pub async fn fleet(
        &self,
        mut query: FleetQuery,
        measurements: &[String],
    ) -> Result<FleetPage<SensorRow>, HubError> {
        self.require_level(Level::V0_6, "the latest values of a fleet")?;
        query.condition = self.condition_to_store(&query.condition, Source::Devices);
        query
            .compile()
            .map_err(|reason| HubError::new(ErrorCode::ArgumentInvalid, reason))?;
        query.devices.sort();
        query.devices.dedup();
        let mut page = FleetPage::new(&query.range);
        if self.level() < Level::V0_7 && measurements.is_empty() {
            for part in self.ask_all(ReadFleet(query)).await? {
                page.merge(part.map(SensorRow::from));
            }
            return Ok(page);
        }
        if query.fields.len() + measurements.len() > FleetQuery::MAX_FIELDS {
            let reason = format!(
                "a table has at most {} fields and measurements",
                FleetQuery::MAX_FIELDS
            );
            return Err(HubError::new(ErrorCode::ArgumentInvalid, reason));
        }
        let definitions = measurements.iter().map(|name| self.measurement(name));
        for part in self
            .ask_all(ReadSensors(query, definitions.collect::<Result<_, _>>()?))
            .await?
        {
            page.merge(part);
        }
        Ok(page)
    }

    /// Returns the fields that look like readings, rather than constants or counters, for a query that [`HubClient::fleet`]
    /// accepts. The result is empty before the cluster's upgrade is finished.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    pub async fn varying_fields(
        &self,
        mut query: FleetQuery,
    ) -> Result<BTreeSet<String>, HubError> {
        if self.level() < Level::V0_7 {
            return Ok(BTreeSet::new());
        }
        query.condition = self.condition_to_store(&query.condition, Source::Devices);
        Ok(self
            .ask_all(ListVaryingFields(query))
            .await?
            .into_iter()
            .flatten()
            .collect())
    }
}
