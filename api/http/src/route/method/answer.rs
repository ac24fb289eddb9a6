//! The response of `POST /twins/{id}/methods`.

use roost_actors::client::MethodAnswer;
use roost_model::ErrorCode;
use serde::Serialize;
use serde_json::value::RawValue;

use crate::error::ApiError;

/// The device's response to a direct method.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = DirectMethodResponse))]
pub(crate) struct MethodResponseDocument {
    /// The status code that the device chose.
    pub(crate) status: i32,
    /// The device's JSON.
    #[cfg_attr(test, schema(value_type = serde_json::Value))]
    pub(crate) payload: Box<RawValue>,
}

impl MethodResponseDocument {
    /// Errors: bad gateway when the device's payload is not JSON.
    pub(crate) fn new(response: MethodAnswer) -> Result<Self, ApiError> {
        let not_json = |error| {
            let text = format!("the device's response is not JSON: {error}");
            ApiError::new(ErrorCode::GenericBadGateway, text)
        };
        Ok(Self {
            status: response.status,
            payload: json_payload(&response.payload).map_err(not_json)?,
        })
    }
}

/// Parses a device's payload. An empty one is `null`.
pub(crate) fn json_payload(payload: &[u8]) -> serde_json::Result<Box<RawValue>> {
    if payload.iter().all(u8::is_ascii_whitespace) {
        Ok(RawValue::NULL.to_owned())
    } else {
        serde_json::from_slice(payload)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(payload: &[u8]) -> Result<String, u32> {
        let response = MethodAnswer {
            status: -1,
            payload: payload.to_vec(),
        };
        MethodResponseDocument::new(response)
            .map(|document| serde_json::to_string(&document).unwrap())
            .map_err(|error| error.code().number)
    }

    #[test]
    fn the_device_payload_is_forwarded_verbatim() {
        let expected = r#"{"status":-1,"payload":{"b":1.0,"a":2}}"#;
        assert_eq!(document(br#"{"b":1.0,"a":2}"#), Ok(expected.to_owned()));
    }

    #[test]
    fn an_empty_payload_is_null() {
        for empty in [&b""[..], b" ", b"null"] {
            let null = r#"{"status":-1,"payload":null}"#;
            assert_eq!(document(empty), Ok(null.to_owned()));
        }
    }

    #[test]
    fn invalid_json_from_the_device_is_502() {
        for invalid in [&b"{"[..], b"yes", b"\xff"] {
            assert_eq!(document(invalid), Err(502_000));
        }
    }
}
