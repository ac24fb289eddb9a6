//! Parses a JSON batch of messages.

use actix_web::web::Bytes;
use base64::Engine as _;
use base64::alphabet;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use roost_model::{ErrorCode, Event, Limits};
use serde::Deserialize;

use super::check_size;
use super::property::{Property, classify, is_valid_name, system_value};
use crate::dto::Properties;
use crate::error::ApiError;
use crate::json::{self, UnknownFields};

/// The content type that makes a request a batch.
pub(crate) const BATCH_CONTENT_TYPE: &str = "application/vnd.microsoft.iothub.json";

/// Padding is optional, because only some clients add it.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// One message of a batch.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "camelCase")]
pub(crate) struct BatchItem {
    /// Base64, or text when `base64Encoded` is false.
    body: String,
    /// True when absent.
    base64_encoded: Option<bool>,
    /// `iothub-messageid` and the like, and `iothub-app-<name>` for properties of the application.
    #[serde(default)]
    #[cfg_attr(test, schema(value_type = std::collections::BTreeMap<String, Option<String>>))]
    properties: Properties,
}

/// Parses a batch. One invalid message fails the whole batch.
///
/// Errors: DeserializationError when it is not a JSON array of messages, ArgumentInvalid for an empty batch or a
/// property that is not allowed, MessageTooLarge if a message is too large or the batch exceeds its limits.
/// Errors identify the message by its zero-based index.
pub(crate) fn parse_batch(body: &[u8], limits: &Limits) -> Result<Vec<Event>, ApiError> {
    let items = items(body, UnknownFields::Ignore)?;
    if items.is_empty() {
        return Err(ApiError::invalid("the batch is empty"));
    }
    if items.len() > limits.max_batch_messages {
        let limit = limits.max_batch_messages;
        let text = format!(
            "a batch must have at most {limit} messages, found {}",
            items.len()
        );
        return Err(ApiError::new(ErrorCode::MessageTooLarge, text));
    }
    let events: Vec<Event> = items
        .into_iter()
        .enumerate()
        .map(|(index, item)| read(index, item, limits))
        .collect::<Result<_, _>>()?;
    let size: usize = events.iter().map(Event::size).sum();
    if size > limits.max_batch_bytes {
        let limit = limits.max_batch_bytes;
        let text = format!("a batch must have at most {limit} bytes, found {size}");
        return Err(ApiError::new(ErrorCode::MessageTooLarge, text));
    }
    Ok(events)
}

/// Reads a batch that must hold exactly one message, whatever its size. Unknown fields are refused, because only
/// a Roost extension route accepts this form.
///
/// Errors: as [`parse_batch`].
pub(super) fn parse_single_item(body: &[u8]) -> Result<Event, ApiError> {
    match <[BatchItem; 1]>::try_from(items(body, UnknownFields::Refuse)?) {
        Ok([item]) => read_item(0, item),
        Err(_) => Err(ApiError::invalid("the batch must hold one message")),
    }
}

fn items(body: &[u8], unknown_fields: UnknownFields) -> Result<Vec<BatchItem>, ApiError> {
    unknown_fields.read_verbatim("the batch", &json::text(body)?)
}

fn read(index: usize, item: BatchItem, limits: &Limits) -> Result<Event, ApiError> {
    let event = read_item(index, item)?;
    check_size(&event, limits)?;
    Ok(event)
}

fn read_item(index: usize, item: BatchItem) -> Result<Event, ApiError> {
    let body = if item.base64_encoded.unwrap_or(true) {
        let decoded = BASE64.decode(&item.body).map_err(|error| {
            ApiError::invalid(format!(
                "the body of message {index} is not base64: {error}"
            ))
        })?;
        Bytes::from(decoded)
    } else {
        Bytes::from(item.body)
    };
    let mut event = Event {
        system: Vec::new(),
        properties: Vec::new(),
        body,
    };
    for (name, value) in item.properties {
        add(index, &mut event, &name, value)?;
    }
    Ok(event)
}

fn add(index: usize, event: &mut Event, name: &str, value: Option<String>) -> Result<(), ApiError> {
    let refused = |problem: &str| {
        Err(ApiError::invalid(format!(
            "message {index}: {name} {problem}"
        )))
    };
    match classify(name) {
        Property::System(property) => {
            if event
                .system
                .iter()
                .any(|(existing, _)| *existing == property)
            {
                return refused("is given twice");
            }
            // A system property without a value is one that was not set.
            let value = value.map(|value| system_value(property, name, value));
            let value = value.transpose()?.flatten();
            event.system.extend(value.map(|value| (property, value)));
        }
        Property::Application(app_name) if !is_valid_name(app_name) => {
            return refused("is not a valid property name");
        }
        Property::Application(app_name) => {
            if event
                .properties
                .iter()
                .any(|(existing, _)| existing == app_name)
            {
                return refused("is given twice");
            }
            event.properties.push((app_name.to_owned(), value));
        }
        Property::Ignored => {}
        Property::Unrelated => return refused("must have the prefix iothub-app-"),
    }
    Ok(())
}

#[cfg(test)]
mod tests;
