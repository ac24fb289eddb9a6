//! Shared access policies.

mod site;

use easy_ext::ext;
use roost_actors::node::random;
use roost_actors::{HubClient, HubError};
use roost_cluster::{AccessCommand, MetaCommand};
use roost_model::{
    ErrorCode, KeySlot, Permissions, Precondition, SharedAccessPolicy, SymmetricKey,
};

use self::site::check_site_policy;

/// The input for creating or updating a policy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PolicyDraft {
    pub name: String,
    /// The permissions of tokens that are signed with its keys.
    pub permissions: Permissions,
    /// `None` keeps the existing key, or generates one for a new policy.
    pub primary: Option<SymmetricKey>,
    /// `None` keeps the existing key, or generates one for a new policy.
    pub secondary: Option<SymmetricKey>,
}

/// Changes of shared access policies.
#[ext(PoliciesExt)]
pub impl HubClient {
    /// Creates or updates a policy. Sessions that it no longer authorizes are closed before this returns.
    ///
    /// # Errors
    /// 400004 for an invalid name, empty permissions or too many policies; 400003 if no policy would be left that can
    /// manage policies; 412001 if the precondition fails.
    async fn put_policy(
        &self,
        draft: PolicyDraft,
        precondition: Precondition,
    ) -> Result<SharedAccessPolicy, HubError> {
        if self.limited_policy(&draft.name).is_some() {
            let reason = format!("the policy {} is limited to customers", draft.name);
            return Err(HubError::new(ErrorCode::ArgumentInvalid, reason));
        }
        let before = self.policy(&draft.name);
        // Compare-and-swap on the version read, or a key that was just replaced would come back.
        let precondition = match (&before, precondition) {
            (Some(before), Precondition::None | Precondition::Any) => {
                Precondition::Matches(before.etag())
            }
            (_, requested) => requested,
        };
        let (primary, secondary) = match before {
            Some(before) => (Some(before.primary), Some(before.secondary)),
            None => (None, None),
        };
        let policy = SharedAccessPolicy {
            name: draft.name,
            permissions: draft.permissions,
            primary: key_or_random(draft.primary.or(primary))?,
            secondary: key_or_random(draft.secondary.or(secondary))?,
        };
        policy
            .validate()
            .map_err(|error| HubError::new(ErrorCode::ArgumentInvalid, error.to_string()))?;
        let change = AccessCommand::PutPolicy {
            policy: policy.clone(),
            precondition,
            limit: self.limits().max_policies,
        };
        change_access(self, change).await?;
        Ok(policy)
    }

    /// Deletes a policy. Sessions opened with its keys are closed before this returns.
    ///
    /// # Errors
    /// 400003 if the policy does not exist or is the last that can manage policies; 412001 if the precondition fails.
    async fn delete_policy(&self, name: &str, precondition: Precondition) -> Result<(), HubError> {
        let change = AccessCommand::DeletePolicy {
            name: name.to_owned(),
            precondition,
        };
        change_access(self, change).await
    }

    /// Regenerates one key of a policy. Sessions opened with the old key are closed before this returns.
    ///
    /// # Errors
    /// As [`PoliciesExt::delete_policy`].
    async fn regenerate_policy_key(
        &self,
        name: &str,
        slot: KeySlot,
        precondition: Precondition,
    ) -> Result<SharedAccessPolicy, HubError> {
        let unknown = || {
            let text = format!("there is no shared access policy named {name}");
            HubError::new(ErrorCode::InvalidOperation, text)
        };
        let mut policy = self.policy(name).ok_or_else(unknown)?;
        let key = random::symmetric_key()?;
        *policy.key_mut(slot) = key.clone();
        let change = AccessCommand::ReplacePolicyKey {
            name: name.to_owned(),
            slot,
            key,
            precondition,
        };
        change_access(self, change).await?;
        Ok(self.policy(name).unwrap_or(policy))
    }
}

/// Changes the hub's policies or CAs.
///
/// # Errors
/// As [`HubClient::commit_revision`]. Also fails if the change would cut off the hub's standby.
pub(crate) async fn change_access(
    hub: &HubClient,
    mut change: AccessCommand,
) -> Result<(), HubError> {
    check_site_policy(hub, &mut change).await?;
    hub.commit_revision(MetaCommand::Access {
        hub: hub.context.hub.id(),
        change,
    })
    .await
}

pub(crate) fn key_or_random(key: Option<SymmetricKey>) -> Result<SymmetricKey, HubError> {
    match key {
        Some(key) => Ok(key),
        None => Ok(random::symmetric_key()?),
    }
}
