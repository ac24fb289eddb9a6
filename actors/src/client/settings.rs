//! Reads the hub's settings from this node's meta state.

use std::sync::Arc;

use roost_model::document::{LimitedPolicy, SettingsSection};
use roost_model::routing::HubRouting;
use roost_model::{ETag, HubConfiguration, SharedAccessPolicy};

use super::HubClient;
use crate::wire::error::HubError;

impl HubClient {
    /// The configuration and its version.
    ///
    /// # Errors
    /// 503001 before the cluster is formed.
    pub fn configuration(&self) -> Result<(HubConfiguration, ETag), HubError> {
        let settings = self
            .context
            .settings()
            .ok_or_else(|| self.context.missing_hub_error())?;
        Ok((settings.configuration.clone(), settings.etag))
    }

    /// Returns one section of the settings.
    ///
    /// # Errors
    /// 500001 when the stored document cannot be read.
    pub fn section<S: SettingsSection>(&self) -> Result<S, HubError> {
        self.context.section()
    }

    /// Returns all policies for the whole hub, sorted by name.
    pub fn policies(&self) -> Vec<SharedAccessPolicy> {
        let settings = self.context.settings().into_iter();
        settings
            .flat_map(|settings| settings.policies.values().cloned().collect::<Vec<_>>())
            .collect()
    }

    /// Looks up a shared access policy by name.
    pub fn policy(&self, name: &str) -> Option<SharedAccessPolicy> {
        self.context.settings()?.policies.get(name).cloned()
    }

    /// Looks up a policy that is limited to customers.
    pub fn limited_policy(&self, name: &str) -> Option<LimitedPolicy> {
        self.context.limited_policy(name)
    }

    /// Returns the routing configuration and its version.
    pub fn routing(&self) -> Arc<HubRouting> {
        self.context.routing().unwrap_or_default()
    }
}
