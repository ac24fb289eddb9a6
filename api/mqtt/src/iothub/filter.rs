//! Topic filters that a device or module may subscribe to: those that match the topics on which the hub publishes to
//! it.
//!
//! The SDKs for C, C#, Java, Node and Python name their own identity. The one for embedded C and many programs without
//! an SDK write wildcards in other places: `devices/+/messages/devicebound/#`, `#`. Such a filter exposes no messages
//! of other identities, because the hub never sends those.

use roost_model::{Channel, Identity};

/// One level of a topic that the hub publishes to.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Level<'a> {
    /// A literal level.
    Exact(&'a str),
    /// A case-insensitive literal. Clients use both `deviceBound` and `devicebound`.
    AnyCase(&'a str),
    /// A variable level, which only a wildcard matches.
    Any,
    /// A variable level that a filter may also spell out, such as a status or a method's name.
    Value,
}

use Level::{Any, AnyCase, Exact, Value};

/// The first levels of a topic.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Root {
    /// `$iothub`, the same for every identity.
    Service,
    /// `devices/{device}[/modules/{module}]`
    Identity,
    /// `devices/{device}/modules/{module}`; a device has no such topic.
    Module,
}

/// The form of the topics on which the hub publishes a channel.
#[derive(Debug)]
pub(crate) struct OutboundTopic {
    pub(crate) channel: Channel,
    pub(crate) root: Root,
    /// The levels after the root.
    pub(crate) levels: &'static [Level<'static>],
}

impl OutboundTopic {
    /// Returns whether `identity` has such topics, and `filter` subscribes to them.
    pub(crate) fn is_matched_by(&self, filter: &str, identity: &Identity) -> bool {
        let device = Exact(identity.device.as_str());
        let root: &[Level<'_>] = match (self.root, &identity.module) {
            (Root::Service, _) => &[Exact("$iothub")],
            (Root::Identity, None) => &[Exact("devices"), device],
            (Root::Identity | Root::Module, Some(module)) => &[
                Exact("devices"),
                device,
                Exact("modules"),
                Exact(module.as_str()),
            ],
            (Root::Module, None) => return false,
        };
        matches(filter, root.iter().chain(self.levels).copied())
    }
}

/// Returns the name of the method or stream in a topic, or in a filter unless it has a wildcard there.
pub(super) fn request_name(text: &str) -> Option<&str> {
    let mut levels = text.strip_prefix("$iothub/")?.split('/');
    let (kind, _, name) = (levels.next()?, levels.next()?, levels.next()?);
    (kind != "twin" && !matches!(name, "+" | "#")).then_some(name)
}

/// Returns whether a filter is not empty, and has wildcards only where they are allowed (MQTT 3.1.1, 4.7.1).
pub(super) fn is_well_formed(filter: &str) -> bool {
    let levels = filter.strip_suffix("/#").unwrap_or(filter);
    let is_valid = |level: &str| level == "+" || !level.contains(['+', '#']);
    filter == "#" || !filter.is_empty() && levels.split('/').all(is_valid)
}

/// Returns whether a filter matches topics of this form (MQTT 3.1.1, 4.7).
pub(super) fn matches<'a>(filter: &str, topic: impl Iterator<Item = Level<'a>>) -> bool {
    let mut levels = filter.split('/');
    for (depth, expected) in topic.enumerate() {
        let is_reserved = matches!(expected, Exact(text) if depth == 0 && text.starts_with('$'));
        let fits = match (levels.next(), expected) {
            (Some("#"), _) => return !is_reserved && levels.next().is_none(),
            (Some("+"), _) => !is_reserved,
            (Some(level), Exact(text)) => level == text,
            (Some(level), AnyCase(text)) => level.eq_ignore_ascii_case(text),
            (Some(_), Value) => true,
            (Some(_), Any) | (None, _) => false,
        };
        if !fits {
            return false;
        }
    }
    // A trailing `#` also matches zero levels.
    matches!((levels.next(), levels.next()), (None | Some("#"), None))
}
