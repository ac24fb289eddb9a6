//! Shared access policies.

use roost_cluster::AccessCommand;
use roost_model::{
    ErrorCode, KeySlot, Permissions, Precondition, SharedAccessPolicy, SymmetricKey,
};

use super::HubClient;
use crate::node::random;
use crate::wire::error::HubError;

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

impl HubClient {
    /// Returns all policies, sorted by name.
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

    /// Creates or updates a policy. Sessions that it no longer authorizes are closed before this returns.
    ///
    /// # Errors
    /// 400004 for an invalid name, empty permissions or too many policies; 400003 if no policy would be left that can
    /// manage policies; 412001 if the precondition fails.
    pub async fn put_policy(
        &self,
        draft: PolicyDraft,
        precondition: Precondition,
    ) -> Result<SharedAccessPolicy, HubError> {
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
            limit: self.context.limits().max_policies,
        };
        self.change_access(change).await?;
        Ok(policy)
    }

    /// Deletes a policy. Sessions opened with its keys are closed before this returns.
    ///
    /// # Errors
    /// 400003 if the policy does not exist or is the last that can manage policies; 412001 if the precondition fails.
    pub async fn delete_policy(
        &self,
        name: &str,
        precondition: Precondition,
    ) -> Result<(), HubError> {
        let change = AccessCommand::DeletePolicy {
            name: name.to_owned(),
            precondition,
        };
        self.change_access(change).await
    }

    /// Regenerates one key of a policy. Sessions opened with the old key are closed before this returns.
    ///
    /// # Errors
    /// As [`HubClient::delete_policy`].
    pub async fn regenerate_policy_key(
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
        self.change_access(change).await?;
        Ok(self.policy(name).unwrap_or(policy))
    }
}

fn key_or_random(key: Option<SymmetricKey>) -> Result<SymmetricKey, HubError> {
    match key {
        Some(key) => Ok(key),
        None => Ok(random::symmetric_key()?),
    }
}
