//! The channels that a device can subscribe to.

/// A kind of message that a hub sends to a device or module. The discriminants are stored: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum Channel {
    /// Cloud-to-device messages, each acknowledged by the device.
    DeviceBound = 0,
    /// Messages for a module's inputs.
    Inputs = 1,
    /// Responses to twin requests.
    TwinResponses = 2,
    /// Changes of the desired properties.
    DesiredProperties = 3,
    /// Direct method calls.
    Methods = 4,
    /// Device stream requests and responses.
    Streams = 5,
    /// Cloud-to-device messages at QoS 0, completed when sent. Mutually exclusive with [`Channel::DeviceBound`].
    DeviceBoundUnacknowledged = 6,
}

/// A device's subscriptions: a set of channels in one byte.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, bincode::Encode, bincode::Decode)]
pub struct Channels(u8);

impl Channels {
    pub const NONE: Channels = Channels(0);

    #[must_use]
    pub const fn with(self, channel: Channel) -> Self {
        Self(self.0 | 1 << channel as u8)
    }

    #[must_use]
    pub const fn without(self, channel: Channel) -> Self {
        Self(self.0 & !(1 << channel as u8))
    }

    pub const fn contains(self, channel: Channel) -> bool {
        self.0 & 1 << channel as u8 != 0
    }

    /// Returns whether cloud-to-device messages should be delivered, acknowledged or not.
    pub const fn wants_messages(self) -> bool {
        self.contains(Channel::DeviceBound) || self.contains(Channel::DeviceBoundUnacknowledged)
    }

    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }
}

impl FromIterator<Channel> for Channels {
    fn from_iter<I: IntoIterator<Item = Channel>>(channels: I) -> Self {
        channels.into_iter().fold(Self::NONE, Self::with)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;

    #[test]
    fn channels_can_be_added_and_removed() {
        let set: Channels = [Channel::Methods, Channel::Streams].into_iter().collect();
        assert!(set.contains(Channel::Methods) && set.contains(Channel::Streams));
        assert!(!set.contains(Channel::DeviceBound));
        assert!(!set.without(Channel::Methods).contains(Channel::Methods));
        assert!(Channels::NONE.is_empty() && !set.is_empty());
    }

    #[test]
    fn wants_messages_is_true_for_both_cloud_to_device_channels() {
        for channel in [Channel::DeviceBound, Channel::DeviceBoundUnacknowledged] {
            assert!(Channels::NONE.with(channel).wants_messages());
        }
        assert!(!Channels::NONE.with(Channel::Inputs).wants_messages());
    }

    #[test]
    fn a_set_is_stored_in_one_byte() {
        let set: Channels = [Channel::DeviceBound, Channel::DesiredProperties]
            .into_iter()
            .collect();
        assert_eq!(codec::encode(1, &set), [1, 0b1001]);
        assert_eq!(codec::decode(1, &[1, 0b1001]), Ok((1, set)));
    }
}
