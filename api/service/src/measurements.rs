//! The definitions of measurements and decoders, and their previews.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use easy_ext::ext;
use roost_actors::wire::fleet::{
    ForgetSummaries, PreviewDecoder, PreviewMeasurement, ReadSummaryStatus,
};
use roost_actors::{HubClient, HubError, REQUEST_TIMEOUT, ask, check_precondition};
use roost_model::body::Decoder;
use roost_model::document::{AlarmRules, find_measurement};
use roost_model::duration::to_text;
use roost_model::routing::{EndpointType, Routing};
use roost_model::telemetry::{DecoderPreview, Keep, Measurement, MeasurementPreview, PreviewQuery};
use roost_model::{DeviceId, ErrorCode, Level, Precondition, Timestamp};
use roost_partition::SummaryStatus;

use crate::error::invalid;

const FORCE: &str = "To change them, repeat the request with --force (force=true)";
const NEW_FIELDS: &str = "name, when, value, timeZone and [{sensor}] in sources";

/// The changes that a request allows although the definition is in use.
#[derive(Debug, Clone, Copy, Default)]
pub struct Consent {
    /// Readings may change, and summaries may be deleted.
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

    /// Creates or replaces a measurement, and returns it. `keep` has the period and the step of its summaries, if they are to
    /// change.
    ///
    /// # Errors
    /// 400004 for an invalid definition or past a limit, 409000 for a change that needs `consent`, 412001 if the
    /// precondition fails.
    async fn save_measurement(
        &self,
        name: &str,
        (measurement, keep): (&Measurement, Option<(Duration, Option<Duration>)>),
        precondition: Precondition,
        consent: Consent,
    ) -> Result<Measurement, HubError> {
        self.require_level(measurement.level(), NEW_FIELDS)?;
        if keep.is_some_and(|(period, _)| !period.is_zero()) {
            self.require_level(Level::V0_8, "kept measurements")?;
        }
        let saved = change_measurement(self, name, precondition, &|rules| {
            let earlier = rules.measurements.get(name).cloned();
            rules.save_measurement(name, measurement, self.now()).map_err(invalid)?;
            let readers = readers_of(self, rules, name);
            if let Some(keep) = keep {
                rules.keep_measurement(name, keep, self.now()).map_err(invalid)?;
                check_period(name, earlier.as_ref(), keep.0, consent)?;
            }
            let (Some(earlier), Some(readers)) = (earlier, readers) else {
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
        .await?;
        find_measurement(&saved.measurements, name)
            .cloned()
            .map_err(invalid)
    }

    /// Deletes a measurement.
    ///
    /// # Errors
    /// 404000 if it does not exist, 409000 if rules or endpoints read it or its summaries need `consent`, 412001 if the
    /// precondition fails.
    async fn delete_measurement(
        &self,
        name: &str,
        precondition: Precondition,
        consent: Consent,
    ) -> Result<(), HubError> {
        change_measurement(self, name, precondition, &|rules| {
            find_measurement(&rules.measurements, name)
                .map_err(|error| HubError::new(ErrorCode::GenericNotFound, error.to_string()))?;
            let earlier = rules.measurements.remove(name);
            if let Some(readers) = readers_of(self, rules, name) {
                return Err(conflict(format!(
                    "the measurement {name} is in use; change or delete first: {readers}"
                )));
            }
            check_period(name, earlier.as_ref(), Duration::ZERO, consent)
        })
        .await
        .map(drop)
    }

    /// Returns the state of a kept measurement's summaries.
    ///
    /// # Errors
    /// 404000 if it is not kept, 503001 when a partition has no leader.
    async fn summary_status(&self, name: &str) -> Result<SummaryStatus, HubError> {
        let parts = self
            .ask_all(ReadSummaryStatus(keep_of(self, name)?.id))
            .await?;
        Ok(parts
            .into_iter()
            .fold(SummaryStatus::default(), SummaryStatus::merge))
    }

    /// Erases the summaries of a device, which may have been deleted, and returns their number.
    ///
    /// # Errors
    /// As [`MeasurementsExt::summary_status`].
    async fn forget_summaries(
        &self,
        name: &str,
        device: DeviceId,
        times: Range<Timestamp>,
    ) -> Result<u64, HubError> {
        let (keep, partition) = (
            keep_of(self, name)?,
            self.partition_of_name(device.as_str()),
        );
        let request = ForgetSummaries {
            keep,
            device,
            times,
        };
        let timeout = ForgetSummaries::TIME_LIMIT + REQUEST_TIMEOUT;
        Box::pin(ask::leader(&self.context, partition, request, timeout)).await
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
        let needs_preview = !consent.force
            && body_readers(&stored, &self.routing().document).is_some()
            || stored.kept().next().is_some();
        // A new decoder can take messages from another one, or from their content type.
        let takes_over = match decoder {
            Some(new) if needs_preview && !stored.decoders.contains_key(name) => {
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
            if takes_over {
                rules.revise_kept(self.now());
            }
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

fn keep_of(hub: &HubClient, name: &str) -> Result<Keep, HubError> {
    let not_found = |reason| HubError::new(ErrorCode::GenericNotFound, reason);
    let definitions = hub.context.definitions();
    let found = find_measurement(&definitions.measurements, name)
        .map_err(|it| not_found(it.to_string()))?;
    found
        .keep
        .get()
        .copied()
        .ok_or_else(|| not_found(format!("the measurement {name} is not kept")))
}

/// Refuses to shorten the period for which a measurement is kept without `consent`.
fn check_period(
    name: &str,
    earlier: Option<&Measurement>,
    period: Duration,
    consent: Consent,
) -> Result<(), HubError> {
    let Some(keep) = earlier
        .and_then(|it| it.keep.get())
        .filter(|it| period < it.period && !consent.force)
    else {
        return Ok(());
    };
    let which = match period {
        Duration::ZERO => "all its summaries".to_owned(),
        _ => format!("its summaries that are older than {}", to_text(period)),
    };
    Err(conflict(format!(
        "{name} is kept for {}, and this would delete {which}. To do so, repeat the request with --force (force=true)",
        to_text(keep.period)
    )))
}

/// Names the rules, endpoints and summaries that read a measurement.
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
            .chain(endpoints)
            .chain(
                rules
                    .kept()
                    .filter(|it| it.0 == name)
                    .map(|_| "its summaries".to_owned()),
            ),
    )
}

/// Names the rules, routes, endpoints and summaries that read decoded bodies.
fn body_readers(rules: &AlarmRules, routing: &Routing) -> Option<String> {
    let kept = rules
        .kept()
        .map(|(name, ..)| format!("the summaries of {name}"));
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
            .chain(kept)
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
) -> Result<AlarmRules, HubError> {
    let change = |rules: Option<AlarmRules>| {
        let mut rules = rules.unwrap_or_default();
        check_precondition(
            precondition,
            rules.measurements.get(name).map(Measurement::etag),
            "the measurement",
        )?;
        change(&mut rules).map(|()| Some(rules))
    };
    let saved = hub.update_document("", Precondition::None, change).await?;
    Ok(saved.unwrap_or_default())
}
