//! Exceptions for provisioning clients.

use serde_json::{Map, Value};

/// The start of the Java provisioning client's `User-Agent`, and of its link property `com.microsoft:client-version`.
const JAVA_AGENT: &str = "com.microsoft.azure.sdk.iot.dps.dps-device-client";

/// Returns whether a client can read a registration's payload only as a JSON object. `agent` is its `User-Agent`, its
/// link property `com.microsoft:client-version`, or the `ClientVersion` in its MQTT user name.
///
/// The Java client sends its own JSON payload as a string, so a webhook that echoes the payload returns a string, and
/// the client then fails to parse the whole response. Over MQTT it does not name itself. It is recognized there because
/// its `ClientVersion` is an API version, which is a date; the other SDKs send a product name or a dotted version.
///
/// Source: azure-iot-sdk-java. `DeviceRegistrationParser.customPayload` is a `String`, and
/// `DeviceRegistrationResultParser.jsonPayload` a `JsonObject`. `SDKUtils.getUserAgentString` and `ContractAPIMqtt.open`
/// identify the client.
pub fn needs_object_payload(agent: &str) -> bool {
    let is_date = agent.len() >= 10
        && agent
            .bytes()
            .zip(*b"0000-00-00")
            .all(|(byte, pattern)| byte == pattern || (pattern == b'0' && byte.is_ascii_digit()));
    is_date || agent.starts_with(JAVA_AGENT)
}

/// Replaces a string that holds a JSON object with that object, for a client that [needs one](needs_object_payload).
pub fn unquote_object(payload: &mut Value) {
    if let Value::String(text) = payload
        && let Ok(object) = serde_json::from_str::<Map<String, Value>>(text)
    {
        *payload = Value::Object(object);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_java_client_needs_an_object() {
        for (agent, expected) in [
            (
                "com.microsoft.azure.sdk.iot.dps.dps-device-client/2.1.3",
                true,
            ),
            ("2019-03-31", true),
            ("2025-07-01-preview", true),
            ("1.10.0", false),
            ("2019", false),
            ("azure-iot-provisioning-py%2F2.14.0", false),
            ("", false),
        ] {
            assert_eq!(needs_object_payload(agent), expected, "{agent}");
        }
    }

    #[test]
    fn only_a_string_that_holds_an_object_is_unquoted() {
        let unquoted = |mut payload| {
            unquote_object(&mut payload);
            payload
        };
        assert_eq!(unquoted(json!(r#"{"a":"{}"}"#)), json!({"a": "{}"}));
        for payload in [
            json!("text"),
            json!("[1]"),
            json!("7"),
            json!("{"),
            json!({"a": "{}"}),
        ] {
            assert_eq!(unquoted(payload.clone()), payload);
        }
    }
}
