//! Distinguishes application profiles from profiles that confine a device to its own topics.

use std::sync::Arc;

use roost_model::DeviceId;

use super::Profile;
use super::built_in::BUILT_IN;
use crate::template::{CLIENT, DEVICE, Template, USER};

impl Profile {
    /// Returns whether a device with this profile could receive other devices' messages, or publish to their topics.
    ///
    /// The shared topics of the built-in firmware profiles, such as those for discovery, do not count.
    pub fn reaches_other_devices(&self, device: &DeviceId) -> bool {
        let reads = self.subscribe.iter().any(|template| {
            !is_per_device(template)
                && !firmware_profiles().any(|built_in| built_in.subscribe.contains(template))
        });
        let writes = self.publish.iter().any(|template| {
            !is_per_device(template)
                && (template.has_wildcard()
                    || template.has_user_part()
                    || template.as_str().contains(CLIENT))
                && !firmware_profiles().any(|built_in| built_in.publish.contains(template))
        });
        // With the id `tele`, `{device}/#` covers the topics of all Tasmota devices.
        let starts_with_id = self
            .permissions()
            .any(|permission| permission.begins_with(DEVICE) || permission.begins_with(USER));
        let is_shared_root = firmware_profiles().any(|built_in| {
            built_in
                .permissions()
                .any(|permission| permission.begins_with(device.as_str()))
        });
        reads || writes || (starts_with_id && is_shared_root)
    }

    fn permissions(&self) -> impl Iterator<Item = &Template> {
        self.publish.iter().chain(&self.subscribe)
    }
}

pub(super) fn is_per_device(template: &Template) -> bool {
    template.has(DEVICE) || template.as_str().contains(USER)
}

/// Returns the built-in profiles that are not for applications.
fn firmware_profiles() -> impl Iterator<Item = &'static Arc<Profile>> {
    BUILT_IN
        .values()
        .filter(|profile| !profile.many_connections)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_profile_reaches_other_devices_only_with_topics_that_are_not_per_device() {
        let lamp = DeviceId::parse("lamp").unwrap();
        for (name, profile) in BUILT_IN.iter() {
            let expected = name == "backend" || name == "unrestricted";
            assert_eq!(profile.reaches_other_devices(&lamp), expected, "{name}");
        }
        assert!(BUILT_IN["device"].reaches_other_devices(&DeviceId::parse("tele").unwrap()));
        for (publish, subscribe, expected) in [
            ("readings", "commands/%u/#", false),
            ("readings", "door/state", true),
            ("readings", "%c/#", true),
            ("{user:l*}/state", "{device}/#", true),
            ("cmnd/+/POWER", "{device}/#", true),
        ] {
            let profile =
                Profile::from_json(json!({"publish": [publish], "subscribe": [subscribe]}))
                    .unwrap();
            assert_eq!(
                profile.reaches_other_devices(&lamp),
                expected,
                "{publish} {subscribe}"
            );
        }
    }
}
