//! Cloud-to-device messages over HTTPS, whose properties are carried in headers.

mod headers;

use actix_web::http::header::HeaderMap;
use actix_web::web::Bytes;
use roost_actors::client::MessageDraft;
use roost_model::{Acknowledge, Event, SystemProperty, Timestamp};

use super::batch::parse_single_item;
use super::property::is_valid_name;
use super::single::read_single;
use crate::error::ApiError;

pub(crate) use headers::write_devicebound_headers;

const ACKNOWLEDGE: &str = "iothub-ack";

/// Reads a message from headers and a raw body.
///
/// Errors: the same as for a device's message; ArgumentInvalid for an invalid `iothub-ack` or `iothub-expiry`.
pub(crate) fn parse_devicebound(
    headers: &HeaderMap,
    body: Bytes,
) -> Result<MessageDraft, ApiError> {
    draft(headers, read_single(headers, body)?)
}

/// Reads a message from a one-item batch, a format that preserves the case of property names. Headers supply
/// `iothub-ack`, and the properties that the item lacks.
///
/// Errors: as [`parse_devicebound`]; DeserializationError when it is not a batch of one message.
pub(crate) fn parse_devicebound_item(
    headers: &HeaderMap,
    body: &[u8],
) -> Result<MessageDraft, ApiError> {
    let mut content = parse_single_item(body)?;
    let defaults = read_single(headers, Bytes::new())?;
    for (property, value) in defaults.system {
        if content.system_property(property).is_none() {
            content.set_system_property(property, value);
        }
    }
    for (name, value) in defaults.properties {
        let mut given = content.properties.iter();
        if !given.any(|(given, _)| given.eq_ignore_ascii_case(&name)) {
            content.properties.push((name, value));
        }
    }
    draft(headers, content)
}

fn draft(headers: &HeaderMap, mut content: Event) -> Result<MessageDraft, ApiError> {
    for (name, value) in &content.properties {
        let value = value.as_deref().unwrap_or_default();
        if !is_valid_name(name) || value.chars().any(char::is_control) {
            let text = format!(
                "the property {name} has an invalid name, or control characters in its value"
            );
            return Err(ApiError::invalid(text));
        }
    }
    let system = content.system.iter();
    if let Some((property, _)) = system
        .clone()
        .find(|(_, value)| value.chars().any(char::is_control))
    {
        let text = format!("the value of {} has control characters", property.name());
        return Err(ApiError::invalid(text));
    }
    let id = content.system_property(SystemProperty::MessageId);
    let limit = roost_model::limits::MAX_MESSAGE_ID_CHARS;
    if id.is_some_and(|id| id.chars().count() > limit) {
        let text = format!("iothub-messageid must have at most {limit} characters");
        return Err(ApiError::invalid(text));
    }
    let expires_at = expiry(&mut content)?;
    Ok(MessageDraft {
        content,
        acknowledge: acknowledge(headers)?,
        expires_at,
    })
}

/// Returns the expiry, and normalizes it in `content` to the format that all SDKs read. Some SDKs send 0 for none.
fn expiry(content: &mut Event) -> Result<Option<Timestamp>, ApiError> {
    let property = SystemProperty::AbsoluteExpiryTime;
    let requested = content.system_property(property).map(str::to_owned);
    content.system.retain(|(name, _)| *name != property);
    let Some(text) = requested.filter(|text| !text.is_empty() && text != "0") else {
        return Ok(None);
    };
    let at = Timestamp::parse_iso(&text).map_err(|_| {
        ApiError::invalid("iothub-expiry must be a date and time like 2026-11-21T08:00:00Z")
    })?;
    content.set_system_property(property, at.to_iso());
    Ok(Some(at))
}

fn acknowledge(headers: &HeaderMap) -> Result<Acknowledge, ApiError> {
    let Some(value) = headers.get(ACKNOWLEDGE) else {
        return Ok(Acknowledge::None);
    };
    value
        .to_str()
        .ok()
        .and_then(Acknowledge::parse)
        .ok_or_else(|| ApiError::invalid("iothub-ack must be none, positive, negative or full"))
}

#[cfg(test)]
mod tests;
