//! Messages that one device publishes, and that another device must not receive although its permissions match.

use roost_actors::HubClient;
use roost_model::plain::{Publish, TopicNames};
use roost_model::{DeviceId, Identity, Level};

use super::reach::is_per_device;
use super::{Profile, Rights};
use crate::filter::Filter;
use crate::message::COMMAND_PROPERTY;
use crate::template::{CHILD, DEVICE, Template};
use crate::user_name::user_of_device;

/// The value of [`COMMAND_PROPERTY`] for a publish that matches the `replies` of its sender's profile.
const REPLY_TAG: &str = "reply";

impl Profile {
    /// Tags a device's publish if it is a reply. A reply is not retained, because it would replace the receiver's
    /// retained message.
    pub(crate) fn tag_reply(&self, client: &HubClient, publish: &mut Publish) {
        if self.is_reply(&publish.topic) && client.level() >= Level::V0_8 {
            let tag = (COMMAND_PROPERTY.to_owned(), REPLY_TAG.to_owned());
            publish.user_properties.push(tag);
            publish.retain = false;
        }
    }

    pub(super) fn is_reply(&self, topic: &str) -> bool {
        let mut replies = self.replies.iter();
        replies.any(|template| template.capture(topic).is_some())
    }

    /// Returns whether a message with these `tags` is withheld from `receiver`, which has this profile.
    pub(crate) fn withholds(
        &self,
        client: &HubClient,
        receiver: &DeviceId,
        sender: &Identity,
        topic: &str,
        tags: &[String],
    ) -> bool {
        let is_reply = tags.iter().any(|tag| tag == REPLY_TAG);
        sender.device != *receiver
            && ((is_reply && self.is_own_topic(receiver, topic))
                || (self.is_mapped_by_peer(receiver, sender, topic)
                    && client.level() >= Level::V0_8))
    }

    /// Returns whether a device may receive a topic because the topic has its name, and the device is no back end.
    fn is_own_topic(&self, device: &DeviceId, topic: &str) -> bool {
        let reads_all =
            |template: &Template| template.begins_with("+") || template.begins_with("#");
        if self.many_connections || self.subscribe.iter().any(reads_all) {
            return false;
        }
        let user = user_of_device(device);
        let names = TopicNames::new(device.as_str(), &user, None);
        self.subscribe
            .iter()
            .filter(|template| is_per_device(template) || template.has_user_part())
            .filter_map(|template| Filter::parse(&names.grant(template.as_str())?).ok())
            .any(|filter| filter.matches(topic))
    }

    /// Returns whether the topic belongs to a twin or method, and the sender could have published on it with this
    /// profile. An event does not name its sender's profile, and a copy of this profile has the same topics.
    fn is_mapped_by_peer(&self, receiver: &DeviceId, sender: &Identity, topic: &str) -> bool {
        // A module is a connection of a profile with `many`, which has no mappings.
        if sender.is_module() {
            return false;
        }
        let mut mapped = self.twin_and_method_topics();
        let Some(captures) = mapped.find_map(|template| template.capture(topic)) else {
            return false;
        };
        // A child's message was published by its gateway.
        let is_child = captures.child == Some(sender.device.as_str());
        let gateway = captures.device.filter(|_| is_child);
        let gateway = gateway.and_then(|id| DeviceId::parse(id).ok());
        let publisher = gateway.as_ref().unwrap_or(&sender.device);
        publisher != receiver
            && Rights::new(self, publisher).is_ok_and(|rights| rights.check_publish(topic).is_ok())
    }

    /// Returns whether the permissions let one device publish on a topic of a twin or method, and another receive it.
    pub(super) fn shares_mapped_topics(&self) -> bool {
        // No literal level equals a placeholder, so two of them can stand for two devices.
        let narrow = |filters: Vec<Filter>, rights: &[Template], device| -> Vec<Filter> {
            let fill = |right: &Template| right.with_user_as_device().filter(&[(DEVICE, device)]);
            let rights = rights.iter().filter_map(fill);
            rights
                .flat_map(|right| filters.iter().filter_map(move |it| it.intersect(&right)))
                .collect()
        };
        let mapped = self.twin_and_method_topics();
        let mapped = mapped.filter_map(|template| template.filter(&[])).collect();
        let published = narrow(mapped, &self.publish, DEVICE);
        !narrow(published, &self.subscribe, CHILD).is_empty()
    }

    fn twin_and_method_topics(&self) -> impl Iterator<Item = &Template> {
        let reported = self.reported.iter().map(|reported| &reported.topic);
        let responses = self.methods.iter().map(|methods| &methods.response);
        reported.chain(responses).chain(self.outbound_mappings())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::built_in::BUILT_IN;
    use super::*;

    #[test]
    fn a_mapped_topic_is_withheld_only_if_a_peer_could_have_published_it() {
        let profile = Profile::from_json(json!({
            "publish": ["me/#", "{device}/#"],
            "subscribe": ["me/#", "+/+/state", "{device}/#"],
            "children": "{device}/{child}/state",
            "reported": [{"topic": "me/attributes"}, {"topic": "{device}/{child}/state"}],
            "desired": "{device}/desired",
            "methods": {"request": "me/call/{method}", "response": "me/result"},
        }))
        .unwrap();
        assert!(profile.shares_mapped_topics());
        for (sender, topic, expected) in [
            ("a", "me/attributes", true),
            ("a", "me/call/reboot", true),
            ("a", "me/result", true),
            ("a", "me/other", false),
            ("app/client", "me/attributes", false),
            ("app", "b/desired", false),
            ("lamp", "a/lamp/state", true),
            ("lamp", "b/lamp/state", false),
        ] {
            let (receiver, sender) = ("b".parse().unwrap(), sender.parse().unwrap());
            let found = profile.is_mapped_by_peer(&receiver, &sender, topic);
            assert_eq!(found, expected, "{sender} {topic}");
        }
        assert!(!BUILT_IN.values().any(|it| it.shares_mapped_topics()));
    }

    #[test]
    fn a_back_end_has_no_own_topics() {
        for (profile, expected) in [
            (json!({"subscribe": "{device}/#"}), true),
            (json!({"subscribe": ["%u/rpc", "group/#"]}), true),
            (json!({"subscribe": "b/rpc"}), false),
            (json!({"subscribe": ["{device}/#", "+/events/rpc"]}), false),
            (json!({"subscribe": "%u/#", "connections": "many"}), false),
        ] {
            let parsed = Profile::from_json(profile.clone()).unwrap();
            let found = parsed.is_own_topic(&"b".parse().unwrap(), "b/rpc");
            assert_eq!(found, expected, "{profile}");
        }
    }
}
