//! Device identities in the REST API's format.

use roost_model::{
    ConnectionString, DeviceId, HubName, Identity, InvalidKey, ModuleId, SymmetricKey,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{ServiceClient, ServiceError};

/// A device or module identity as received, with accessors for the fields that commands show.
#[derive(Debug, Clone, Deserialize)]
#[serde(from = "Value")]
pub(crate) struct Device {
    pub(crate) document: Value,
}

/// One of an identity's two keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum KeyKind {
    Primary,
    Secondary,
}

/// A device to be created.
#[derive(Debug, Clone, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DeviceDraft {
    pub(crate) device_id: String,
    pub(crate) status: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) status_reason: Option<String>,
    /// If absent, the hub generates two keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) authentication: Option<Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) capabilities: Option<Value>,
    /// The scope of a leaf device's parent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) device_scope: Option<Value>,
    /// The scope of an IoT Edge device's parent.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) parent_scopes: Vec<Value>,
}

impl From<Value> for Device {
    fn from(document: Value) -> Self {
        Self { document }
    }
}

impl Device {
    /// Returns a string field, or an empty string if it is missing or null.
    pub(crate) fn text(&self, field: &str) -> &str {
        self.document
            .get(field)
            .and_then(Value::as_str)
            .unwrap_or_default()
    }

    /// Returns the authentication type: `sas`, `selfSigned` or `certificateAuthority`.
    pub(crate) fn authentication(&self) -> &str {
        self.document
            .pointer("/authentication/type")
            .and_then(Value::as_str)
            .unwrap_or_default()
    }

    /// Returns one of the device's keys, or `None` if it uses certificates.
    ///
    /// # Errors
    /// The key is malformed.
    pub(crate) fn key(&self, kind: KeyKind) -> Result<Option<SymmetricKey>, InvalidKey> {
        let field = match kind {
            KeyKind::Primary => "primaryKey",
            KeyKind::Secondary => "secondaryKey",
        };
        let pointer = format!("/authentication/symmetricKey/{field}");
        let key = self.document.pointer(&pointer).and_then(Value::as_str);
        key.filter(|key| !key.is_empty())
            .map(SymmetricKey::from_base64)
            .transpose()
    }

    /// Returns the connection string that the device uses; `None` when it has no key.
    ///
    /// # Errors
    /// The key is malformed.
    pub(crate) fn connection_string(
        &self,
        host: &HubName,
        identity: &Identity,
        kind: KeyKind,
    ) -> Result<Option<ConnectionString>, InvalidKey> {
        let key = self.key(kind)?;
        Ok(key.map(|key| ConnectionString::identity(host.clone(), identity.clone(), key)))
    }
}

impl DeviceDraft {
    /// Builds the `authentication` field for a pair of symmetric keys.
    pub(crate) fn keys(primary: &SymmetricKey, secondary: &SymmetricKey) -> Value {
        json!({
            "type": "sas",
            "symmetricKey": {
                "primaryKey": primary.to_base64(),
                "secondaryKey": secondary.to_base64(),
            },
        })
    }
}

impl ServiceClient {
    /// Creates a device.
    ///
    /// # Errors
    /// It exists already, or the hub returns another error.
    pub(crate) async fn create_device(&self, draft: &DeviceDraft) -> Result<Device, ServiceError> {
        let path = ["devices", draft.device_id.as_str()];
        self.send_json(reqwest::Method::PUT, &path, draft)
            .await?
            .json()
            .await
    }

    /// # Errors
    /// There is no such device or module, or the hub returns another error.
    pub(crate) async fn identity(&self, identity: &Identity) -> Result<Device, ServiceError> {
        self.get(&path_of(&identity.device, identity.module.as_ref()), &[])
            .await?
            .json()
            .await
    }

    /// # Errors
    /// There is no such device, or the hub returns another error.
    pub(crate) async fn modules(&self, device: &DeviceId) -> Result<Vec<Device>, ServiceError> {
        self.get(&["devices", device.as_str(), "modules"], &[])
            .await?
            .json()
            .await
    }

    /// Writes back an identity that was read and changed.
    ///
    /// # Errors
    /// Another client has changed it since, or the hub returns another error.
    pub(crate) async fn update_identity(
        &self,
        identity: &Identity,
        changed: &Device,
    ) -> Result<Device, ServiceError> {
        let path = path_of(&identity.device, identity.module.as_ref());
        let etag = Some(changed.text("etag"));
        self.send_json_if(reqwest::Method::PUT, &path, &[], &changed.document, etag)
            .await?
            .json()
            .await
    }

    /// Returns whether an identity is connected, where, and how its last connection ended.
    ///
    /// # Errors
    /// There is no such device or module, or the hub returns another error.
    pub(crate) async fn connection(&self, identity: &Identity) -> Result<Value, ServiceError> {
        let mut path = path_of(&identity.device, identity.module.as_ref());
        path.push("connection");
        self.get(&path, &[]).await?.json().await
    }

    /// Replaces or swaps an identity's keys, and returns the new ones. `policy_key` is the value of `policyKey`.
    ///
    /// # Errors
    /// There is no such device or module, or the hub returns another error.
    pub(crate) async fn regenerate_keys(
        &self,
        identity: &Identity,
        policy_key: Value,
    ) -> Result<Value, ServiceError> {
        let module = identity.module.as_ref().map(ModuleId::as_str);
        let device = json!({ "id": identity.device.as_str(), "moduleId": module });
        let body = json!({ "policyKey": policy_key, "devices": [device] });
        let path = ["devices", "keys", "regenerate"];
        let response = self.send_json(reqwest::Method::POST, &path, &body).await?;
        let mut document: Value = response.json().await?;
        let keys = document.pointer_mut("/rotatedKeys/0").map(Value::take);
        Ok(keys.unwrap_or_default())
    }

    /// Returns the first `top` devices, at most 1000.
    ///
    /// # Errors
    /// The hub rejects the request.
    pub(crate) async fn devices(&self, top: u16) -> Result<Vec<Device>, ServiceError> {
        self.get(&["devices"], &[("top", &top.to_string())])
            .await?
            .json()
            .await
    }

    /// # Errors
    /// There is no such device, or the hub returns another error.
    pub(crate) async fn delete_device(&self, id: &DeviceId) -> Result<(), ServiceError> {
        self.delete(&path_of(id, None)).await.map(drop)
    }
}

fn path_of<'a>(device: &'a DeviceId, module: Option<&'a ModuleId>) -> Vec<&'a str> {
    let mut path = vec!["devices", device.as_str()];
    if let Some(module) = module {
        path.extend(["modules", module.as_str()]);
    }
    path
}
