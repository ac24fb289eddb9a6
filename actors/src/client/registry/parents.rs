//! Validates the parent Edge device of a device.
//!
//! The parent may be in another partition, so the state machine cannot enforce its existence. It is checked before the
//! write, and may be deleted at any time afterwards.

use roost_model::{EdgeScope, ErrorCode, Identity, IdentityRecord};
use roost_partition::PutMode;

use crate::ask::gateway::MAX_GATEWAYS;
use crate::client::HubClient;
use crate::wire::error::HubError;
use crate::wire::registry::{BulkOperation, IdentityDraft};

impl HubClient {
    pub(super) async fn check_parent_of(&self, operation: &BulkOperation) -> Result<(), HubError> {
        match operation {
            BulkOperation::Put { draft, mode, .. } => match mode {
                PutMode::Create => self.check_parent(draft).await,
                PutMode::Update | PutMode::CreateOrUpdate => self.check_parent_change(draft).await,
            },
            _ => Ok(()),
        }
    }

    /// Like [`Self::check_parent`], and also refuses to replace a parent with free text, which would detach the device.
    pub(super) async fn check_parent_change(&self, draft: &IdentityDraft) -> Result<(), HubError> {
        let scope = draft.device_scope.as_deref();
        let Some(text) = scope.filter(|scope| !draft.iot_edge && EdgeScope::is_free_text(scope))
        else {
            return self.check_parent(draft).await;
        };
        let parents = match self.identity(&draft.identity).await {
            Ok(before) => before.record.parent_scopes,
            Err(error) if error.code() == ErrorCode::DeviceNotFound => return Ok(()),
            Err(error) => return Err(error),
        };
        match parents.first().map(|scope| EdgeScope::parse(scope)) {
            Some(Ok(parent)) => Err(invalid(&format!(
                "deviceScope {text:?} is not the scope of an edge device, and would detach the device from its \
                 parent {}: to do that, first update it with an empty deviceScope",
                parent.device
            ))),
            _ => Ok(()),
        }
    }

    /// Refuses a parent that is not an Edge device of this hub or would form a cycle. An unchanged parent is accepted
    /// even if it has been deleted. A leaf device's scope may be free text, which does not refer to a parent.
    pub(super) async fn check_parent(&self, draft: &IdentityDraft) -> Result<(), HubError> {
        let parent_scope = if draft.iot_edge {
            draft.parent_scopes.first()
        } else {
            draft
                .device_scope
                .as_ref()
                .filter(|scope| !EdgeScope::is_free_text(scope))
        };
        let Some(parent) = parent_scope else {
            return Ok(());
        };
        let Err(refusal) = self.check_ancestors(&draft.identity, parent).await else {
            return Ok(());
        };
        match self.identity(&draft.identity).await {
            Ok(before) if before.record.parent_scopes.first() == Some(parent) => Ok(()),
            _ => Err(refusal),
        }
    }

    async fn check_ancestors(&self, child: &Identity, parent: &str) -> Result<(), HubError> {
        let mut scope = parent.to_owned();
        for _ in 0..MAX_GATEWAYS {
            let record = self.edge_device(&scope).await?;
            if record.identity == *child {
                return Err(invalid("a device cannot be its own ancestor"));
            }
            match record.parent_scopes.into_iter().next() {
                Some(next) => scope = next,
                None => return Ok(()),
            }
        }
        Err(invalid(&format!(
            "a device must have at most {MAX_GATEWAYS} gateways above it"
        )))
    }

    async fn edge_device(&self, scope: &str) -> Result<IdentityRecord, HubError> {
        let unknown = || invalid(&format!("there is no edge device with the scope {scope:?}"));
        let parsed = EdgeScope::parse(scope).map_err(|_| unknown())?;
        let record = match self.identity(&Identity::device(parsed.device)).await {
            Ok(view) => view.record,
            Err(error) if error.code() == ErrorCode::DeviceNotFound => return Err(unknown()),
            Err(error) => return Err(error),
        };
        if record.iot_edge && record.device_scope.as_deref() == Some(scope) {
            Ok(record)
        } else {
            Err(unknown())
        }
    }
}

fn invalid(reason: &str) -> HubError {
    HubError::new(ErrorCode::InvalidDeviceScope, reason)
}
