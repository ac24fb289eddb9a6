//! The headers of a message that a device receives.

use actix_web::HttpResponseBuilder;
use actix_web::http::header::{HeaderMap, HeaderName, HeaderValue, USER_AGENT};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use roost_actors::client::ReceivedMessage;
use roost_model::{Acknowledge, Identity, SystemProperty};

/// The ASCII characters that a header name cannot contain (RFC 9110, 5.6.2).
const ESCAPED_IN_NAMES: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'(')
    .add(b')')
    .add(b',')
    .add(b'/')
    .add(b':')
    .add(b';')
    .add(b'<')
    .add(b'=')
    .add(b'>')
    .add(b'?')
    .add(b'@')
    .add(b'[')
    .add(b'\\')
    .add(b']')
    .add(b'{')
    .add(b'}');
const ESCAPED_IN_VALUES: &AsciiSet = &CONTROLS.add(b'%');
/// The prefix of the Node SDK's `User-Agent`. Node decodes header values as Latin-1.
const NODE_SDK: &[u8] = b"azure-iot-device/";

/// Writes the headers that the device SDKs read, and returns the names whose case and order must be preserved.
/// Characters that a header cannot carry to this client are percent-encoded.
pub(crate) fn write_devicebound_headers(
    request: &HeaderMap,
    response: &mut HttpResponseBuilder,
    identity: &Identity,
    message: &ReceivedMessage,
) -> Vec<String> {
    let agent = request.get(USER_AGENT);
    let reads_latin_1 = agent.is_some_and(|agent| agent.as_bytes().starts_with(NODE_SDK));
    let mut header_names = Vec::new();
    let mut set = |name: &str, value: &str| {
        if let Some(pair) = encode_header(name, value, reads_latin_1) {
            // Two properties may differ in letter case alone.
            response.append_header(pair);
            header_names.push(name.to_owned());
        }
    };
    set("ETag", &format!("\"{}\"", message.lock));
    set("iothub-to", &recipient(identity));
    set("iothub-sequencenumber", &message.sequence.to_string());
    set("iothub-enqueuedtime", &message.enqueued_at.to_iso());
    set("iothub-expiry", &message.expires_at.to_iso());
    set("iothub-deliverycount", &message.delivery_count.to_string());
    if message.acknowledge != Acknowledge::None {
        set("iothub-ack", message.acknowledge.name());
    }
    for (property, value) in &message.content.system {
        if let Some(name) = header_name(*property) {
            set(name, value);
        }
    }
    for (name, value) in &message.content.properties {
        let value = value.as_deref().unwrap_or_default();
        let name = utf8_percent_encode(name, ESCAPED_IN_NAMES);
        set(&format!("iothub-app-{name}"), value);
    }
    header_names
}

/// Returns the `to` property of a message for `identity`.
fn recipient(identity: &Identity) -> String {
    match &identity.module {
        None => format!("/devices/{}/messages/deviceBound", identity.device),
        Some(module) => format!(
            "/devices/{}/modules/{module}/messages/deviceBound",
            identity.device
        ),
    }
}

/// Returns the header name for a system property that a message's sender can set.
fn header_name(property: SystemProperty) -> Option<&'static str> {
    Some(match property {
        SystemProperty::MessageId => "iothub-messageid",
        SystemProperty::CorrelationId => "iothub-correlationid",
        SystemProperty::UserId => "iothub-userid",
        SystemProperty::ContentType => "ContentType",
        SystemProperty::ContentEncoding => "ContentEncoding",
        SystemProperty::CreationTimeUtc => "iothub-creationtimeutc",
        SystemProperty::MessageSchema => "iothub-messageschema",
        SystemProperty::InterfaceId => "iothub-interface-id",
        SystemProperty::Subject => "dt-subject",
        _ => return None,
    })
}

fn encode_header(name: &str, value: &str, in_latin_1: bool) -> Option<(HeaderName, HeaderValue)> {
    let name = HeaderName::from_bytes(name.as_bytes()).ok()?;
    let exact = if in_latin_1 {
        value.chars().map(|c| u8::try_from(c).ok()).collect()
    } else {
        Some(value.as_bytes().to_vec())
    };
    let exact = exact.and_then(|bytes| HeaderValue::from_bytes(&bytes).ok());
    let encoded = || {
        utf8_percent_encode(value, ESCAPED_IN_VALUES)
            .to_string()
            .parse()
            .ok()
    };
    Some((name, exact.or_else(encoded)?))
}
