//! The definitions of measurements, and their previews.

use std::collections::BTreeMap;
use std::fmt::Display;

use roost_model::document::{AlarmRules, find_measurement};
use roost_model::telemetry::{Measurement, MeasurementPreview, PreviewQuery};
use roost_model::{ErrorCode, Level, Precondition};

use super::HubClient;
use super::documents::check_precondition;
use crate::wire::error::HubError;
use crate::wire::fleet::PreviewMeasurement;

impl HubClient {
    /// Returns the measurements by name.
    ///
    /// # Errors
    /// As [`HubClient::document`].
    pub fn measurements(&self) -> Result<BTreeMap<String, Measurement>, HubError> {
        let stored = self.document::<AlarmRules>("")?;
        Ok(stored
            .map(|(rules, _)| rules.measurements)
            .unwrap_or_default())
    }

    /// Returns a measurement that a query or a rule names.
    ///
    /// # Errors
    /// 400004 if it does not exist, 409000 before the cluster's upgrade is finished.
    pub fn measurement(&self, name: &str) -> Result<Measurement, HubError> {
        self.require_measurements()?;
        find_measurement(&self.measurements()?, name)
            .cloned()
            .map_err(invalid)
    }

    /// Creates or replaces a measurement.
    ///
    /// # Errors
    /// 400004 for an invalid definition or past a limit, 409000 before the cluster's upgrade is finished, 412001 if the
    /// precondition fails.
    pub async fn save_measurement(
        &self,
        name: &str,
        measurement: &Measurement,
        precondition: Precondition,
    ) -> Result<(), HubError> {
        self.require_measurements()?;
        self.change_measurement(name, precondition, &|rules| {
            rules
                .save_measurement(name, measurement, self.context.cluster.clock().now())
                .map_err(invalid)
        })
        .await
    }

    /// Deletes a measurement.
    ///
    /// # Errors
    /// 404000 if it does not exist, 409000 if rules read it, 412001 if the precondition fails.
    pub async fn delete_measurement(
        &self,
        name: &str,
        precondition: Precondition,
    ) -> Result<(), HubError> {
        self.change_measurement(name, precondition, &|rules| {
            find_measurement(&rules.measurements, name).map_err(|error| HubError::new(ErrorCode::GenericNotFound, error.to_string()))?;
            let readers = rules.rules_on(name).join(", ");
            if !readers.is_empty() {
                let reason = format!("alarm rules read the measurement {name}; change or delete them first: {readers}");
                return Err(HubError::new(ErrorCode::GenericConflict, reason));
            }
            rules.measurements.remove(name);
            Ok(())
        })
        .await
    }

    async fn change_measurement(
        &self,
        name: &str,
        precondition: Precondition,
        change: &(dyn Fn(&mut AlarmRules) -> Result<(), HubError> + Sync),
    ) -> Result<(), HubError> {
        let change = |rules: Option<AlarmRules>| {
            let mut rules = rules.unwrap_or_default();
            check_precondition(
                precondition,
                rules.measurements.get(name).map(Measurement::etag),
                "the measurement",
            )?;
            change(&mut rules).map(|()| Some(rules))
        };
        self.update_document("", Precondition::None, change)
            .await
            .map(drop)
    }

    /// Tries a definition on the last messages of a sample of the devices.
    ///
    /// # Errors
    /// 400004 for an invalid definition, 409000 before the cluster's upgrade is finished, 503001 when a partition has no
    /// leader.
    pub async fn preview_measurement(
        &self,
        query: &PreviewQuery,
    ) -> Result<MeasurementPreview, HubError> {
        self.require_measurements()?;
        query.check().map_err(invalid)?;
        let mut preview = MeasurementPreview::new(query);
        for part in self
            .ask_all(PreviewMeasurement(Box::new(query.clone())))
            .await?
        {
            preview.merge(part);
        }
        Ok(preview)
    }

    pub(super) fn require_measurements(&self) -> Result<(), HubError> {
        self.require_level(Level::V0_7, "measurements")
    }
}

fn invalid(error: impl Display) -> HubError {
    HubError::new(ErrorCode::ArgumentInvalid, error.to_string())
}
