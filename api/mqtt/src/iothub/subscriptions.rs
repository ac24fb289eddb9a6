//! The subscription state of a connection.

use std::hash::{DefaultHasher, Hasher as _};

use roost_model::{Channel, Channels};

use super::filter::request_name;

/// Maximum number of filters tracked per client. Additional ones are merged into the last.
const MAX_FILTERS: usize = 32;

/// The channels that the hub has confirmed, and those that the client has requested.
///
/// The leader starts delivering as soon as it records a subscription. Messages may thus precede its response and the
/// SUBACK, which MQTT allows (3.1.1, 3.8.4).
pub(crate) struct Subscriptions {
    confirmed: Channels,
    requested: Channels,
    /// The client's filters, which may overlap. A channel stays subscribed until its last filter is removed.
    filters: Vec<Filter>,
}

/// A filter that the client has subscribed to on this connection.
struct Filter {
    /// A hash of the filter, to avoid keeping the string for the connection's lifetime.
    hash: u64,
    /// A hash of the only method or stream that it matches.
    name: Option<u64>,
    channels: Channels,
}

/// The effect of a SUBSCRIBE or UNSUBSCRIBE on the channels that its filters stand for.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Change([Option<(Channel, bool)>; size_of::<Channels>() * 8]);

// === impl Subscriptions ===

impl Subscriptions {
    /// Creates the state of a client that is already subscribed to `resumed`.
    pub(crate) fn new(resumed: Channels) -> Self {
        Self {
            confirmed: resumed,
            requested: resumed,
            filters: Vec::new(),
        }
    }

    /// Adds or replaces a filter that matches `channels` (MQTT 3.1.1, 3.8.4). Unless `is_acknowledged`, messages are
    /// completed when they are sent.
    pub(crate) fn add(&mut self, filter: &str, channels: &[Channel], is_acknowledged: bool) {
        let wanted = channels.iter().map(|channel| match channel {
            Channel::DeviceBound if !is_acknowledged => Channel::DeviceBoundUnacknowledged,
            channel => *channel,
        });
        self.remove(filter);
        let filters = &mut self.filters;
        if filters.len() < MAX_FILTERS {
            filters.push(Filter {
                hash: hash(filter),
                name: name_hash(filter),
                channels: wanted.collect(),
            });
        } else if let Some(last) = filters.last_mut() {
            last.channels = wanted.fold(last.channels, Channels::with);
        }
    }

    /// Returns whether `filter` can be added. One that names a method cannot be merged, so it never takes the last place.
    pub(crate) fn has_room_for(&self, filter: &str) -> bool {
        let key = (hash(filter), name_hash(filter));
        let others = self
            .filters
            .iter()
            .filter(|entry| (entry.hash, entry.name) != key);
        key.1.is_none() || others.count() + 1 < MAX_FILTERS
    }

    /// Returns whether the client's filters match a request's topic. A resumed subscription has none, and matches all.
    pub(crate) fn matches_request(&self, channel: Channel, topic: &str) -> bool {
        let filters = self
            .filters
            .iter()
            .filter(|filter| filter.channels.contains(channel));
        let mut names = filters.map(|filter| filter.name).peekable();
        names.peek().is_none() || names.any(|name| name.is_none() || name == name_hash(topic))
    }

    pub(crate) fn remove(&mut self, filter: &str) {
        let key = (hash(filter), name_hash(filter));
        self.filters.retain(|entry| (entry.hash, entry.name) != key);
        if self.filters.is_empty() {
            self.filters = Vec::new();
        }
    }

    /// Returns the change that brings these channels in line with the client's filters; messages get the highest QoS
    /// among them (MQTT 3.1.1, 3.3.5).
    pub(crate) fn change(&self, channels: &[Channel]) -> Change {
        let filters = &self.filters;
        let has = |channel| {
            filters
                .iter()
                .any(|filter| filter.channels.contains(channel))
        };
        let mut change = Change::default();
        for channel in channels {
            change.set(*channel, has(*channel));
            if *channel == Channel::DeviceBound {
                let other = Channel::DeviceBoundUnacknowledged;
                change.set(other, has(other) && !has(*channel));
            }
        }
        change
    }

    /// Records a change that the client has requested.
    pub(crate) fn mark_requested(&mut self, change: &Change) {
        self.requested = change.apply(self.requested);
    }

    /// Records the channels that the hub has confirmed.
    pub(crate) fn set_confirmed(&mut self, channels: Channels) {
        self.confirmed = channels;
    }

    /// Returns `true` if the client is subscribed to `channel`, or a subscribe or unsubscribe for it is in progress.
    pub(crate) fn has(&self, channel: Channel) -> bool {
        self.confirmed.contains(channel) || self.requested.contains(channel)
    }
}

/// Hashes a filter case-insensitively, so that `deviceBound` equals `devicebound`.
fn hash(filter: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    filter
        .bytes()
        .for_each(|byte| hasher.write_u8(byte.to_ascii_lowercase()));
    hasher.finish()
}

fn name_hash(text: &str) -> Option<u64> {
    let mut hasher = DefaultHasher::new();
    hasher.write(request_name(text)?.as_bytes());
    Some(hasher.finish())
}

// === impl Change ===

impl Change {
    fn set(&mut self, channel: Channel, is_wanted: bool) {
        self.0[channel as usize] = Some((channel, is_wanted));
    }

    pub(crate) fn apply(&self, channels: Channels) -> Channels {
        let changes = self.0.into_iter().flatten();
        changes.fold(channels, |channels, change| match change {
            (channel, true) => channels.with(channel),
            (channel, false) => channels.without(channel),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MESSAGES: Channel = Channel::DeviceBound;
    const UNACKNOWLEDGED: Channel = Channel::DeviceBoundUnacknowledged;

    /// Subscribes to `filter` and returns all requested channels.
    fn subscribed(
        client: &mut Subscriptions,
        filter: &str,
        channels: &[Channel],
        qos: u8,
    ) -> Channels {
        client.add(filter, channels, qos > 0);
        client.mark_requested(&client.change(channels));
        client.requested
    }

    fn unsubscribed(client: &mut Subscriptions, filter: &str, channels: &[Channel]) -> Channels {
        client.remove(filter);
        client.mark_requested(&client.change(channels));
        client.requested
    }

    fn set(channels: &[Channel]) -> Channels {
        channels.iter().copied().collect()
    }

    #[test]
    fn a_channel_is_active_before_the_hub_confirms_it() {
        let mut subscriptions = Subscriptions::new(Channels::NONE);
        assert!(!subscriptions.has(MESSAGES));
        subscribed(&mut subscriptions, "a", &[MESSAGES], 1);
        assert!(subscriptions.has(MESSAGES));
        // The response to an earlier packet.
        subscriptions.set_confirmed(set(&[Channel::Methods]));
        assert!(subscriptions.has(MESSAGES) && subscriptions.has(Channel::Methods));
    }

    #[test]
    fn a_delivery_after_the_end_of_a_subscription_is_not_expected() {
        let mut subscriptions = Subscriptions::new(set(&[MESSAGES]));
        unsubscribed(&mut subscriptions, "a", &[MESSAGES]);
        assert!(subscriptions.has(MESSAGES), "not yet confirmed");
        subscriptions.set_confirmed(Channels::NONE);
        assert!(!subscriptions.has(MESSAGES));
    }

    #[test]
    fn resubscribing_replaces_the_qos() {
        let mut client = Subscriptions::new(Channels::NONE);
        assert_eq!(
            subscribed(&mut client, "a", &[MESSAGES], 1),
            set(&[MESSAGES])
        );
        let unacknowledged = set(&[UNACKNOWLEDGED]);
        assert_eq!(subscribed(&mut client, "A", &[MESSAGES], 0), unacknowledged);
        assert_eq!(
            subscribed(&mut client, "a", &[MESSAGES], 1),
            set(&[MESSAGES])
        );
        // The QoS is also replaced if the earlier subscription was made on another connection.
        let mut client = Subscriptions::new(set(&[MESSAGES]));
        assert_eq!(subscribed(&mut client, "a", &[MESSAGES], 0), unacknowledged);
    }

    #[test]
    fn a_channel_stays_subscribed_until_its_last_filter_is_removed() {
        let mut client = Subscriptions::new(set(&[Channel::Methods]));
        let all = [MESSAGES, Channel::Inputs];
        let messages = [MESSAGES];
        subscribed(&mut client, "all", &all, 0);
        let both = subscribed(&mut client, "messages", &messages, 1);
        assert_eq!(both, set(&[Channel::Methods, MESSAGES, Channel::Inputs]));
        let other = unsubscribed(&mut client, "never subscribed to", &messages);
        assert_eq!(other, both);
        let remaining = unsubscribed(&mut client, "messages", &messages);
        assert_eq!(
            remaining,
            set(&[Channel::Methods, UNACKNOWLEDGED, Channel::Inputs])
        );
        let remaining = unsubscribed(&mut client, "all", &all);
        assert_eq!(remaining, set(&[Channel::Methods]));
    }

    #[test]
    fn excess_filters_are_merged() {
        let mut client = Subscriptions::new(Channels::NONE);
        for number in 0..100 {
            subscribed(&mut client, &number.to_string(), &[Channel::Inputs], 1);
        }
        let all = subscribed(&mut client, "other", &[MESSAGES], 1);
        assert_eq!(all, set(&[Channel::Inputs, MESSAGES]));
        assert_eq!(client.filters.len(), MAX_FILTERS);
    }
}
