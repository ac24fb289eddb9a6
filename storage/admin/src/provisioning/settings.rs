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
    /// Another hub that took the same id scope earlier, and therefore receives the registrations.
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

/// How the identities of devices in X.509 enrollment groups authenticate.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub enum GroupAuthentication {
    /// By the CA, whose revocation list then applies to connections.
    #[default]
    CertificateAuthority,
    /// By the thumbprint of the certificate that last registered, as in Azure.
    SelfSigned,
}

/// A hub's provisioning service, with all its settings.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProvisioningReport {
    #[serde(flatten)]
    pub status: ProvisioningStatus,
    #[serde(default)]
    pub group_authentication: GroupAuthentication,
    /// Whether a `PUT` replaces an enrollment or group only with `If-Match`, as in Azure.
    #[serde(default)]
    pub require_if_match: bool,
}

impl ProvisioningReport {
    pub fn new(status: ProvisioningStatus, group_authentication: GroupAuthentication) -> Self {
        Self {
            status,
            group_authentication,
            require_if_match: false,
        }
    }
}

/// A change of any provisioning settings. Absent fields stay as they are.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = ProvisioningUpdate)]
pub struct ProvisioningChange {
    /// A digit, then letters and digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id_scope: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overwrite: Option<bool>,
    /// Applies to each device at its next registration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group_authentication: Option<GroupAuthentication>,
    /// Whether a `PUT` replaces an enrollment or group only with `If-Match`, and otherwise fails with 409000.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub require_if_match: Option<bool>,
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
