//! The definitions of measurements and decoders, and their previews.

use std::collections::BTreeMap;

use easy_ext::ext;
use roost_actors::wire::fleet::{PreviewDecoder, PreviewMeasurement};
use roost_actors::{HubClient, HubError, check_precondition};
use roost_model::body::Decoder;
use roost_model::document::{AlarmRules, find_measurement};
use roost_model::routing::{EndpointType, Routing};
use roost_model::telemetry::{DecoderPreview, Measurement, MeasurementPreview, PreviewQuery};
use roost_model::{ErrorCode, Level, Precondition};

use crate::error::invalid;

const FORCE: &str = "To change them, repeat the request with --force (force=true)";
const NEW_FIELDS: &str = "name, when, value, timeZone and [{sensor}] in sources";

/// The changes that a request allows although rules or endpoints read the definition.
#[derive(Debug, Clone, Copy, Default)]
pub struct Consent {
    /// Readings may change.
    pub force: bool,
    /// The unit may change.
    pub relabel: bool,
}

/// The administration of measurements and decoders.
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
        find_measurement(&self.context.definitions().measurements, name)
            .cloned()
            .map_err(invalid)
    }

    /// Creates or replaces a measurement.
    ///
    /// # Errors
    /// 400004 for an invalid definition or past a limit, 409000 for a change that needs `consent`, 412001 if the
    /// precondition fails.
    async fn save_measurement(
        &self,
        name: &str,
        measurement: &Measurement,
        precondition: Precondition,
        consent: Consent,
    ) -> Result<(), HubError> {
        self.require_level(measurement.level(), NEW_FIELDS)?;
        change_measurement(self, name, precondition, &|rules| {
            let earlier = rules.measurements.get(name).cloned();
            rules.save_measurement(name, measurement, self.now()).map_err(invalid)?;
            let (Some(earlier), Some(readers)) = (earlier, readers_of(self, rules, name)) else {
                return Ok(());
            };
            if !earlier.unit.is_empty() && earlier.unit != measurement.unit && !consent.relabel {
                return Err(conflict(format!(
                    "{name} is read in {} by {readers}, and nothing is converted: define a new measurement for \
                     another unit, or correct only the label with --relabel (relabel=true)",
                    earlier.unit
                )));
            }
            if !measurement.extends(&earlier) && !consent.force {
                return Err(conflict(format!("the readings of {name} would change for {readers}. {FORCE}")));
            }
            Ok(())
        })
        .await
    }

    /// Deletes a measurement.
    ///
    /// # Errors
    /// 404000 if it does not exist, 409000 if rules or endpoints read it, 412001 if the precondition fails.
    async fn delete_measurement(
        &self,
        name: &str,
        precondition: Precondition,
    ) -> Result<(), HubError> {
        change_measurement(self, name, precondition, &|rules| {
            find_measurement(&rules.measurements, name)
                .map_err(|error| HubError::new(ErrorCode::GenericNotFound, error.to_string()))?;
            if let Some(readers) = readers_of(self, rules, name) {
                return Err(conflict(format!(
                    "the measurement {name} is in use; change or delete first: {readers}"
                )));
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
        self.require_level(query.measurement.level(), NEW_FIELDS)?;
        let mut preview = MeasurementPreview::new(query);
        for part in self
            .ask_all(PreviewMeasurement(Box::new(query.clone())))
            .await?
        {
            preview.merge(part);
        }
        Ok(preview)
    }

    /// Returns the decoders by name.
    ///
    /// # Errors
    /// As [`HubClient::document`].
    fn decoders(&self) -> Result<BTreeMap<String, Decoder>, HubError> {
        let stored = self.document::<AlarmRules>("")?;
        Ok(stored.map(|(rules, _)| rules.decoders).unwrap_or_default())
    }

    /// Creates or replaces a decoder, or with `None` deletes it.
    ///
    /// # Errors
    /// As [`MeasurementsExt::save_measurement`], and 404000 if there is none to delete.
    async fn set_decoder(
        &self,
        name: &str,
        decoder: Option<&Decoder>,
        precondition: Precondition,
        consent: Consent,
    ) -> Result<(), HubError> {
        self.require_level(Level::V0_8, "decoders")?;
        let (stored, _) = self.document::<AlarmRules>("")?.unzip();
        let stored = stored.unwrap_or_default();
        let is_guarded =
            !consent.force && body_readers(&stored, &self.routing().document).is_some();
        // A new decoder can take messages from another one, or from their content type.
        let takes_over = match decoder {
            Some(new) if is_guarded && !stored.decoders.contains_key(name) => {
                self.preview_decoder(new).await?.changed > 0
            }
            _ => false,
        };
        let change = |rules: Option<AlarmRules>| {
            let mut rules = rules.unwrap_or_default();
            let earlier = rules.decoders.get(name).cloned();
            check_precondition(
                precondition,
                earlier.as_ref().map(Decoder::etag),
                "the decoder",
            )?;
            rules
                .set_decoder(name, decoder, self.now())
                .map_err(invalid)?;
            match (earlier, body_readers(&rules, &self.routing().document)) {
                (None, _) if decoder.is_none() => Err(HubError::new(
                    ErrorCode::GenericNotFound,
                    format!("there is no decoder {name:.64}"),
                )),
                (earlier, Some(readers))
                    if !consent.force
                        && earlier
                            .as_ref()
                            .map_or(takes_over, |it| Some(it) != decoder) =>
                {
                    Err(conflict(format!(
                        "the messages that {name} decodes would change for {readers}. {FORCE}"
                    )))
                }
                _ => Ok(Some(rules)),
            }
        };
        self.update_document("", Precondition::None, change)
            .await
            .map(drop)
    }

    /// Tries a decoder on the last messages of a sample of the devices.
    ///
    /// # Errors
    /// As [`MeasurementsExt::preview_measurement`].
    async fn preview_decoder(&self, decoder: &Decoder) -> Result<DecoderPreview, HubError> {
        self.require_level(Level::V0_8, "decoders")?;
        let mut preview = DecoderPreview::default();
        let parts = self
            .ask_all(PreviewDecoder(Box::new(decoder.clone())))
            .await?;
        parts.into_iter().for_each(|part| preview.merge(part));
        Ok(preview)
    }
}

/// Names the rules and endpoints that read a measurement.
fn readers_of(hub: &HubClient, rules: &AlarmRules, name: &str) -> Option<String> {
    let routing = hub.routing();
    let endpoints = routing
        .document
        .endpoints
        .all()
        .filter(|(_, it)| it.readings.0.iter().any(|it| it == name));
    let endpoints = endpoints.map(|(_, it)| format!("endpoint {}", it.name));
    list(
        rules
            .rules_on(name)
            .into_iter()
            .map(|it| format!("alarm rule {it}"))
            .chain(endpoints),
    )
}

/// Names the rules, routes and endpoints that read decoded bodies.
fn body_readers(rules: &AlarmRules, routing: &Routing) -> Option<String> {
    let rules = rules
        .by_name
        .iter()
        .filter(|(_, rule)| rule.value.is_some());
    let routes = routing.all_routes().filter(|route| route.reads_body());
    let endpoints = routing.endpoints.all().filter(|(kind, endpoint)| {
        matches!(kind, EndpointType::Influxdb | EndpointType::Postgresql)
            || !endpoint.readings.is_empty()
    });
    let rules = rules.map(|(name, _)| format!("alarm rule {name}"));
    let routes = routes.map(|it| format!("route {}", it.name));
    list(
        rules
            .chain(routes)
            .chain(endpoints.map(|(_, it)| format!("endpoint {}", it.name))),
    )
}

fn list(names: impl Iterator<Item = String>) -> Option<String> {
    names.reduce(|all, name| format!("{all}, {name}"))
}

fn conflict(reason: String) -> HubError {
    HubError::new(ErrorCode::GenericConflict, reason)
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
