//! Maps header names to message properties.

use roost_model::{SystemProperty, Timestamp};

use crate::error::ApiError;

/// A message property, from a header or from a field of a batch item's `properties`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Property<'a> {
    /// A system property.
    System(SystemProperty),
    /// An application property, with the prefix removed from its name.
    Application(&'a str),
    /// An IoT Hub header that has no meaning for events, such as `iothub-ack`.
    Ignored,
    /// Not an IoT Hub header.
    Unrelated,
}

const APPLICATION: &str = "iothub-app-";

/// An example of the timestamp format that every SDK can parse.
const EXAMPLE_TIME: &str = "2026-11-21T08:00:00.0000000Z";

/// Classifies a name. IoT Hub's names and prefixes are case-insensitive.
pub(super) fn classify(name: &str) -> Property<'_> {
    if let Some((prefix, app_name)) = name.split_at_checked(APPLICATION.len())
        && prefix.eq_ignore_ascii_case(APPLICATION)
    {
        return Property::Application(app_name);
    }
    let lower = name.to_ascii_lowercase();
    match lower.as_str() {
        "iothub-messageid" => Property::System(SystemProperty::MessageId),
        "iothub-correlationid" => Property::System(SystemProperty::CorrelationId),
        "iothub-userid" => Property::System(SystemProperty::UserId),
        "iothub-contenttype" => Property::System(SystemProperty::ContentType),
        "iothub-contentencoding" => Property::System(SystemProperty::ContentEncoding),
        "iothub-expiry" => Property::System(SystemProperty::AbsoluteExpiryTime),
        // The Java SDK spells this header differently from the other SDKs.
        "iothub-creationtimeutc" | "iothub-creation-time-utc" => {
            Property::System(SystemProperty::CreationTimeUtc)
        }
        "iothub-interface-id" => Property::System(SystemProperty::InterfaceId),
        "iothub-messageschema" => Property::System(SystemProperty::MessageSchema),
        "dt-subject" => Property::System(SystemProperty::Subject),
        _ if lower.starts_with("iothub-") => Property::Ignored,
        _ => Property::Unrelated,
    }
}

/// Normalizes the value of a system property. Returns `None` if the value means "not set".
///
/// Creation times get the format that every SDK reads. The C# SDK drops its connection on any other.
///
/// Errors: ArgumentInvalid for an invalid time.
pub(super) fn system_value(
    property: SystemProperty,
    name: &str,
    value: String,
) -> Result<Option<String>, ApiError> {
    if property != SystemProperty::CreationTimeUtc {
        return Ok(Some(value));
    }
    // Some SDKs write 0 for none.
    let text = value.trim();
    if text.is_empty() || text == "0" {
        return Ok(None);
    }
    match Timestamp::parse_iso(text) {
        Ok(at) if at.is_never() => Ok(None),
        // Keep the original, which may be more precise than the hub's timestamps.
        Ok(_) if text.len() == EXAMPLE_TIME.len() && text.ends_with('Z') => {
            Ok(Some(text.to_owned()))
        }
        Ok(at) => Ok(Some(at.to_iso())),
        Err(_) => Err(ApiError::invalid(format!(
            "{name} must be a date and time like {EXAMPLE_TIME}"
        ))),
    }
}

/// Returns whether `name` is a valid property name over HTTPS. Source: IoT Hub developer guide, "Create and read
/// messages".
pub(super) fn is_valid_name(name: &str) -> bool {
    !name.is_empty()
        && name
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&b))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use roost_model::SystemProperty;

    use super::{Property, classify, is_valid_name, system_value};

    #[test]
    fn system_properties_are_known_in_any_case() {
        let expected = Property::System(SystemProperty::MessageId);
        assert_eq!(classify("iothub-messageid"), expected);
        assert_eq!(classify("IoTHub-MessageId"), expected);
    }

    #[test]
    fn the_creation_time_is_normalized_under_both_header_names() {
        let property = SystemProperty::CreationTimeUtc;
        let read = |value: &str| system_value(property, "x", value.to_owned());
        let exact = "2026-11-21T08:00:00.1234567Z";
        for (value, expected) in [
            ("2026-11-21T08:00:00Z", Some("2026-11-21T08:00:00.0000000Z")),
            (
                "2026-11-21T10:00:00+02:00",
                Some("2026-11-21T08:00:00.0000000Z"),
            ),
            (exact, Some(exact)),
            ("0", None),
            (" ", None),
        ] {
            assert_eq!(read(value).unwrap().as_deref(), expected, "{value}");
        }
        assert_eq!(read("yesterday").unwrap_err().code().number, 400_004);
        for name in ["iothub-creationtimeutc", "iothub-creation-time-utc"] {
            assert_eq!(classify(name), Property::System(property));
        }
    }

    #[test]
    fn an_application_property_keeps_the_case_of_its_own_name() {
        assert_eq!(
            classify("IOTHUB-APP-TempAlert"),
            Property::Application("TempAlert")
        );
    }

    #[test]
    fn a_device_cannot_set_hub_assigned_properties() {
        for name in [
            "iothub-connection-device-id",
            "iothub-message-source",
            "iothub-enqueuedtime",
        ] {
            assert_eq!(classify(name), Property::Ignored);
        }
    }

    #[test]
    fn other_headers_are_unrelated() {
        assert_eq!(classify("user-agent"), Property::Unrelated);
        assert_eq!(classify("iothub"), Property::Unrelated);
    }

    proptest! {
        #[test]
        fn every_name_after_the_prefix_is_an_application_property(app_name in ".{0,40}") {
            let name = format!("iothub-app-{app_name}");
            prop_assert_eq!(classify(&name), Property::Application(&app_name));
        }

        #[test]
        fn classification_never_panics(name in ".{0,40}") {
            let _ = (classify(&name), is_valid_name(&name));
        }
    }
}
