//! The section `access` of a hub's settings.

mod lists;

use std::time::Duration;

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

pub use self::lists::{NetworkList, PolicyList};
use super::{Document, DocumentKind, InvalidDocument, SettingsSection};
use crate::configuration::InvalidConfiguration;

const MAX_CLOCK_SKEW_SECONDS: u32 = 3600;

/// How a hub checks credentials.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, Encode, Decode)]
#[serde(default, deny_unknown_fields)]
pub struct AccessSettings {
    /// How long after its expiry a shared access signature is still accepted, for clients with slow clocks.
    pub token_clock_skew_seconds: u32,
    /// Whether policies lose the indirect access that their permissions would otherwise give them. Always
    /// true once the upgrade to 0.8 is finished.
    pub least_privilege: bool,
    /// The policies that may use the service API. Does not affect devices' tokens or provisioning links.
    pub service_policies: PolicyList,
    /// The networks from which back ends and people may connect.
    pub service_networks: NetworkList,
    /// The networks from which devices may connect.
    pub device_networks: NetworkList,
}

impl AccessSettings {
    /// Returns settings that deny every address, for use when the stored section cannot be decoded.
    pub fn deny_all() -> Self {
        Self {
            least_privilege: true,
            service_networks: NetworkList::NONE,
            device_networks: NetworkList::NONE,
            ..Self::default()
        }
    }

    /// Returns `token_clock_skew_seconds` as a duration.
    pub fn token_clock_skew(&self) -> Duration {
        Duration::from_secs(self.token_clock_skew_seconds.into())
    }
}

impl Document for AccessSettings {
    const KIND: DocumentKind = DocumentKind::AccessSettings;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        self.check()
            .map_err(|error| InvalidDocument::Content(error.to_string()))
    }
}

impl SettingsSection for AccessSettings {
    const NAME: &'static str = "access";

    fn check(&self) -> Result<(), InvalidConfiguration> {
        let skew = self.token_clock_skew_seconds;
        if skew <= MAX_CLOCK_SKEW_SECONDS {
            return Ok(());
        }
        Err(InvalidConfiguration::Setting {
            key: "access.token_clock_skew_seconds".to_owned(),
            problem: format!("must be 0 to {MAX_CLOCK_SKEW_SECONDS}, not {skew}"),
        })
    }
}
