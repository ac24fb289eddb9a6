//! Profiles: the topics that a device may use, and how they map to its twin, methods and children.

mod built_in;
mod notices;
mod parse;
mod permissions;
mod privacy;
mod reach;
mod rights;
mod store;
mod wills;

use roost_model::{DeviceId, Level};
use serde_json::Value;

pub use self::parse::InvalidProfile;
pub use self::rights::Rights;
pub use self::rights::is_reserved_topic;
pub(crate) use self::store::copy_rules_for;
pub(crate) use self::store::profile_versions;
pub use self::store::{NamedProfile, delete_profile, get_profile, iter_profiles, put_profile};
use crate::template::{CHILD, Template};

/// The default of `maxQos2InFlight`. It is what mosquitto accepts by default.
const DEFAULT_QOS_2_IN_FLIGHT: u16 = 20;
/// Maximum number of unfinished QoS 2 messages to any client.
pub(crate) const MAX_QOS_2_IN_FLIGHT: u16 = 1024;

/// A valid profile.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Profile {
    /// The JSON object that the profile was parsed from.
    source: Value,
    pub(crate) publish: Vec<Template>,
    pub(crate) subscribe: Vec<Template>,
    deny_publish: Vec<Template>,
    deny_subscribe: Vec<Template>,
    drops_denied: bool,
    queues_qos0: Option<bool>,
    can_share: Option<bool>,
    requires_session: bool,
    qos_2_in_flight: Option<u16>,
    pub(crate) many_connections: bool,
    /// The field as it was written. [`Self::offline_at`] applies the default.
    pub(crate) offline: Option<Offline>,
    /// The topics on which a publish reaches no other device's own topics.
    replies: Vec<Template>,
    pub(crate) commands: Vec<Template>,
    pub(crate) upgrade_qos: bool,
    pub(crate) reported: Vec<Reported>,
    pub(crate) desired: Vec<Template>,
    pub(crate) methods: Vec<Methods>,
    pub(crate) children: Vec<Template>,
    pub(crate) create_children: bool,
    /// The topics of `children` that carry the gateway's notices. `None` selects the default.
    notices: Option<Vec<Template>>,
}

/// The session state that the hub keeps while a client is offline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Offline {
    None,
    /// The session's filters; commands wait in the device's queue.
    Queue,
    /// The session's filters, and a cursor in each partition.
    Stream,
}

/// A topic whose payloads are merged into the reported properties.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Reported {
    pub(crate) topic: Template,
    /// The property path at which payloads are merged. An empty path is the root of the reported properties.
    pub(crate) path: Vec<String>,
}

/// The topics of direct methods.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Methods {
    pub(crate) request: Template,
    pub(crate) response: Template,
}

impl Profile {
    /// Returns the profile as it was written.
    pub fn to_json(&self) -> &Value {
        &self.source
    }

    /// Returns whether devices with this profile are gateways, and so have to be Edge devices.
    pub fn has_children(&self) -> bool {
        !self.children.is_empty()
    }

    /// Returns whether a denied publish of an MQTT 3.1.1 client is acknowledged and dropped, instead of closing its
    /// connection (`onDenied`).
    pub fn drops_denied(&self) -> bool {
        self.drops_denied
    }

    /// Returns what the hub keeps for a client that is offline, in a cluster at this level.
    pub(crate) fn offline_at(&self, level: Level) -> Offline {
        match self.offline {
            Some(offline) => offline,
            None if level >= Level::V0_8 => Offline::Stream,
            None => Offline::None,
        }
    }

    /// Returns whether messages with QoS 0 wait for a client that is offline (`queueQos0`).
    pub(crate) fn queues_qos0(&self) -> bool {
        self.queues_qos0.unwrap_or(self.offline.is_some())
    }

    /// Returns whether clients may use shared subscriptions (`sharedSubscriptions`).
    pub(crate) fn can_share(&self) -> bool {
        self.can_share
            .unwrap_or(self.offline == Some(Offline::Stream))
    }

    /// Describes how the profile's behaviour changes when the upgrade from 0.7 is finished.
    pub fn upgrade_changes(&self) -> Vec<&'static str> {
        let changes = [
            (
                self.drops_denied,
                "an MQTT 3.1.1 publish past a limit closes the connection, instead of being acknowledged and dropped",
            ),
            (
                self.offline.is_none(),
                "a client that asks for a session keeps it, and gets the messages of QoS 1 and 2 that it has missed",
            ),
            (
                !self.commands.is_empty(),
                "a command for a kept session whose queue is full is delivered, instead of becoming a dead letter; \
                 a will on the topic of a command keeps its QoS",
            ),
            (
                !self.replies.is_empty(),
                "a publish to a topic in \"replies\" no longer reaches another device's own topics",
            ),
            (
                self.replies.is_empty() && self.publish.iter().any(|it| it.as_str() == "+/rpc"),
                "devices can still call each other on +/rpc, until you add that topic to \"replies\"",
            ),
            (
                self.shares_mapped_topics(),
                "devices no longer receive each other's messages on the topics of twins and methods",
            ),
        ];
        let changes = changes.into_iter().filter(|(applies, _)| *applies);
        changes.map(|(_, text)| text).collect()
    }

    /// Returns whether published commands wait for a device that has no kept session (`queueWithoutSession`).
    pub(crate) fn queues_without_session(&self) -> bool {
        !self.requires_session
    }

    /// Returns how many unfinished QoS 2 messages an MQTT 3.1.1 client gets (`maxQos2InFlight`).
    pub(crate) fn max_qos_2_in_flight(&self) -> u16 {
        self.qos_2_in_flight.unwrap_or(DEFAULT_QOS_2_IN_FLIGHT)
    }

    /// Returns whether two profiles differ at most in their description, the order of their permissions, and the
    /// defaults that they set explicitly.
    pub(crate) fn has_same_rules(&self, other: &Self) -> bool {
        self == other || self.normalized() == other.normalized()
    }

    fn normalized(&self) -> Self {
        let mut rules = self.clone();
        rules.source = Value::Null;
        rules.qos_2_in_flight = Some(self.max_qos_2_in_flight());
        rules.queues_qos0 = Some(self.queues_qos0());
        rules.can_share = Some(self.can_share());
        for templates in [
            &mut rules.publish,
            &mut rules.subscribe,
            &mut rules.deny_publish,
            &mut rules.deny_subscribe,
        ] {
            templates.sort();
            templates.dedup();
        }
        rules
    }

    /// Describes the mappings that apply to a device's topic.
    pub fn mappings(&self, device: &DeviceId, topic: &str) -> Vec<String> {
        let mut mappings = Vec::new();
        let mut describe = |template: &Template, target: &str| {
            if let Some(captures) = template.capture_for(device.as_str(), topic) {
                mappings.push(format!(
                    "{target} of {}",
                    captures.child.unwrap_or(device.as_str())
                ));
            }
        };
        for template in &self.children {
            describe(template, "an event");
        }
        for reported in &self.reported {
            let path: String = reported
                .path
                .iter()
                .map(|name| format!(".{name}"))
                .collect();
            describe(&reported.topic, &format!("properties.reported{path}"));
        }
        for template in &self.desired {
            describe(template, "properties.desired");
        }
        for methods in &self.methods {
            describe(&methods.request, "a method request");
            describe(&methods.response, "a method response");
        }
        for template in &self.commands {
            describe(template, "a command in the queue");
        }
        if self.is_reply(topic) {
            mappings.push("a reply, which reaches no other device's own topics".to_owned());
        }
        if let Some(child) = self.child_of(device, topic)
            && self.is_notice(device, child, topic)
        {
            mappings.push(format!(
                "a notice, which does not count as a message from {child}"
            ));
        }
        mappings
    }

    /// Returns the name of the child that a gateway's topic is about.
    pub(crate) fn child_of<'t>(&self, gateway: &DeviceId, topic: &'t str) -> Option<&'t str> {
        self.children
            .iter()
            .find_map(|template| template.capture_for(gateway.as_str(), topic)?.child)
    }

    /// Returns the templates of the topics on which the hub sends desired properties and method requests.
    pub(crate) fn outbound_mappings(&self) -> impl Iterator<Item = &Template> {
        let requests = self.methods.iter().map(|methods| &methods.request);
        self.desired.iter().chain(requests)
    }

    /// Returns whether the hub sends anything to children.
    pub(crate) fn delivers_to_children(&self) -> bool {
        self.outbound_mappings().any(|template| template.has(CHILD))
    }
}
