//! The topics that a profile grants to one device.

use roost_edge::Refusal;
use roost_model::plain::{TopicNames, UserPart, is_reserved_level};
use roost_model::{DeviceId, ErrorCode};

use super::Profile;
use crate::filter::{Filter, excerpt};
use crate::message::{HUB_EVENTS_LEVEL, TELEMETRY_LEVEL};
use crate::template::{DEVICE, Template};
use crate::user_name::user_of_device;

/// A profile's topic templates, with a device's id substituted for the placeholders.
#[derive(Debug, Clone)]
pub struct Rights {
    publish: Box<[Filter]>,
    subscribe: Box<[Filter]>,
    deny_publish: Box<[Filter]>,
    deny_subscribe: Box<[Filter]>,
}

impl Rights {
    /// Returns the rights of a device with this profile. A level with `%c` is granted for any client id.
    ///
    /// # Errors
    /// 401002 for an id that would act as a wildcard, or would name the hub's own topics, and for a
    /// user name that does not match a `{user:…}`.
    pub fn new(profile: &Profile, device: &DeviceId) -> Result<Self, Refusal> {
        Self::build(profile, device, None)
    }

    /// Returns the rights of a device's connection with this client id.
    ///
    /// # Errors
    /// As [`Rights::new`].
    pub fn of_client(
        profile: &Profile,
        device: &DeviceId,
        client_id: &str,
    ) -> Result<Self, Refusal> {
        Self::build(profile, device, Some(client_id))
    }

    fn build(profile: &Profile, device: &DeviceId, client: Option<&str>) -> Result<Self, Refusal> {
        let id = device.as_str();
        let is_reserved = is_reserved_level(id);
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
                "the id {id:?} cannot be used in {template:?}: {problem}"
            )));
        }
        let user = user_of_device(device);
        let lists = profile.permission_lists();
        let templates = lists.into_iter().flat_map(|(_, templates)| templates);
        let mut parts = templates.flat_map(|template| UserPart::all_in(template.as_str()));
        if let Some(part) = parts.find(|part| part.of(&user).is_none()) {
            return Err(denied(format!(
                "the user name {user:?} cannot be used with this profile: it must match {part}"
            )));
        }
        let names = TopicNames::new(id, &user, client);
        Ok(Self {
            publish: filters(&profile.publish, |text| names.grant(text)),
            subscribe: filters(&profile.subscribe, |text| names.grant(text)),
            deny_publish: filters(&profile.deny_publish, |text| names.denial(text)),
            deny_subscribe: filters(&profile.deny_subscribe, |text| names.denial(text)),
        })
    }

    /// Checks that the device may publish to a topic.
    ///
    /// # Errors
    /// 401002 if the topic is reserved or the profile does not allow it.
    pub fn check_publish(&self, topic: &str) -> Result<(), Refusal> {
        let problem = if is_reserved_topic(topic) {
            "the topic is reserved for the hub"
        } else if self.deny_publish.iter().any(|rule| rule.matches(topic)) {
            "a template in the profile's \"denyPublish\" matches it"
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
            && !self.deny_subscribe.iter().any(|rule| rule.matches(topic))
    }

    /// Returns the filters that the device may receive, and the exceptions from them.
    pub(crate) fn subscribe_rules(&self) -> (&[Filter], &[Filter]) {
        (&self.subscribe, &self.deny_subscribe)
    }

    /// Returns the parts of a filter that the device may receive; empty if there are none. A part can include denied
    /// topics, so each message must also pass [`Rights::may_receive`].
    pub fn restrict(&self, filter: &Filter) -> Vec<Filter> {
        self.subscribe
            .iter()
            .filter_map(|right| right.intersect(filter))
            .filter(|part| !self.deny_subscribe.iter().any(|rule| rule.covers(part)))
            .collect()
    }

    /// Returns whether the device may receive every topic that a filter matches.
    pub(crate) fn covers(&self, filter: &Filter) -> bool {
        self.subscribe.iter().any(|right| right.covers(filter))
            && self
                .deny_subscribe
                .iter()
                .all(|rule| rule.intersect(filter).is_none())
    }
}

/// Substitutes the placeholders in `templates`, and omits those that do not result in a valid filter.
fn filters(templates: &[Template], fill: impl Fn(&str) -> Option<String>) -> Box<[Filter]> {
    templates
        .iter()
        .filter_map(|template| Filter::parse(&fill(template.as_str())?).ok())
        .collect()
}

fn denied(reason: String) -> Refusal {
    Refusal::new(ErrorCode::IotHubUnauthorizedAccess, reason)
}

/// Returns whether a topic is one on which the hub delivers events from sources other than plain MQTT clients. For
/// a filter, returns whether it matches only such topics.
pub fn is_reserved_topic(topic: &str) -> bool {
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
    use serde_json::json;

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
    fn clients_cannot_publish_to_reserved_topics() {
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

    #[test]
    fn patterns_are_filled_with_the_user_name_and_the_client_id() {
        let profile = Profile::from_json(json!({"subscribe": ["u/%u", "c/x-%c", "%c/#"]})).unwrap();
        for (id, client, topic, expected) in [
            ("a", "b", "u/a", true),
            ("a", "b", "u/%u", false),
            ("a", "b", "c/x-b", true),
            ("a", "b", "c/x-a", false),
            ("a", "%u", "c/x-a", false),
            ("Home%20Assistant", "b", "u/Home Assistant", true),
            ("site%2F1", "b", "u/site/1", true),
            ("%2B", "b", "u/a", false),
            ("a", "+", "other/topic", false),
            ("a", "$roost", "$roost/events/x", false),
            ("a", "devices/d", "devices/d/messages/events", false),
        ] {
            let rights = Rights::of_client(&profile, &id.parse().unwrap(), client).unwrap();
            assert_eq!(rights.may_receive(topic), expected, "{id} {client} {topic}");
        }
    }

    #[test]
    fn a_denial_overrides_a_grant() {
        let json =
            json!({"publish": "#", "subscribe": "#", "denyPublish": "p/#", "denySubscribe": "s/#"});
        let rights =
            Rights::new(&Profile::from_json(json).unwrap(), &"d".parse().unwrap()).unwrap();
        assert!(rights.check_publish("p/1").is_err() && rights.check_publish("s/1").is_ok());
        assert!(rights.may_receive("p/1") && !rights.may_receive("s/1"));
        let filter = |text| Filter::parse(text).unwrap();
        assert!(rights.restrict(&filter("s/+")).is_empty());
        assert!(rights.covers(&filter("p/1")) && !rights.covers(&filter("+/1")));
    }
}
