//! What a caller may do with the devices of its customers.

use std::collections::BTreeMap;

use super::Customers;
use crate::action::{Action, Actions};
use crate::role::{Role, Roles};

/// Every limited role allows these.
pub const READING_ACTIONS: Actions =
    Actions::of(&[Action::ReadDevices, Action::ReadTwins, Action::ReadEvents]);
/// A limited role allows no others.
const LIMITED_ACTIONS: Actions = READING_ACTIONS.union(Actions::of(&[
    Action::WriteTwins,
    Action::InvokeMethods,
    Action::SendMessages,
]));

/// The roles of a caller, by customer. They are no part of its [`Permissions`](crate::Permissions).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CustomerRights(BTreeMap<String, Roles>);

impl CustomerRights {
    pub(crate) fn add(&mut self, roles: Roles, customers: &Customers) {
        for name in customers.iter() {
            let own = self.0.entry(name.to_owned()).or_default();
            *own = own.union(roles);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the customers for which the caller may perform all of `actions`, if there are any.
    pub fn customers_for(&self, actions: Actions) -> Option<Customers> {
        let allowed = self.0.iter();
        let allowed =
            allowed.filter(|(_, roles)| actions.difference(actions_of(**roles)).is_empty());
        Some(Customers(allowed.map(|(name, _)| name.clone()).collect()))
            .filter(|it| !it.0.is_empty())
    }

    /// Returns the names of the allowed actions, by customer.
    pub fn action_names(&self) -> BTreeMap<String, Vec<String>> {
        let names = |roles| actions_of(roles).iter().map(|it| it.to_string()).collect();
        self.0
            .iter()
            .map(|(name, roles)| (name.clone(), names(*roles)))
            .collect()
    }

    /// Describes each role with its customers, such as `reader for acme`.
    pub fn role_names(&self) -> Vec<String> {
        let describe = |role: &Role| {
            let holders = self.0.iter().filter(|(_, roles)| roles.contains(*role));
            let customers = Customers(holders.map(|(name, _)| name.clone()).collect());
            (!customers.0.is_empty()).then(|| format!("{role} for {customers}"))
        };
        Role::ALL.iter().filter_map(describe).collect()
    }
}

fn actions_of(roles: Roles) -> Actions {
    roles.actions().intersection(LIMITED_ACTIONS)
}

/// Checks that a role can be limited to customers.
///
/// # Errors
/// Names the roles that can.
pub fn check_limited_role(role: Role) -> Result<(), String> {
    if matches!(
        role,
        Role::Reader | Role::TwinContributor | Role::Contributor
    ) {
        return Ok(());
    }
    Err(format!(
        "the role {role} cannot be limited to customers: use reader, twin-contributor or contributor"
    ))
}
