//! Scopes: the strings with which a device refers to its parent IoT Edge device.

use std::fmt;

use thiserror::Error;

use crate::id::{DeviceId, Generation};

/// The module of the Edge runtime that runs the other modules.
pub const EDGE_AGENT: &str = "$edgeAgent";
/// The module of the Edge runtime that connects on behalf of child devices and modules.
pub const EDGE_HUB: &str = "$edgeHub";
/// `managedBy` of the modules that the Edge runtime manages.
pub const EDGE_MODULE_OWNER: &str = "iotEdge";

const PREFIX: &str = "ms-azure-iot-edge://";

/// The error returned when a string is not a scope.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("a scope is {PREFIX}<device id>-<number>")]
pub struct InvalidScope;

/// The permanent scope of an Edge device, by which its children refer to it:
/// `ms-azure-iot-edge://{id}-{number}`.
///
/// Source: IoT Hub developer guide, identity registry, `deviceScope` and `parentScopes`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EdgeScope {
    pub device: DeviceId,
    /// Distinguishes the device from an earlier Edge device with the same id.
    pub number: u64,
}

impl EdgeScope {
    /// Creates the scope of an Edge device registered in this hub.
    pub fn new(device: DeviceId, generation: Generation) -> Self {
        Self {
            device,
            number: generation.get(),
        }
    }

    /// Returns whether a `deviceScope` is a user-defined label rather than the scope of an Edge device.
    pub fn is_free_text(text: &str) -> bool {
        !text.to_ascii_lowercase().contains(PREFIX) && !text.contains(char::is_control)
    }

    /// Parses a scope, which may have been issued by another hub.
    pub fn parse(text: &str) -> Result<Self, InvalidScope> {
        let (device, number) = text
            .strip_prefix(PREFIX)
            .and_then(|rest| rest.rsplit_once('-'))
            .ok_or(InvalidScope)?;
        let Generation(number) = number.parse().map_err(|_| InvalidScope)?;
        Ok(Self {
            device: DeviceId::parse(device).map_err(|_| InvalidScope)?,
            number,
        })
    }
}

impl fmt::Display for EdgeScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}-{}", self.device, self.number)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_scope_round_trips() {
        let text = "ms-azure-iot-edge://gate-way-1-637";
        let scope = EdgeScope::parse(text).unwrap();
        assert_eq!(scope.device.as_str(), "gate-way-1");
        assert_eq!(scope.number, 637);
        assert_eq!(scope.to_string(), text);
        assert_eq!(
            EdgeScope::new("e".parse().unwrap(), Generation(7)).to_string(),
            "ms-azure-iot-edge://e-7"
        );
    }

    #[test]
    fn a_malformed_scope_is_refused() {
        for text in [
            "",
            "edge-1",
            "ms-azure-iot-edge://",
            "ms-azure-iot-edge://edge",
            "ms-azure-iot-edge://edge-",
            "ms-azure-iot-edge://edge-x",
            "ms-azure-iot-edge://-1",
            "ms-azure-iot-edge://a b-1",
            "MS-AZURE-IOT-EDGE://edge-1",
        ] {
            assert_eq!(EdgeScope::parse(text), Err(InvalidScope), "{text:?}");
        }
    }

    proptest! {
        #[test]
        fn arbitrary_text_round_trips_or_is_refused(text in ".{0,60}") {
            if let Ok(scope) = EdgeScope::parse(&text) {
                prop_assert_eq!(EdgeScope::parse(&scope.to_string()), Ok(scope));
            }
        }
    }
}
