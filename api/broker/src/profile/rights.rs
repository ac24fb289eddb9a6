//! The topics that a profile grants to one device.

use roost_edge::Refusal;
use roost_model::{DeviceId, ErrorCode};

use super::Profile;
use crate::filter::{Filter, excerpt};
use crate::template::{DEVICE, Template};

/// The first level of the topics on which the hub delivers its own events.
pub(crate) const HUB_EVENTS_LEVEL: &str = "$roost";
/// The first level of the topics on which the hub delivers the telemetry of IoT Hub devices.
pub(crate) const TELEMETRY_LEVEL: &str = "devices";

/// A profile's templates, filled with a device's id.
#[derive(Debug, Clone)]
pub struct Rights {
    publish: Box<[Filter]>,
    subscribe: Box<[Filter]>,
}

impl Rights {
    /// Returns the rights of a device with this profile.
    ///
    /// # Errors
    /// 401002 for an id that would act as a wildcard, or would name the hub's own topics.
    pub fn new(profile: &Profile, device: &DeviceId) -> Result<Self, Refusal> {
        let id = device.as_str();
        let is_reserved = id.starts_with('$') || id == TELEMETRY_LEVEL;
        for template in profile.publish.iter().chain(&profile.subscribe) {
            let problem = if template.has(DEVICE) && id.contains(['+', '#']) {
                "it must not contain + or #"
            } else if template.begins_with(DEVICE) && is_reserved {
                "it must not be \"devices\" or begin with $"
            } else {
                continue;
            };
            let template = template.as_str();
            return Err(denied(format!(
                "the id {id:?} cannot stand in {template:?}: {problem}"
            )));
        }
        let fill = |templates: &[Template]| {
            let filters = templates
                .iter()
                .filter_map(|template| template.filter(&[(DEVICE, id)]));
            filters.collect()
        };
        Ok(Self {
            publish: fill(&profile.publish),
            subscribe: fill(&profile.subscribe),
        })
    }

    /// Checks that the device may publish to a topic.
    ///
    /// # Errors
    /// 401002 with the topic.
    pub fn check_publish(&self, topic: &str) -> Result<(), Refusal> {
        let problem = if is_reserved(topic) {
            "only the hub publishes there"
        } else if self.publish.iter().any(|right| right.matches(topic)) {
            return Ok(());
        } else {
            "no template in the profile's \"publish\" matches it"
        };
        Err(denied(format!(
            "cannot publish to {:?}: {problem}",
            excerpt(topic)
        )))
    }

    /// Returns whether the device may receive messages of a topic.
    pub fn may_receive(&self, topic: &str) -> bool {
        self.subscribe.iter().any(|right| right.matches(topic))
    }

    /// Returns the parts of a filter that the device may receive; empty if there are none.
    pub fn restrict(&self, filter: &Filter) -> Vec<Filter> {
        self.subscribe
            .iter()
            .filter_map(|right| right.intersect(filter))
            .collect()
    }

    /// Returns whether the device may receive all that a filter matches.
    pub(crate) fn covers(&self, filter: &Filter) -> bool {
        self.subscribe.iter().any(|right| right.covers(filter))
    }
}

fn denied(reason: String) -> Refusal {
    Refusal::new(ErrorCode::IotHubUnauthorizedAccess, reason)
}

/// Returns whether a topic is one on which the hub delivers events that no plain client has published.
fn is_reserved(topic: &str) -> bool {
    let mut levels = topic.split('/');
    match levels.next() {
        Some(HUB_EVENTS_LEVEL) => true,
        Some(TELEMETRY_LEVEL) => matches!(
            levels.skip(1).take(4).collect::<Vec<_>>()[..],
            ["messages", "events", ..] | ["modules", _, "messages", "events"]
        ),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::super::built_in::BUILT_IN;
    use super::*;

    fn rights(profile: &str, id: &str) -> Result<Rights, Refusal> {
        Rights::new(&BUILT_IN[profile], &id.parse().unwrap())
    }

    #[test]
    fn an_id_is_never_a_wildcard_or_the_root_of_the_hubs_topics() {
        for id in ["+", "#", "devices", "$roost"] {
            assert!(rights("device", id).is_err(), "{id}");
        }
        assert!(rights("tasmota", "devices").is_ok());
    }

    #[test]
    fn nobody_publishes_to_the_hubs_topics() {
        let backend = rights("backend", "app").unwrap();
        for topic in [
            "$roost/events/x/y",
            "devices/d/messages/events",
            "devices/d/messages/events/a=b",
            "devices/d/modules/m/messages/events",
        ] {
            assert!(backend.check_publish(topic).is_err(), "{topic}");
        }
        assert!(backend.check_publish("devices/d/state").is_ok());
    }
}
