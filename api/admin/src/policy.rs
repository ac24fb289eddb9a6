//! The documents of `/admin/policies`.

use std::fmt;

use roost_model::SharedAccessPolicy;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A shared access policy, in the form of IoT Hub's management interface.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Policy {
    pub key_name: String,
    /// Base64. Absent in lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub primary_key: Option<String>,
    /// Base64. Absent in lists.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secondary_key: Option<String>,
    /// For example `RegistryRead, ServiceConnect`.
    pub rights: String,
    pub etag: String,
}

impl Policy {
    /// A policy as lists show it.
    pub fn without_keys(policy: &SharedAccessPolicy) -> Self {
        Self {
            key_name: policy.name.clone(),
            primary_key: None,
            secondary_key: None,
            rights: policy.permissions.to_string(),
            etag: policy.etag().to_string(),
        }
    }

    /// A policy with both its keys.
    pub fn with_keys(policy: &SharedAccessPolicy) -> Self {
        Self {
            primary_key: Some(policy.primary.to_base64()),
            secondary_key: Some(policy.secondary.to_base64()),
            ..Self::without_keys(policy)
        }
    }
}

impl fmt::Debug for Policy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Policy")
            .field("key_name", &self.key_name)
            .finish_non_exhaustive()
    }
}

/// A shared access policy as an operator wants it.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PolicyUpdate {
    /// The name in the path, when given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_name: Option<String>,
    /// Some of `RegistryRead`, `RegistryWrite`, `ServiceConnect`, `DeviceConnect`, with commas between.
    pub rights: Option<String>,
    /// Base64 of 16 to 64 bytes. Absent: the key that the policy has, or a new one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub primary_key: Option<String>,
    /// Likewise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secondary_key: Option<String>,
}

impl fmt::Debug for PolicyUpdate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PolicyUpdate")
            .field("rights", &self.rights)
            .finish_non_exhaustive()
    }
}
