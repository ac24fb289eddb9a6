//! Event kinds: a superset of [`MessageSource`], which is exhaustive and so cannot gain variants.

use super::coded_enum::coded_enum;
use super::source::MessageSource;

coded_enum! {
    /// The annotation `iothub-message-source` of an event. Shared variants have the same codes as in [`MessageSource`].
    pub enum EventKind;

    Telemetry = 0, "Telemetry";
    TwinChange = 1, "twinChangeEvents";
    DeviceLifecycle = 2, "deviceLifecycleEvents";
    DeviceConnectionState = 3, "deviceConnectionStateEvents";
    DigitalTwinChange = 4, "digitalTwinChangeEvents";
    DeviceJobLifecycle = 5, "deviceJobLifecycleEvents";
    DeviceStream = 6, "deviceStreamEvents";
    /// An alarm was raised or cleared. A Roost extension.
    DeviceAlarm = 7, "deviceAlarmEvents";
}

impl EventKind {
    /// Returns the nearest [`MessageSource`]. An alarm maps to the connection state.
    pub fn source(self) -> MessageSource {
        MessageSource::from_code(self.code()).unwrap_or(MessageSource::DeviceConnectionState)
    }
}

impl From<MessageSource> for EventKind {
    fn from(source: MessageSource) -> Self {
        Self::ALL[usize::from(source.code())]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_source_is_the_kind_of_the_same_name() {
        for &source in MessageSource::ALL {
            assert_eq!(EventKind::from(source).name(), source.name());
            assert_eq!(EventKind::from(source).source(), source);
        }
    }
}
