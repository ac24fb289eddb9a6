use std::time::Duration;

use roost_model::{ConnectionString, DeviceId, HubName, Identity, SymmetricKey};
use roost_mqtt::azure;

use super::from_now;

/// The token lifetime, which exceeds any run.
const LIFETIME: Duration = Duration::from_secs(24 * 60 * 60);

/// A device's hub, identity and key.
#[derive(Debug, Clone)]
pub struct DeviceCredential {
    /// The hub's name as it appears in connection strings.
    pub host: HubName,
    pub identity: Identity,
    pub key: SymmetricKey,
}

impl DeviceCredential {
    pub fn new(host: HubName, device: DeviceId, key: SymmetricKey) -> Self {
        let identity = Identity::device(device);
        Self {
            host,
            identity,
            key,
        }
    }

    /// Returns the connection string for a device SDK.
    pub fn connection_string(&self) -> String {
        let host = self.host.clone();
        let key = self.key.clone();
        ConnectionString::identity(host, self.identity.clone(), key).to_string()
    }

    /// Returns the MQTT user name.
    pub fn username(&self) -> String {
        azure::username(self.host.as_str(), &self.identity)
    }

    /// Returns a token that is valid for a day, for use as the MQTT password or the `Authorization` header.
    pub fn token(&self) -> String {
        azure::password(
            self.host.as_str(),
            &self.identity,
            &self.key,
            from_now(LIFETIME),
        )
    }

    /// Returns the telemetry topic for a message with these properties.
    pub fn topic(&self, properties: &[(&str, &str)]) -> String {
        azure::telemetry_topic(&self.identity, properties)
    }
}
