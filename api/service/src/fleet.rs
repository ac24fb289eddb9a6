//! The table of the latest values and the open alarms of many devices.

use std::collections::BTreeSet;

use easy_ext::ext;
use roost_actors::wire::fleet::{ListVaryingFields, ReadSensors};
use roost_actors::{HubClient, HubError};
use roost_model::ErrorCode;
use roost_model::query::{QueryText, Source};
use roost_model::telemetry::{FleetPage, FleetQuery, SensorRow};

use crate::measurements::MeasurementsExt as _;

/// The latest values of many devices.
#[ext(FleetExt)]
pub impl HubClient {
    /// Returns a page of the table, sorted over all partitions. The named measurements are further columns.
    ///
    /// # Errors
    /// 400004 for an invalid query, 503001 when a partition has no
    /// leader.
    async fn fleet(
        &self,
        mut query: FleetQuery,
        measurements: &[String],
    ) -> Result<FleetPage<SensorRow>, HubError> {
        query.condition = QueryText::Condition(&query.condition, Source::Devices).to_stored();
        query
            .compile()
            .map_err(|reason| HubError::new(ErrorCode::ArgumentInvalid, reason))?;
        query.devices.sort();
        query.devices.dedup();
        let mut page = FleetPage::new(&query.range);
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

    /// Returns the fields that look like readings, rather than constants or counters, for a query that
    /// [`FleetExt::fleet`] accepts.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    async fn varying_fields(&self, mut query: FleetQuery) -> Result<BTreeSet<String>, HubError> {
        query.condition = QueryText::Condition(&query.condition, Source::Devices).to_stored();
        Ok(self
            .ask_all(ListVaryingFields(query))
            .await?
            .into_iter()
            .flatten()
            .collect())
    }
}
