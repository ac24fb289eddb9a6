//! A device, or a module of a device.

use std::fmt;
use std::str::FromStr;

use thiserror::Error;

use super::{DeviceId, InvalidId, ModuleId};

/// An id that is allowed for existing identities but not for new ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error(
    "a new id must not contain {character:?} (at position {position}), because it is an MQTT wildcard: use another character"
)]
pub struct NoNewId {
    pub character: char,
    pub position: usize,
}

/// A device, or a module of a device. Each has credentials and sessions of its own.
///
/// The text form is the MQTT client id: `dev` or `dev/mod`. Ids cannot contain `/`, so it is unambiguous.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, bincode::Encode, bincode::Decode)]
pub struct Identity {
    pub device: DeviceId,
    pub module: Option<ModuleId>,
}

impl Identity {
    pub fn device(device: DeviceId) -> Self {
        Self {
            device,
            module: None,
        }
    }

    pub fn module(device: DeviceId, module: ModuleId) -> Self {
        Self {
            device,
            module: Some(module),
        }
    }

    pub fn is_module(&self) -> bool {
        self.module.is_some()
    }

    /// Checks that a new identity's id has no `+` or `#`, which are wildcards and cannot appear in topic names (MQTT
    /// 3.1.1, 4.7.1). For a module, checks only the module id. Call this before proposing, and only if the identity
    /// does not exist, so that identities created by earlier releases keep working.
    ///
    /// Source: IoT Hub developer guide, identity registry, "Device identity properties".
    ///
    /// # Errors
    /// Returns an error for the first such character.
    pub fn check_new(&self) -> Result<(), NoNewId> {
        let id = match &self.module {
            Some(module) => module.as_str(),
            None => self.device.as_str(),
        };
        match id
            .char_indices()
            .find(|(_, char)| matches!(char, '+' | '#'))
        {
            Some((position, character)) => Err(NoNewId {
                character,
                position,
            }),
            None => Ok(()),
        }
    }

    /// Returns the decoded path below the host that a shared access signature must cover: `devices/{id}` or
    /// `devices/{id}/modules/{id}`.
    pub fn resource(&self) -> Vec<&str> {
        let mut segments = vec!["devices", self.device.as_str()];
        if let Some(module) = &self.module {
            segments.extend(["modules", module.as_str()]);
        }
        segments
    }
}

impl From<DeviceId> for Identity {
    fn from(device: DeviceId) -> Self {
        Self::device(device)
    }
}

impl FromStr for Identity {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.split_once('/') {
            None => Ok(Self::device(DeviceId::parse(text)?)),
            Some((device, module)) => Ok(Self::module(
                DeviceId::parse(device)?,
                ModuleId::parse(module)?,
            )),
        }
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.module {
            None => write!(f, "{}", self.device),
            Some(module) => write!(f, "{}/{module}", self.device),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_text_form_is_the_mqtt_client_id() {
        let device: Identity = "dev1".parse().unwrap();
        assert_eq!(device, Identity::device(DeviceId::parse("dev1").unwrap()));
        let module: Identity = "dev1/mod1".parse().unwrap();
        assert_eq!(module.module.as_ref().unwrap().as_str(), "mod1");
        assert_eq!(module.to_string(), "dev1/mod1");
    }

    #[test]
    fn a_new_id_must_not_contain_mqtt_wildcards() {
        let check = |text: &str| text.parse::<Identity>().unwrap().check_new();
        let refused = |character, position| {
            Err(NoNewId {
                character,
                position,
            })
        };
        assert_eq!(check("a+b"), refused('+', 1));
        assert_eq!(check("dev/#"), refused('#', 0));
        // The device already exists.
        assert_eq!(check("a+b/mod"), Ok(()));
        assert_eq!(check("azAZ09-.%_*?!(),:=@$';"), Ok(()));
    }

    #[test]
    fn empty_or_surplus_segments_are_refused() {
        for text in ["", "/", "dev/", "/mod", "dev/mod/x", "dev//mod"] {
            assert!(text.parse::<Identity>().is_err(), "{text:?}");
        }
    }

    #[test]
    fn the_resource_is_the_path_a_token_covers() {
        assert_eq!(
            "d".parse::<Identity>().unwrap().resource(),
            ["devices", "d"]
        );
        let module = "d/m".parse::<Identity>().unwrap();
        assert_eq!(module.resource(), ["devices", "d", "modules", "m"]);
    }

    proptest! {
        #[test]
        fn arbitrary_text_round_trips_or_is_refused(text in "\\PC{0,40}") {
            if let Ok(identity) = text.parse::<Identity>() {
                prop_assert_eq!(identity.to_string(), text);
            }
        }

        #[test]
        fn identities_round_trip(text in "[a-z$.]{1,9}(/[a-z$.]{1,9})?") {
            prop_assert_eq!(text.parse::<Identity>().unwrap().to_string(), text);
        }
    }
}
