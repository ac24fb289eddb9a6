//! The table of the latest values and the open alarms of many devices, and reports on their readings.

use std::collections::BTreeSet;

use easy_ext::ext;
use futures::future::try_join_all;
use roost_actors::wire::fleet::{ComputeReport, ListVaryingFields, ReadSensors};
use roost_actors::{HubClient, HubError, REQUEST_TIMEOUT, ask};
use roost_model::query::{QueryText, Source};
use roost_model::telemetry::{FleetPage, FleetQuery, ReadingQuery, Report, SensorRow};
use roost_model::{ErrorCode, Identity, Level};

use crate::customers::CustomersExt as _;
use crate::error::invalid;
use crate::measurements::MeasurementsExt as _;

/// The latest values and the readings of many devices.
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

    /// Returns the whole report, or an error.
    ///
    /// # Errors
    /// 400004 for an invalid query or past a limit, 404001 for an unknown device, 503001 when a partition has no leader.
    async fn report(&self, mut query: ReadingQuery) -> Result<Report, HubError> {
        self.require_level(Level::V0_8, "reports")?;
        query.condition = QueryText::Condition(&query.condition, Source::Devices).to_stored();
        query.compile().map_err(invalid)?;
        query.devices.sort();
        query.devices.dedup();
        let mut partitions =
            BTreeSet::from_iter(self.partitions().filter(|_| query.devices.is_empty()));
        if let Some(customers) = query.customers.get() {
            self.require_own_devices(customers, query.devices.clone())
                .await?;
        }
        for device in &query.devices {
            self.identity(&Identity::device(device.clone())).await?;
            partitions.insert(self.partition_of_name(device.as_str()));
        }
        let decoders = self.context.definitions().decoders.version();
        let request = ComputeReport {
            query: Box::new(query),
            decoders,
        };
        let parts = partitions.into_iter().map(async |partition| {
            // This fails soon if the partition has no leader.
            self.partition_info(partition).await?;
            let timeout = ComputeReport::TIME_LIMIT + REQUEST_TIMEOUT;
            Box::pin(ask::leader(
                &self.context,
                partition,
                request.clone(),
                timeout,
            ))
            .await
        });
        let mut report = Report::default();
        for part in try_join_all(parts).await? {
            report.merge(part).map_err(invalid)?;
        }
        Ok(report)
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
