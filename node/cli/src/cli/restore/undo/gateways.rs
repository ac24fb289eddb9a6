//! Adapts the lines of a backup to gateways that were deleted and created again since.
//!
//! Such a gateway has a new scope, which cannot be changed, and its modules have new generation ids, with which their
//! saved keys do not work.

use std::collections::BTreeMap;

use anyhow::Context as _;
use roost_model::{DeviceId, EdgeScope};
use serde_json::Value;

use crate::service::ServiceClient;

/// The present scopes of the gateways that restored devices name.
pub(super) struct Gateways<'a> {
    client: &'a ServiceClient,
    /// `None` if the hub has no such gateway, or could not be asked.
    scopes: BTreeMap<DeviceId, Option<String>>,
}

impl<'a> Gateways<'a> {
    pub(super) fn new(client: &'a ServiceClient) -> Self {
        Self {
            client,
            scopes: BTreeMap::new(),
        }
    }

    /// Replaces each scope in `line`, be it the device's own or its parent's, with that gateway's present one.
    pub(super) async fn update_scopes(&mut self, line: &mut Value) {
        for pointer in ["/deviceScope", "/parentScopes/0"] {
            let saved = line.pointer(pointer).and_then(Value::as_str);
            let Some(saved) = saved.and_then(|scope| EdgeScope::parse(scope).ok()) else {
                continue;
            };
            if let Some(present) = self.scope_of(saved.device).await
                && let Some(field) = line.pointer_mut(pointer)
            {
                *field = present.into();
            }
        }
    }

    /// Deletes the module that `line` restores, so that it is created with its saved generation id.
    pub(super) async fn delete_module(&self, line: &Value) -> anyhow::Result<()> {
        let [device, module] = ["id", "moduleId"].map(|key| line[key].as_str().unwrap_or_default());
        match self
            .client
            .delete(&["devices", device, "modules", module])
            .await
        {
            Err(error) if error.is_not_found() => Ok(()),
            deleted => deleted
                .map(drop)
                .with_context(|| format!("cannot replace {device}/{module}")),
        }
    }

    async fn scope_of(&mut self, id: DeviceId) -> Option<String> {
        if let Some(known) = self.scopes.get(&id) {
            return known.clone();
        }
        let device: Option<Value> = match self.client.get(&["devices", id.as_str()], &[]).await {
            Ok(response) => response.json().await.ok(),
            Err(_) => None,
        };
        let gateway = device.filter(is_gateway);
        let scope = gateway.and_then(|found| Some(found["deviceScope"].as_str()?.to_owned()));
        self.scopes.insert(id, scope.clone());
        scope
    }
}

/// Returns whether the hub's gateway was created after the saved one had been deleted.
pub(super) fn was_created_again(saved: &Value, current: &Value) -> bool {
    is_gateway(saved) && is_gateway(current) && saved["deviceScope"] != current["deviceScope"]
}

/// Returns whether two lines of a module have different generation ids.
pub(super) fn has_other_generation(saved: &Value, current: &Value) -> bool {
    let [saved, current] = [saved, current].map(|line| line["generationId"].as_str());
    saved.is_some() && current.is_some() && saved != current
}

fn is_gateway(line: &Value) -> bool {
    line["capabilities"]["iotEdge"] == true
}
