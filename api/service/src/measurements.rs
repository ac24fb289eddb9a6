//! The definitions of measurements, and their previews.

use std::collections::BTreeMap;
use std::fmt::Display;

use easy_ext::ext;
use roost_actors::wire::fleet::PreviewMeasurement;
use roost_actors::{HubClient, HubError, check_precondition};
use roost_model::document::{AlarmRules, find_measurement};
use roost_model::telemetry::{Measurement, MeasurementPreview, PreviewQuery};
use roost_model::{ErrorCode, Precondition};

/// The administration of measurements.
#[ext(MeasurementsExt)]
pub impl HubClient {
    /// Returns the measurements by name.
    ///
    /// # Errors
    /// As [`HubClient::document`].
    fn measurements(&self) -> Result<BTreeMap<String, Measurement>, HubError> {
        let stored = self.document::<AlarmRules>("")?;
        Ok(stored
            .map(|(rules, _)| rules.measurements)
            .unwrap_or_default())
    }

    /// Returns a measurement that a query or a rule names.
    ///
    /// # Errors
    /// 400004 if it does not exist.
    fn measurement(&self, name: &str) -> Result<Measurement, HubError> {
        find_measurement(&self.measurements()?, name)
            .cloned()
            .map_err(invalid)
    }

    /// Creates or replaces a measurement.
    ///
    /// # Errors
    /// 400004 for an invalid definition or past a limit, 412001 if the
    /// precondition fails.
    async fn save_measurement(
        &self,
        name: &str,
        measurement: &Measurement,
        precondition: Precondition,
    ) -> Result<(), HubError> {
        change_measurement(self, name, precondition, &|rules| {
            rules
                .save_measurement(name, measurement, self.now())
                .map_err(invalid)
        })
        .await
    }

    /// Deletes a measurement.
    ///
    /// # Errors
    /// 404000 if it does not exist, 409000 if rules read it, 412001 if the precondition fails.
    async fn delete_measurement(
        &self,
        name: &str,
        precondition: Precondition,
    ) -> Result<(), HubError> {
        change_measurement(self, name, precondition, &|rules| {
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

    /// Tries a definition on the last messages of a sample of the devices.
    ///
    /// # Errors
    /// 400004 for an invalid definition, 503001 when a partition has no
    /// leader.
    async fn preview_measurement(
        &self,
        query: &PreviewQuery,
    ) -> Result<MeasurementPreview, HubError> {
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
}

async fn change_measurement(
    hub: &HubClient,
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
    hub.update_document("", Precondition::None, change)
        .await
        .map(drop)
}

fn invalid(error: impl Display) -> HubError {
    HubError::new(ErrorCode::ArgumentInvalid, error.to_string())
}
