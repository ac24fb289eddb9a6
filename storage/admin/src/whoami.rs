//! The response of `/admin/whoami`.

use std::collections::BTreeMap;

use roost_model::lineage::HubLineage;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The caller of a request, and its permissions.
#[derive(Debug, Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct WhoAmI {
    /// The hub's host name.
    pub hub: String,
    /// The shared access policy. Absent for a user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy: Option<String>,
    /// The name of a user's issuer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub issuer: Option<String>,
    /// A user's claim `sub`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// A user's display name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The groups through which a user has roles.
    pub groups: Vec<String>,
    /// A policy's permissions, for example `RegistryRead, ServiceConnect`.
    pub rights: String,
    pub roles: Vec<String>,
    /// The actions that the permissions and roles allow, for example `read-twins`.
    pub actions: Vec<String>,
    /// The further actions that are allowed for the devices of each of these customers.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub customers: BTreeMap<String, Vec<String>>,
    /// When the hub stops accepting the token, in ISO 8601.
    pub expires_at: String,
    /// The hub's identity. `id` survives a rename and a move. `ancestors` lists the ids of the hubs that it was restored
    /// from, newest first. `hasRoot` is false if the oldest of them was restored from an unrecorded hub.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub lineage: Option<HubLineage>,
    /// Increases with each failover between the hub's sites.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub site_epoch: Option<u64>,
}
