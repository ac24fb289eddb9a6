//! Evaluates the topic templates of profiles, for the broker and for partitions that publish wills.

use bincode::{Decode, Encode};

use super::publish::TOPIC_PROPERTY;
use super::user_part::UserPart;
use super::will::WillOptions;
use crate::event::Event;
use crate::id::DeviceId;
use crate::kv::{Key, Keyspace};

/// The longest user name or client id that can replace `%u` or `%c`. This bounds the size of a connection's filters.
const MAX_NAME_BYTES: usize = 256;

/// The values of a template's placeholders.
#[derive(Debug, Clone, Copy)]
pub struct TopicNames<'a> {
    device: &'a str,
    user: &'a str,
    client: Option<&'a str>,
}

/// A partition's copy of a profile's `publish` and `denyPublish` topic templates.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PublishRules {
    allowed: Vec<String>,
    denied: Vec<String>,
}

const DEVICE: &str = "{device}";
const USER: &str = "%u";
const CLIENT: &str = "%c";

impl<'a> TopicNames<'a> {
    /// Creates the values for `{device}`, `%u` and `%c`. A `client` of `None` stands for any client.
    pub fn new(device: &'a str, user: &'a str, client: Option<&'a str>) -> Self {
        Self {
            device,
            user,
            client,
        }
    }

    /// Fills a template that grants access. Returns `None` if a name is unusable (it is too long or contains a
    /// wildcard), or would select the hub's own topics.
    pub fn grant(&self, template: &str) -> Option<String> {
        let filter = self.fill(template)?;
        let first = template.split('/').next()?;
        let begins_with_name = has_user(first) || first.contains(CLIENT);
        let is_forbidden = begins_with_name && is_reserved_level(filter.split('/').next()?);
        (!is_forbidden).then_some(filter)
    }

    /// Fills a template that denies access. Returns `None` if a name is unusable or unknown.
    pub fn denial(&self, template: &str) -> Option<String> {
        if self.client.is_none() && template.contains(CLIENT) {
            return None;
        }
        self.fill(template)
    }

    /// Stores the user name and client id in a will, for [`PublishRules::allows_will`].
    pub fn record_in(&self, will: &mut Event) {
        // All overlong or wildcard names are treated alike, so store a short substitute.
        let shorten = |name: &'a str| if is_unusable(name) { "#" } else { name };
        let options = WillOptions {
            user: (self.user != self.device).then_some(self.user).map(shorten),
            client: self.client.map(shorten),
            ..WillOptions::default()
        };
        options.attach(will);
    }

    fn fill(&self, template: &str) -> Option<String> {
        if (is_unusable(self.user) && has_user(template))
            || (template.contains(CLIENT) && self.client.is_some_and(is_unusable))
        {
            return None;
        }
        let levels = template.split('/').map(|level| self.fill_level(level));
        Some(levels.collect::<Option<Vec<_>>>()?.join("/"))
    }

    fn fill_level(&self, level: &str) -> Option<String> {
        if level == DEVICE {
            return Some(self.device.to_owned());
        }
        if self.client.is_none() && level.contains(CLIENT) {
            return Some("+".to_owned());
        }
        let mut filled = String::new();
        let mut rest = level;
        while let Some((before, part, after)) = UserPart::split(rest) {
            filled.push_str(&self.fill_names(before));
            filled.push_str(part.of(self.user)?);
            rest = after;
        }
        filled.push_str(&self.fill_names(rest));
        Some(filled)
    }

    fn fill_names(&self, text: &str) -> String {
        // Split first, so that `%u` or `%c` inside a name stays literal.
        let parts = text.split(CLIENT).map(|part| part.replace(USER, self.user));
        parts
            .collect::<Vec<_>>()
            .join(self.client.unwrap_or_default())
    }
}

impl PublishRules {
    pub fn new(allowed: Vec<String>, denied: Vec<String>) -> Self {
        Self { allowed, denied }
    }

    /// Returns the key of a profile's rules.
    pub fn key(profile: &str) -> Key {
        Key::new(Keyspace::PublishRules, profile)
    }

    /// Returns whether a device may publish a will. A will without recorded names is checked for any client id.
    pub fn allows_will(&self, device: &DeviceId, will: &Event) -> bool {
        let WillOptions { user, client, .. } = WillOptions::of(will);
        let names = TopicNames::new(device.as_str(), user.unwrap_or(device.as_str()), client);
        let topic = will
            .properties
            .iter()
            .find(|(name, _)| name == TOPIC_PROPERTY);
        let topic = topic
            .and_then(|(_, topic)| topic.as_deref())
            .unwrap_or_default();
        let is_match = |filter: String| topic_matches(&filter, topic);
        let mut allowed = self
            .allowed
            .iter()
            .filter_map(|template| names.grant(template));
        let mut denied = self
            .denied
            .iter()
            .filter_map(|template| names.denial(template));
        allowed.any(is_match) && !denied.any(is_match)
    }
}

/// Returns whether a template has the user name or a part of it.
fn has_user(template: &str) -> bool {
    template.contains(USER) || UserPart::split(template).is_some()
}

/// Returns whether topics with this first level belong to the hub.
pub fn is_reserved_level(first_level: &str) -> bool {
    first_level.starts_with('$') || first_level == "devices"
}

/// Checks the wildcards of a filter that a definition has in its field `topic`.
pub(crate) fn check_filter(filter: &str) -> Result<(), String> {
    let mut levels = filter.split('/').peekable();
    while let Some(level) = levels.next() {
        let is_wildcard = level == "+" || level == "#" && levels.peek().is_none();
        if level.contains(['+', '#']) && !is_wildcard {
            return Err("in topic, + must be a whole level, and # the last one".to_owned());
        }
    }
    Ok(())
}

/// Returns whether a filter matches a topic name. A leading wildcard matches no topic that begins with `$`.
#[inline]
pub fn topic_matches(filter: &str, topic: &str) -> bool {
    if topic.starts_with('$') && filter.starts_with(['+', '#']) {
        return false;
    }
    let mut names = topic.split('/');
    for level in filter.split('/') {
        match (level, names.next()) {
            ("#", _) => return true,
            ("+", Some(_)) => {}
            (level, Some(name)) if level == name => {}
            _ => return false,
        }
    }
    names.next().is_none()
}

fn is_unusable(name: &str) -> bool {
    name.len() > MAX_NAME_BYTES || name.contains(['+', '#'])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plain::{Publish, will_to_publish_at};
    use crate::time::Timestamp;

    #[test]
    fn a_will_is_checked_with_its_user_and_client_id_which_are_not_published() {
        let rules = PublishRules::new(
            vec!["c/%c/#".into(), "u/%u".into()],
            vec!["c/%c/secret".into()],
        );
        let device = DeviceId::parse("a%20b").unwrap();
        for (client, topic, is_allowed) in [
            ("one", "c/one/state", true),
            ("one", "c/two/state", false),
            ("one", "c/one/secret", false),
            ("+", "c/two/state", false),
            ("one", "u/a b", true),
            ("one", "u/a%20b", false),
        ] {
            let publish = Publish {
                topic: topic.into(),
                ..Publish::default()
            };
            let mut will = publish.clone().into_event();
            TopicNames::new(device.as_str(), "a b", Some(client)).record_in(&mut will);
            assert_eq!(
                rules.allows_will(&device, &will),
                is_allowed,
                "{client}: {topic}"
            );
            assert_eq!(
                will_to_publish_at(&will, Timestamp(1)),
                publish.into_event()
            );
        }
    }
}
