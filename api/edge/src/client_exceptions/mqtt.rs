//! Exceptions for devices on MQTT.

use std::time::Duration;

/// The SDK of an MQTT connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MqttClient {
    /// The SDK for C#.
    DotNet,
    /// The SDK for Node.js.
    Node,
    /// Any other client.
    Other,
}

impl MqttClient {
    /// Recognizes the SDK by `DeviceClientType` in the user name.
    pub fn of(client_type: &str) -> MqttClient {
        match client_type.split_once('/') {
            Some((".NET", _)) => MqttClient::DotNet,
            Some(("azure-iot-device", _)) => MqttClient::Node,
            _ => MqttClient::Other,
        }
    }

    /// Returns whether the client fails its connection at a PUBACK that is not for its oldest publish.
    ///
    /// Source: azure-iot-sdk-csharp, `OrderedTwoPhaseWorkQueue.cs`.
    pub fn needs_ordered_acks(self) -> bool {
        self == MqttClient::DotNet
    }

    /// Returns how long an event may wait for disk space, if that is limited.
    ///
    /// The SDK for Node.js publishes a message again on the same connection for every 30 s without a PUBACK, and each
    /// copy that waited would be stored.
    ///
    /// Source: azure-iot-sdk-node, `mqtt_base.ts` (`OnTheWireMessageContainer`).
    pub fn max_hold_time(self) -> Option<Duration> {
        (self == MqttClient::Node).then_some(Duration::from_secs(25))
    }

    /// Returns whether the client parses every method's payload as JSON, and responds to an empty one with 400.
    pub fn needs_json_payloads(self) -> bool {
        self == MqttClient::Node
    }
}

/// Replaces zero bytes in the query of an IoT Hub user name, so that it becomes a valid string of MQTT.
///
/// NetX Duo sends the terminator of its `DeviceClientType`.
///
/// Source: eclipse-threadx/netxduo, `nx_azure_iot_hub_client.c`.
pub fn replace_zero_bytes(username: &mut [u8]) {
    const QUERY: &[u8] = b"/?api-version=";
    let start = username.windows(QUERY.len()).position(|text| text == QUERY);
    let query = username.iter_mut().skip(start.unwrap_or(usize::MAX));
    query
        .filter(|byte| **byte == 0)
        .for_each(|byte| *byte = b'&');
}
