//! Maps header names to message properties.

use roost_model::{SystemProperty, Timestamp};

use crate::error::ApiError;

/// A message property, from a header or from a member of a batch item's `properties`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Property<'a> {
    /// A property that the hub knows.
    System(SystemProperty),
    /// A property of the application, by its own name.
    Application(&'a str),
    /// Part of the service's vocabulary without a meaning for events, such as `iothub-ack`.
    Ignored,
    /// Not of the service's vocabulary.
    Foreign,
}

const APPLICATION: &str = "iothub-app-";

/// The form of times that every SDK reads.
const EXACT_TIME: &str = "2026-11-21T08:00:00.0000000Z";

/// Reads a name, the service's part of it without regard to case.
pub(super) fn classify(name: &str) -> Property<'_> {
    if let Some((prefix, own)) = name.split_at_checked(APPLICATION.len())
        && prefix.eq_ignore_ascii_case(APPLICATION)
    {
        return Property::Application(own);
    }
    let lower = name.to_ascii_lowercase();
    match lower.as_str() {
        "iothub-messageid" => Property::System(SystemProperty::MessageId),
        "iothub-correlationid" => Property::System(SystemProperty::CorrelationId),
        "iothub-userid" => Property::System(SystemProperty::UserId),
        "iothub-contenttype" => Property::System(SystemProperty::ContentType),
        "iothub-contentencoding" => Property::System(SystemProperty::ContentEncoding),
        "iothub-expiry" => Property::System(SystemProperty::AbsoluteExpiryTime),
        // The Java SDK has another name for it than the others.
        "iothub-creationtimeutc" | "iothub-creation-time-utc" => {
            Property::System(SystemProperty::CreationTimeUtc)
        }
        "iothub-interface-id" => Property::System(SystemProperty::InterfaceId),
        "iothub-messageschema" => Property::System(SystemProperty::MessageSchema),
        "dt-subject" => Property::System(SystemProperty::Subject),
        _ if lower.starts_with("iothub-") => Property::Ignored,
        _ => Property::Foreign,
    }
}

/// The value of a system property in the form in which it is passed on; none for one that was not set.
///
/// Times of creation get the one form that every SDK reads: that for C# ends its connection over another one.
///
/// Errors: ArgumentInvalid for a time that is none.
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
        // It may be more exact than the hub's own times are.
        Ok(_) if text.len() == EXACT_TIME.len() && text.ends_with('Z') => Ok(Some(text.to_owned())),
        Ok(at) => Ok(Some(at.to_iso())),
        Err(_) => Err(ApiError::invalid(format!(
            "{name} must be a date and time like {EXACT_TIME}"
        ))),
    }
}

/// The alphabet of property names over HTTPS. Source: IoT Hub developer guide, "Create and read
/// messages".
pub(super) fn is_name(name: &str) -> bool {
    !name.is_empty()
        && name
            .bytes()
            .all(|b| b.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&b))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use roost_model::SystemProperty;

    use super::{Property, classify, is_name, system_value};

    #[test]
    fn system_properties_are_known_in_any_case() {
        let expected = Property::System(SystemProperty::MessageId);
        assert_eq!(classify("iothub-messageid"), expected);
        assert_eq!(classify("IoTHub-MessageId"), expected);
    }

    #[test]
    fn a_time_of_creation_has_one_form_and_two_names() {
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
    fn the_device_cannot_set_what_the_hub_stamps() {
        for name in [
            "iothub-connection-device-id",
            "iothub-message-source",
            "iothub-enqueuedtime",
        ] {
            assert_eq!(classify(name), Property::Ignored);
        }
    }

    #[test]
    fn other_headers_are_foreign() {
        assert_eq!(classify("user-agent"), Property::Foreign);
        assert_eq!(classify("iothub"), Property::Foreign);
    }

    proptest! {
        #[test]
        fn every_name_after_the_prefix_is_an_application_property(own in ".{0,40}") {
            let name = format!("iothub-app-{own}");
            prop_assert_eq!(classify(&name), Property::Application(&own));
        }

        #[test]
        fn no_name_makes_it_panic(name in ".{0,40}") {
            let _ = (classify(&name), is_name(&name));
        }
    }
}
