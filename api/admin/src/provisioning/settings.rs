//! The provisioning settings of a hub.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A hub's provisioning service.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProvisioningStatus {
    pub id_scope: String,
    /// The host to which devices connect.
    pub host_name: String,
    /// Whether a registration replaces the credential of an identity that was created some other way.
    pub overwrite: bool,
    pub linked_hubs: Vec<LinkedHub>,
    /// Another hub that has had the same id scope for longer, and gets its devices.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shadowed_by: Option<String>,
    pub enrollments: u64,
    pub enrollment_groups: u64,
    pub registrations: u64,
}

/// Another hub of the cluster to which devices can be assigned.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct LinkedHub {
    pub name: String,
    /// The policy of that hub whose key made the link.
    pub policy: String,
    /// Whether the policy still has that key and the permissions.
    pub is_valid: bool,
}

/// A change of the provisioning settings. Absent fields stay as they are.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProvisioningUpdate {
    /// A digit, then letters and digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id_scope: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overwrite: Option<bool>,
}

/// The credential for a link to another hub.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct NewLink {
    /// The connection string of a policy of that hub with RegistryWrite and ServiceConnect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection_string: Option<String>,
}

impl std::fmt::Debug for NewLink {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("NewLink(redacted)")
    }
}
