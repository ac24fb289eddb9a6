//! The response of `/devices/{id}/mqtt`.

use roost_model::plain::Login;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A device's login for plain MQTT.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct MqttLogin {
    /// Null for a device that cannot connect with plain MQTT.
    pub profile: Option<String>,
    /// Whether a primary password is set. Passwords are stored as hashes.
    pub primary_password: bool,
    pub secondary_password: bool,
}

impl From<Option<Login>> for MqttLogin {
    fn from(login: Option<Login>) -> Self {
        Self {
            primary_password: login.as_ref().is_some_and(|login| login.primary.is_some()),
            secondary_password: login
                .as_ref()
                .is_some_and(|login| login.secondary.is_some()),
            profile: login.and_then(|login| login.profile),
        }
    }
}
