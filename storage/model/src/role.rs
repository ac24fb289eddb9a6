//! Roles: named sets of actions, for shared access policies and for users.

use std::fmt;
use std::str::FromStr;

use bincode::de::Decoder;
use bincode::error::DecodeError;
use bincode::{Decode, Encode};
use thiserror::Error;

use crate::action::{Action, Actions};
use crate::excerpt::shorten;

const READER: Actions = Actions::of(&[
    Action::ReadDevices,
    Action::ReadTwins,
    Action::ReadEvents,
    Action::ReadJobs,
    Action::ReadConfigurations,
    Action::ReadFileHealth,
    Action::ReadRoutingHealth,
]);

const CONSUMER: Actions = Actions::of(&[
    Action::ReadEvents,
    Action::ConsumeEvents,
    Action::ReceiveFeedback,
    Action::ReceiveFileNotifications,
    Action::ReadFiles,
]);

const TWIN_CONTRIBUTOR: Actions = READER.union(Actions::of(&[Action::WriteTwins]));

const REGISTRY_CONTRIBUTOR: Actions = READER.union(Actions::of(&[
    Action::ReadKeys,
    Action::ExportDevices,
    Action::WriteDevices,
    Action::WriteEnrollments,
]));

const CONTRIBUTOR: Actions = CONSUMER
    .union(TWIN_CONTRIBUTOR)
    .union(REGISTRY_CONTRIBUTOR)
    .union(Actions::of(&[
        Action::WriteConsumerGroups,
        Action::WriteFiles,
        Action::ReadMessages,
        Action::SendMessages,
        Action::InvokeMethods,
        Action::WriteJobs,
        Action::WriteConfigurations,
    ]));

/// A named set of actions. No role allows connecting as a device. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum Role {
    /// Reads devices without their keys, twins, events, jobs, configurations and health.
    Reader,
    /// Reads events with checkpoints and owner levels, and receives feedback, file notifications and files.
    Consumer,
    /// A reader that also changes twins.
    TwinContributor,
    /// A reader that also manages identities and enrollments with their keys.
    RegistryContributor,
    /// Everything except tunnels and the management of the hub.
    Contributor,
    /// Opens tunnels.
    TunnelUser,
    /// Every action.
    Owner,
}

/// A set of roles.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Encode)]
pub struct Roles(u8);

/// The error returned when a string is not the name of a role.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{name:?} is not a role; the roles are {all}", all = Roles::ALL)]
pub struct InvalidRole {
    name: String,
}

// === impl Role ===

impl Role {
    /// Every role, each before the roles that include it.
    pub const ALL: &[Role] = &[
        Role::Reader,
        Role::Consumer,
        Role::TwinContributor,
        Role::RegistryContributor,
        Role::Contributor,
        Role::TunnelUser,
        Role::Owner,
    ];

    /// Returns the name used in the API and on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Role::Reader => "reader",
            Role::Consumer => "consumer",
            Role::TwinContributor => "twin-contributor",
            Role::RegistryContributor => "registry-contributor",
            Role::Contributor => "contributor",
            Role::TunnelUser => "tunnel-user",
            Role::Owner => "owner",
        }
    }

    /// Returns the actions that the role allows.
    pub const fn actions(self) -> Actions {
        match self {
            Role::Reader => READER,
            Role::Consumer => CONSUMER,
            Role::TwinContributor => TWIN_CONTRIBUTOR,
            Role::RegistryContributor => REGISTRY_CONTRIBUTOR,
            Role::Contributor => CONTRIBUTOR,
            Role::TunnelUser => Actions::of(&[Action::OpenTunnels]),
            Role::Owner => Actions::ALL,
        }
    }

    /// Returns the least privileged role that allows `action`.
    pub fn least_for(action: Action) -> Role {
        let mut all = Role::ALL.iter().copied();
        all.find(|role| role.actions().contains(action))
            .unwrap_or(Role::Owner)
    }
}

impl FromStr for Role {
    type Err = InvalidRole;

    fn from_str(text: &str) -> Result<Self, InvalidRole> {
        let mut all = Role::ALL.iter().copied();
        all.find(|role| role.name().eq_ignore_ascii_case(text.trim()))
            .ok_or_else(|| InvalidRole {
                name: shorten(text, 64).to_owned(),
            })
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

// === impl Roles ===

impl Roles {
    /// The empty set.
    pub const NONE: Self = Self(0);
    const ALL: Self = Self((1 << Role::ALL.len()) - 1);

    /// Returns whether the set has this role itself. A role that includes it does not count.
    pub const fn contains(self, role: Role) -> bool {
        self.0 & (1 << (role as u8)) != 0
    }

    pub(crate) const fn contains_all(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    /// Returns the roles that are in either set.
    pub const fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Returns whether the set has no role.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Returns the roles in the order of [`Role::ALL`].
    pub fn iter(self) -> impl Iterator<Item = Role> {
        let all = Role::ALL.iter().copied();
        all.filter(move |role| self.contains(*role))
    }

    /// Returns the names of the roles.
    pub fn names(self) -> Vec<String> {
        self.iter().map(|role| role.name().to_owned()).collect()
    }

    /// Returns the actions that any of the roles allows.
    pub fn actions(self) -> Actions {
        self.iter()
            .map(Role::actions)
            .fold(Actions::NONE, Actions::union)
    }
}

impl From<Role> for Roles {
    fn from(role: Role) -> Self {
        Self(1 << (role as u8))
    }
}

impl FromIterator<Role> for Roles {
    fn from_iter<I: IntoIterator<Item = Role>>(roles: I) -> Self {
        roles
            .into_iter()
            .map(Self::from)
            .fold(Self::NONE, Self::union)
    }
}

impl fmt::Display for Roles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.names().join(", "))
    }
}

impl<Context> Decode<Context> for Roles {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let roles = Self(<u8 as Decode<Context>>::decode(decoder)?);
        if !Self::ALL.contains_all(roles) {
            return Err(DecodeError::Other("unknown role"));
        }
        Ok(roles)
    }
}

bincode::impl_borrow_decode!(Roles);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip_and_an_unknown_one_lists_the_roles() {
        for role in Role::ALL {
            assert_eq!(role.name().to_uppercase().parse(), Ok(*role));
        }
        let error = "admin".parse::<Role>().unwrap_err().to_string();
        assert!(
            error.contains("reader, consumer") && error.ends_with("owner"),
            "{error}"
        );
    }

    #[test]
    fn a_contributor_lacks_only_tunnels_and_the_management_of_the_hub() {
        let missing = [
            Action::OpenTunnels,
            Action::ManageTunnels,
            Action::ManageHub,
        ];
        assert_eq!(Actions::ALL.difference(CONTRIBUTOR), Actions::of(&missing));
    }

    #[test]
    fn a_set_of_roles_allows_the_union_of_their_actions() {
        let roles: Roles = [Role::TunnelUser, Role::Reader].into_iter().collect();
        assert_eq!(roles.to_string(), "reader, tunnel-user");
        assert_eq!(roles.actions(), READER.union(Action::OpenTunnels.into()));
    }
}
