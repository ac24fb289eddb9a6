//! System properties of events.

use super::coded_enum::coded_enum;

coded_enum! {
    /// A system property of an event, next to the application's own properties. The properties that the hub sets from
    /// authentication (connection device id, generation, authentication method) are not among them.
    ///
    /// Source: IoT Hub developer guide, "Create and read IoT Hub messages".
    pub enum SystemProperty;

    /// At most 128 characters.
    MessageId = 1, "message-id";
    CorrelationId = 2, "correlation-id";
    UserId = 3, "user-id";
    ContentType = 4, "content-type";
    ContentEncoding = 5, "content-encoding";
    To = 6, "to";
    /// Kept for consumers; no effect on the delivery of events.
    AbsoluteExpiryTime = 7, "absolute-expiry-time";
    CreationTimeUtc = 8, "iothub-creation-time-utc";
    InterfaceId = 9, "iothub-interface-id";
    /// The output of a module.
    OutputName = 10, "iothub-outputname";
    /// The component of a Plug and Play model.
    Subject = 11, "dt-subject";
    /// The model id given at connect. Set by the hub; a device can't send it with an event.
    DataSchema = 12, "dt-dataschema";
    MessageSchema = 13, "iothub-message-schema";
    /// Distributed tracing.
    DiagnosticId = 14, "Diagnostic-Id";
    /// Distributed tracing.
    CorrelationContext = 15, "Correlation-Context";
    /// Marks a publish of the plain MQTT dialect, as `live` or `retained`. Set by the hub.
    /// A gateway's notice about a child has `live-notice` or `retained-notice`.
    MqttDelivery = 16, "mqtt-delivery";
}

impl SystemProperty {
    /// Returns whether a device may set this property on its events. If not, the receiving node refuses or drops it.
    pub const fn is_device_settable(self) -> bool {
        !matches!(self, Self::DataSchema | Self::MqttDelivery)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn known_codes_round_trip_and_others_are_refused() {
        for &property in SystemProperty::ALL {
            assert_eq!(SystemProperty::from_code(property.code()), Some(property));
        }
        assert_eq!(SystemProperty::from_code(0), None);
        assert_eq!(SystemProperty::from_code(17), None);
    }

    #[test]
    fn names_are_distinct() {
        let names: HashSet<_> = SystemProperty::ALL
            .iter()
            .map(|property| property.name())
            .collect();
        assert_eq!(names.len(), SystemProperty::ALL.len());
    }

    #[test]
    fn devices_can_set_all_properties_except_data_schema_and_mqtt_delivery() {
        let hub_set: Vec<_> = SystemProperty::ALL
            .iter()
            .filter(|property| !property.is_device_settable())
            .collect();
        assert_eq!(
            hub_set,
            [&SystemProperty::DataSchema, &SystemProperty::MqttDelivery]
        );
    }
}
