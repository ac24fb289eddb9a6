//! The body of `POST /twins/{id}/methods`.

use std::time::Duration;

use roost_actors::client::MethodCall;
use roost_model::{ErrorCode, limits};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::error::ApiError;

/// A direct method invocation. Job documents call the response timeout `timeoutInSeconds`; both names are accepted.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = DirectMethodRequest))]
#[serde(rename_all = "camelCase")]
pub(crate) struct MethodRequest {
    /// A name that the device defines.
    pub(crate) method_name: Option<String>,
    /// Any JSON, up to 128 KiB. Absent: the device gets an empty body, and for `null` it gets `null`.
    #[serde(default, deserialize_with = "deserialize_nullable")]
    #[cfg_attr(test, schema(value_type = Option<serde_json::Value>))]
    pub(crate) payload: Option<Box<RawValue>>,
    /// How long the device may take to answer, 5 to 300; 30 when absent or null.
    #[serde(default, alias = "timeoutInSeconds", deserialize_with = "number")]
    #[cfg_attr(test, schema(value_type = Option<u32>))]
    pub(crate) response_timeout_in_seconds: Option<u32>,
    /// How long to wait for a device that is not online, 0 to 300; 0 when absent or null.
    #[serde(default, deserialize_with = "number")]
    #[cfg_attr(test, schema(value_type = Option<u32>))]
    pub(crate) connect_timeout_in_seconds: Option<u32>,
}

/// Distinguishes an explicit `null` from an absent field.
fn deserialize_nullable<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Box<RawValue>>, D::Error> {
    Box::deserialize(deserializer).map(Some)
}

/// Deserializes an integer or a numeric string: the Azure CLI sends `"30"`.
fn number<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u32>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "expected a whole number of seconds")]
    enum NumberOrString {
        Number(u32),
        Text(String),
    }
    Option::deserialize(deserializer)?
        .map(|value| match value {
            NumberOrString::Number(number) => Ok(number),
            NumberOrString::Text(text) => text.trim().parse().map_err(|_| {
                D::Error::custom(format_args!("{text:?} is not a whole number of seconds"))
            }),
        })
        .transpose()
}

impl MethodRequest {
    /// Errors: ArgumentNull without a name, ArgumentInvalid for an invalid name or timeout, MessageTooLarge for a
    /// payload above `max_bytes`.
    pub(crate) fn into_call(self, max_bytes: usize) -> Result<MethodCall, ApiError> {
        let name = self.method_name.filter(|name| !name.is_empty());
        let name = name.ok_or_else(|| ApiError::missing("methodName is needed"))?;
        if name.chars().count() > limits::MAX_METHOD_NAME_CHARS {
            return Err(ApiError::invalid(format!(
                "methodName has more than {} characters",
                limits::MAX_METHOD_NAME_CHARS
            )));
        }
        let payload = self.payload.as_deref().map_or("", RawValue::get);
        if payload.len() > max_bytes {
            return Err(ApiError::new(
                ErrorCode::MessageTooLarge,
                format!(
                    "the payload has {} bytes, at most {max_bytes} are allowed",
                    payload.len()
                ),
            ));
        }
        let response = seconds(
            "responseTimeoutInSeconds",
            self.response_timeout_in_seconds,
            limits::DEFAULT_METHOD_RESPONSE_SECONDS,
            limits::MIN_METHOD_RESPONSE_SECONDS,
        )?;
        let connect = seconds(
            "connectTimeoutInSeconds",
            self.connect_timeout_in_seconds,
            0,
            0,
        )?;
        Ok(MethodCall {
            name,
            payload: payload.as_bytes().to_vec(),
            connect_timeout: connect,
            response_timeout: response,
        })
    }
}

fn seconds(name: &str, value: Option<u32>, default: u32, min: u32) -> Result<Duration, ApiError> {
    let max = limits::MAX_METHOD_TIMEOUT_SECONDS;
    let value = value.unwrap_or(default);
    if (min..=max).contains(&value) {
        Ok(Duration::from_secs(u64::from(value)))
    } else {
        Err(ApiError::invalid(format!(
            "{name} must be from {min} to {max}"
        )))
    }
}

#[cfg(test)]
mod tests;
