//! Edge devices and their descendants. All calls fail with 503001 if a partition has no leader.

use roost_model::{DeviceId, ErrorCode, Identity};

use super::HubClient;
use crate::ask::gateway::{Gateways, check_chain, not_descendant_error};
use crate::wire::error::HubError;
use crate::wire::gateway::{ApplyContent, CountChildren, ListChildren};
use crate::wire::registry::{IdentityDraft, IdentityView};

impl HubClient {
    /// Checks that the target's device is `gateway` or a descendant of it, and that `claimed` matches the real chain.
    /// The target may be disabled, and its module need not exist.
    ///
    /// # Errors
    /// 401003, both for an unknown device and for one below another gateway.
    pub async fn verify_chain(
        &self,
        gateway: &DeviceId,
        target: &Identity,
        claimed: Option<&str>,
    ) -> Result<(), HubError> {
        let device = match self
            .identity(&Identity::device(target.device.clone()))
            .await
        {
            Err(error) if error.code() == ErrorCode::DeviceNotFound => {
                return Err(not_descendant_error(target, gateway));
            }
            found => found?.record,
        };
        let scopes = Gateways::new(&self.context)
            .scopes_up_to(&device, gateway)
            .await?;
        check_chain(claimed, target, &scopes)
    }

    /// Returns up to `limit` direct children with ids after `after`, sorted by id. Includes disabled ones.
    ///
    /// # Errors
    /// 404001 when there is no such device.
    pub async fn children(
        &self,
        device: &DeviceId,
        after: Option<&DeviceId>,
        limit: usize,
    ) -> Result<Vec<IdentityView>, HubError> {
        let Some(scope) = self.scope_of(device).await? else {
            return Ok(Vec::new());
        };
        let request = ListChildren {
            scope,
            after: after.cloned(),
            limit: limit.try_into().unwrap_or(u32::MAX),
        };
        let mut all = self.ask_all(request).await?.concat();
        all.sort_unstable_by(|a, b| a.record.identity.cmp(&b.record.identity));
        all.truncate(limit);
        Ok(all)
    }

    /// Creates a child of a plain MQTT gateway, unless a device of that id exists.
    ///
    /// # Errors
    /// 401003 if `gateway` is not an Edge device, 403002 at `mqtt.max_children`; as [`HubClient::create_identity`].
    pub async fn create_child(&self, gateway: &DeviceId, child: &DeviceId) -> Result<(), HubError> {
        let child = Identity::device(child.clone());
        let scope = self
            .scope_of(gateway)
            .await?
            .ok_or_else(|| not_descendant_error(&child, gateway))?;
        let counts = self.ask_all(CountChildren(scope.clone())).await?;
        let count = counts.into_iter().sum::<u64>();
        let limit = self.mqtt_settings().max_children;
        if count >= limit.into() {
            let reason =
                format!("{gateway} has {count} children, and mqtt.max_children is {limit}");
            return Err(HubError::new(ErrorCode::IotHubQuotaExceeded, reason));
        }
        let draft = IdentityDraft {
            device_scope: Some(scope),
            ..IdentityDraft::new(child)
        };
        match self.create_identity(draft).await {
            Err(error) if error.code() != ErrorCode::DeviceAlreadyExists => Err(error),
            _ => Ok(()),
        }
    }

    /// Applies a `modulesContent` to the twins of an Edge device's modules, in one log entry.
    ///
    /// # Errors
    /// 400004 for invalid content or a non-Edge device, 404001 for an unknown one.
    pub async fn apply_configuration_content(
        &self,
        device: &DeviceId,
        content: &str,
    ) -> Result<(), HubError> {
        let request = ApplyContent {
            device: device.clone(),
            content: content.to_owned(),
        };
        self.ask(
            self.try_partition_of(&Identity::device(device.clone()))?,
            request,
        )
        .await
    }

    async fn scope_of(&self, device: &DeviceId) -> Result<Option<String>, HubError> {
        let record = self
            .identity(&Identity::device(device.clone()))
            .await?
            .record;
        Ok(record.device_scope.filter(|_| record.iot_edge))
    }
}
