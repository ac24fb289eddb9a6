//! The documents of `/admin/policies`.

use std::fmt;

use roost_model::SharedAccessPolicy;
use roost_model::document::LimitedPolicy;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A shared access policy, in the form of IoT Hub's management interface.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = Policy)]
pub struct PolicyDocument {
    pub key_name: String,
    /// Base64. Absent in lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub primary_key: Option<String>,
    /// Base64. Absent in lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secondary_key: Option<String>,
    /// For example `RegistryRead, ServiceConnect`.
    pub rights: String,
    /// Absent if the policy has no role.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<String>,
    /// The customers to whose devices the policy is limited. Absent if it is for the whole hub.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub customers: Vec<String>,
    pub etag: String,
    /// Probable mistakes in a change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl From<&SharedAccessPolicy> for PolicyDocument {
    fn from(policy: &SharedAccessPolicy) -> Self {
        Self {
            key_name: policy.name.clone(),
            primary_key: Some(policy.primary.to_base64()),
            secondary_key: Some(policy.secondary.to_base64()),
            rights: policy.permissions.to_string(),
            roles: policy.permissions.roles().names(),
            customers: Vec::new(),
            etag: policy.etag().to_string(),
            warnings: Vec::new(),
        }
    }
}

impl From<&LimitedPolicy> for PolicyDocument {
    fn from(policy: &LimitedPolicy) -> Self {
        Self {
            roles: policy.roles.names(),
            customers: policy.customers.names(),
            etag: policy.etag().to_string(),
            ..Self::from(&policy.signer)
        }
    }
}

impl PolicyDocument {
    #[must_use]
    pub fn without_keys(self) -> Self {
        Self {
            primary_key: None,
            secondary_key: None,
            ..self
        }
    }
}

impl fmt::Debug for PolicyDocument {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PolicyDocument")
            .field("key_name", &self.key_name)
            .finish_non_exhaustive()
    }
}

/// A request to create or update a shared access policy.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = PolicyUpdate)]
pub struct PolicyRequest {
    /// If present, must match the name in the path.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_name: Option<String>,
    /// A comma-separated subset of `RegistryRead`, `RegistryWrite`, `ServiceConnect` and `DeviceConnect`.
    pub rights: Option<String>,
    /// For example `reader`. Permissions and roles are additive. Together they replace those that the policy had.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub roles: Option<Vec<String>>,
    /// Limits a new policy to the devices of these customers. An update without it keeps them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub customers: Option<Vec<String>>,
    /// Base64 of 16 to 64 bytes. When absent, the existing key is kept or a new one is generated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub primary_key: Option<String>,
    /// The same rules as for the primary key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secondary_key: Option<String>,
}

impl fmt::Debug for PolicyRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PolicyRequest")
            .field("rights", &self.rights)
            .finish_non_exhaustive()
    }
}
