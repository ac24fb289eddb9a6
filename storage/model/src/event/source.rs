//! The kinds of events.

use super::coded_enum::coded_enum;

coded_enum! {
    /// The kind of an event: the annotation `iothub-message-source`.
    pub enum MessageSource;

    /// A message from a device.
    Telemetry = 0, "Telemetry";
    /// A change of a twin's tags or properties.
    TwinChange = 1, "twinChangeEvents";
    /// An identity was created or deleted.
    DeviceLifecycle = 2, "deviceLifecycleEvents";
    /// A device connected or disconnected.
    DeviceConnectionState = 3, "deviceConnectionStateEvents";
    /// A change of a digital twin.
    DigitalTwinChange = 4, "digitalTwinChangeEvents";
    /// A job on a device made progress.
    DeviceJobLifecycle = 5, "deviceJobLifecycleEvents";
    /// A device stream began or ended. A Roost extension.
    DeviceStream = 6, "deviceStreamEvents";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_codes_round_trip_and_others_are_refused() {
        for &source in MessageSource::ALL {
            assert_eq!(MessageSource::from_code(source.code()), Some(source));
        }
        assert_eq!(MessageSource::from_code(7), None);
        assert_eq!(MessageSource::from_code(u8::MAX), None);
    }

    #[test]
    fn telemetry_is_spelled_with_a_capital_and_the_rest_in_camel_case() {
        assert_eq!(MessageSource::Telemetry.name(), "Telemetry");
        assert_eq!(
            MessageSource::DeviceConnectionState.name(),
            "deviceConnectionStateEvents"
        );
    }
}
