//! Tells a gateway's notices about a child from the messages that the child has sent.

use roost_model::DeviceId;

use super::Profile;

/// What follows the child's name in the topic of a notice, unless the profile has `notices`. The built-in profiles and
/// their copies rely on this default.
const DEFAULT_SUFFIXES: [&str; 7] = [
    // Zigbee2MQTT publishes this when it starts, and when a device has timed out.
    "availability",
    // Of ChirpStack's events, only `up`, `join` and `status` always follow an uplink. `error` is `log` in version 3.
    "event/ack",
    "event/error",
    "event/integration",
    "event/location",
    "event/log",
    "event/txack",
];

impl Profile {
    /// Returns whether a topic that names `child` carries a notice.
    pub(crate) fn is_notice(&self, gateway: &DeviceId, child: &str, topic: &str) -> bool {
        match &self.notices {
            Some(templates) => templates
                .iter()
                .any(|template| template.capture_for(gateway.as_str(), topic).is_some()),
            None => DEFAULT_SUFFIXES.iter().any(|suffix| {
                let before = topic
                    .strip_suffix(*suffix)
                    .and_then(|rest| rest.strip_suffix('/'));
                before.and_then(|rest| rest.rsplit('/').next()) == Some(child)
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::built_in::BUILT_IN;
    use super::*;

    fn is_notice(profile: &Profile, topic: &str) -> bool {
        let gateway: DeviceId = "g".parse().unwrap();
        let child = profile.child_of(&gateway, topic).unwrap();
        profile.is_notice(&gateway, child, topic)
    }

    #[test]
    fn only_what_a_child_has_sent_is_a_message_in_the_built_in_profiles() {
        let zigbee = &BUILT_IN["zigbee2mqtt"];
        assert!(is_notice(zigbee, "g/lamp/availability"));
        assert!(!is_notice(zigbee, "g/lamp") && !is_notice(zigbee, "g/availability"));
        let is_event_a_notice = |event: &str| {
            is_notice(
                &BUILT_IN["chirpstack"],
                &format!("application/1/device/01/event/{event}"),
            )
        };
        let notices = ["ack", "txack", "log", "location", "integration"];
        assert!(notices.into_iter().all(is_event_a_notice));
        assert!(!["up", "join", "status"].into_iter().any(is_event_a_notice));
    }

    #[test]
    fn listed_notices_replace_the_default() {
        let with = |notices: &str| {
            Profile::from_json(
                json!({"publish": "#", "children": "g/{child}/+", "notices": notices}),
            )
        };
        let profile = with("g/{child}/lost").unwrap();
        assert!(is_notice(&profile, "g/a/lost") && !is_notice(&profile, "g/a/availability"));
        let error = with("h/{child}/lost").unwrap_err().to_string();
        assert!(
            error.contains("within one template of \"children\""),
            "{error}"
        );
    }
}
