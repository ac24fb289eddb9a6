//! The authenticated caller of a service request.

use std::fmt;
use std::sync::Arc;

use roost_model::credential::ServiceCredential;
use roost_model::customer::{CustomerRights, Customers};
use roost_model::error_code::ReasonCode;
use roost_model::{Action, Actions, ErrorCode, KeyFingerprint, Permissions, Role, Timestamp, User};

use crate::refusal::Refusal;

/// The authenticated caller of a service request: a shared access policy or a user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal {
    /// The shared access policy that signed the request; empty for a user.
    pub policy: String,
    /// The rights and roles of the policy, or the roles of the user.
    pub permissions: Permissions,
    /// The roles that are limited to customers. Only [`Principal::limited_to`] admits a request by them.
    pub customer_rights: CustomerRights,
    /// The actions and the customers of a request that was admitted that way.
    pub(super) limit: Option<(Actions, Customers)>,
    pub(super) user: Option<Arc<User>>,
    /// The actions that the request needs.
    pub(super) needed: Actions,
    /// The rights that the request needs, for which roles cannot substitute.
    pub(super) needed_rights: Permissions,
    /// The fingerprint of the policy key that signed the request.
    pub(super) key: KeyFingerprint,
    pub(super) expires_at: Timestamp,
}

impl Principal {
    /// Returns the policy's key that signed the request. For a user, the value matches no key.
    pub fn key(&self) -> KeyFingerprint {
        self.key
    }

    /// Returns the user, unless the caller is a policy.
    pub fn user(&self) -> Option<&User> {
        self.user.as_deref()
    }

    /// Returns a reference to the caller's credential, to be stored with work that this request starts.
    pub fn credential(&self) -> ServiceCredential {
        match self.user() {
            Some(user) => ServiceCredential::User(Box::new(user.clone())),
            None => ServiceCredential::Policy {
                name: self.policy.clone(),
                key: self.key,
            },
        }
    }

    /// Returns when the caller's token expires.
    pub fn expires_at(&self) -> Timestamp {
        self.expires_at
    }

    /// Returns the actions that revalidation checks.
    pub fn needed(&self) -> Actions {
        self.needed
    }

    /// Makes revalidation also check those of `actions` that the caller has now.
    pub fn rely_on(&mut self, actions: Actions) {
        self.needed = self
            .needed
            .union(self.permissions.actions().intersection(actions));
    }

    /// Makes revalidation also check a right that admitted the caller in place of the request's actions.
    pub fn relying_on_right(mut self, right: Permissions) -> Self {
        self.needed_rights = self.needed_rights.union(right);
        self
    }

    /// Admits a request for the devices of those customers for which the caller may perform `actions`, if there are any.
    /// Revalidation fails once the caller loses one of them.
    pub fn limited_to(&self, actions: Actions) -> Option<Self> {
        let limit = Some((actions, self.customer_rights.customers_for(actions)?));
        Some(Self {
            limit,
            ..self.clone()
        })
    }

    /// Returns the customers to whose devices the request is limited.
    pub fn customers(&self) -> Option<&Customers> {
        self.limit.as_ref().map(|(_, customers)| customers)
    }

    /// Returns the error for a request that concerns more than the devices of the caller's customers, if it has any.
    pub fn beyond_customers(&self, cause: &str) -> Option<Refusal> {
        let customers = self.customer_rights.customers_for(Actions::NONE)?;
        let reason = format!("your access is limited to the devices of {customers}, and {cause}");
        let refusal = Refusal::misdirected(ErrorCode::IotHubUnauthorizedAccess, reason);
        Some(refusal.with_reason_code(ReasonCode::LimitedToCustomers))
    }

    /// Returns whether the caller had the action when it was authorized.
    pub fn allows(&self, action: Action) -> bool {
        self.permissions.allows(action)
    }

    /// Checks that the caller had the action when it was authorized.
    ///
    /// # Errors
    /// 401002, naming a role that has the action.
    pub fn check(&self, action: Action) -> Result<(), Refusal> {
        if self.allows(action) {
            return Ok(());
        }
        if self.permissions.is_empty()
            && let Some(refusal) = self.beyond_customers("this request concerns the whole hub")
        {
            return Err(refusal);
        }
        let requirement = match &self.user {
            Some(user) => format!("the role {}{}", Role::least_for(action), user.groups_hint()),
            None => action.requirement(),
        };
        let reason =
            format!("{self} may not perform the action {action}, which needs {requirement}");
        Err(Refusal::misdirected(
            ErrorCode::IotHubUnauthorizedAccess,
            reason,
        ))
    }

    /// Checks that the caller has all of `actions`, and makes revalidation check them too.
    ///
    /// # Errors
    /// As [`Principal::check`].
    pub fn require(mut self, actions: Actions) -> Result<Self, Refusal> {
        actions.iter().try_for_each(|action| self.check(action))?;
        self.needed = self.needed.union(actions);
        Ok(self)
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.user {
            Some(user) => write!(f, "the user {user}"),
            None => write!(f, "the policy {}", self.policy),
        }
    }
}
