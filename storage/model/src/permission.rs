//! The permissions of a caller: IoT Hub's four rights, and roles.

use std::fmt;
use std::ops::BitOr;
use std::str::FromStr;

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use thiserror::Error;

use crate::action::{Action, Actions};
use crate::role::{Role, Roles};

/// The error returned when a string is not a list of permissions.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0:?} is not a permission")]
pub struct InvalidPermissions(pub String);

/// A set of rights and roles.
///
/// The text form is the management API's: `RegistryRead, RegistryWrite, ServiceConnect, DeviceConnect`. It omits
/// the roles, which the API lists separately.
/// Source: IoT Hub developer guide, "Access control and permissions".
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Permissions {
    rights: u8,
    roles: Roles,
}

/// Set in the encoded rights if roles follow them. Since level 7.
const HAS_ROLES: u8 = 0b1000_0000;

const NAMES: [(u8, &str); 4] = [
    (0b0001, "RegistryRead"),
    (0b0010, "RegistryWrite"),
    (0b0100, "ServiceConnect"),
    (0b1000, "DeviceConnect"),
];

impl Permissions {
    pub const NONE: Self = Self::from_bits(0);
    /// Reading identities and statistics.
    pub const REGISTRY_READ: Self = Self::from_bits(0b0001);
    /// Creating, updating and deleting identities. Includes [`Self::REGISTRY_READ`].
    pub const REGISTRY_WRITE: Self = Self::from_bits(0b0011);
    /// The service side: reading events, sending to devices, twins, methods.
    pub const SERVICE_CONNECT: Self = Self::from_bits(0b0100);
    /// The device side, on behalf of any device.
    pub const DEVICE_CONNECT: Self = Self::from_bits(0b1000);
    pub const ALL: Self = Self::from_bits(0b1111);

    const fn from_bits(rights: u8) -> Self {
        Self {
            rights,
            roles: Roles::NONE,
        }
    }

    /// Returns whether all of `needed` is in this set. Roles do not imply rights here: see [`Self::allows`].
    pub const fn contains(self, needed: Self) -> bool {
        self.rights & needed.rights == needed.rights && self.roles.contains_all(needed.roles)
    }

    pub const fn union(self, other: Self) -> Self {
        Self {
            rights: self.rights | other.rights,
            roles: self.roles.union(other.roles),
        }
    }

    pub const fn is_empty(self) -> bool {
        self.rights == 0 && self.roles.is_empty()
    }

    /// Returns the set without its roles.
    pub const fn rights(self) -> Self {
        Self::from_bits(self.rights)
    }

    /// Returns the roles of the set.
    pub const fn roles(self) -> Roles {
        self.roles
    }

    /// Returns whether the rights or one of the roles allow `action`.
    pub fn allows(self, action: Action) -> bool {
        self.contains(action.rights()) || self.roles.actions().contains(action)
    }

    /// Returns whether every one of `actions` is allowed.
    pub fn allows_all(self, actions: Actions) -> bool {
        actions.iter().all(|action| self.allows(action))
    }

    /// Returns every action that is allowed.
    pub fn actions(self) -> Actions {
        let from_rights = Actions::ALL
            .iter()
            .filter(|action| self.contains(action.rights()));
        from_rights
            .map(Actions::from)
            .fold(self.roles.actions(), Actions::union)
    }

    /// Parses a comma-separated list. An empty string is the empty set.
    pub fn parse(text: &str) -> Result<Self, InvalidPermissions> {
        if text.trim().is_empty() {
            return Ok(Self::NONE);
        }
        text.split(',')
            .map(str::trim)
            .try_fold(Self::NONE, |set, name| {
                let (bit, _) = NAMES
                    .into_iter()
                    .find(|(_, known)| known.eq_ignore_ascii_case(name))
                    .ok_or_else(|| InvalidPermissions(name.to_owned()))?;
                Ok(set.union(Self::from_bits(bit).with_implied()))
            })
    }

    /// Adds implied permissions: `RegistryWrite` implies `RegistryRead`.
    const fn with_implied(self) -> Self {
        if self.rights & 0b0010 == 0 {
            self
        } else {
            self.union(Self::REGISTRY_WRITE)
        }
    }
}

impl Action {
    /// Returns the rights that together allow the action.
    pub const fn rights(self) -> Permissions {
        match self {
            Self::ReadDevices | Self::ReadKeys | Self::ExportDevices => Permissions::REGISTRY_READ,
            Self::WriteDevices | Self::WriteEnrollments => Permissions::REGISTRY_WRITE,
            Self::ReadTwins
            | Self::WriteTwins
            | Self::ReadEvents
            | Self::ConsumeEvents
            | Self::WriteConsumerGroups
            | Self::ReceiveFeedback
            | Self::ReceiveFileNotifications
            | Self::ReadFiles
            | Self::WriteFiles
            | Self::ReadFileHealth
            | Self::ReadMessages
            | Self::SendMessages
            | Self::InvokeMethods
            | Self::ReadJobs
            | Self::WriteJobs
            | Self::ReadConfigurations
            | Self::WriteConfigurations
            | Self::OpenTunnels
            | Self::ManageTunnels => Permissions::SERVICE_CONNECT,
            Self::ReadRoutingHealth | Self::ManageHub => Permissions::ALL,
        }
    }

    /// Describes the required permission for an error message: "the role reader or a policy with ServiceConnect".
    pub fn requirement(self) -> String {
        let role = Role::least_for(self);
        format!("the role {role} or a policy with {}", self.rights())
    }
}

impl From<Roles> for Permissions {
    fn from(roles: Roles) -> Self {
        Self { rights: 0, roles }
    }
}

impl From<Role> for Permissions {
    fn from(role: Role) -> Self {
        Roles::from(role).into()
    }
}

impl BitOr for Permissions {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        self.union(other)
    }
}

impl FromStr for Permissions {
    type Err = InvalidPermissions;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::parse(text)
    }
}

impl fmt::Display for Permissions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut separator = "";
        for (_, name) in NAMES.into_iter().filter(|(bit, _)| self.rights & bit != 0) {
            write!(f, "{separator}{name}")?;
            separator = ", ";
        }
        Ok(())
    }
}

impl bincode::Encode for Permissions {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        if self.roles.is_empty() {
            return self.rights.encode(encoder);
        }
        (self.rights | HAS_ROLES, self.roles).encode(encoder)
    }
}

impl<Context> bincode::Decode<Context> for Permissions {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let bits = <u8 as bincode::Decode<Context>>::decode(decoder)?;
        let mut set = Self::from_bits(bits & !HAS_ROLES);
        if !Self::ALL.contains(set) {
            return Err(DecodeError::Other("unknown permission"));
        }
        if bits & HAS_ROLES != 0 {
            set.roles = <Roles as bincode::Decode<Context>>::decode(decoder)?;
        }
        Ok(set.with_implied())
    }
}

bincode::impl_borrow_decode!(Permissions);

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::codec;

    #[test]
    fn the_text_form_lists_names_in_a_fixed_order() {
        let text = "RegistryRead, RegistryWrite, ServiceConnect, DeviceConnect";
        assert_eq!(Permissions::ALL.to_string(), text);
        assert_eq!(text.parse(), Ok(Permissions::ALL));
        assert_eq!(
            "deviceconnect,REGISTRYREAD"
                .parse::<Permissions>()
                .unwrap()
                .to_string(),
            "RegistryRead, DeviceConnect"
        );
        assert_eq!(Permissions::NONE.to_string(), "");
        assert_eq!("".parse(), Ok(Permissions::NONE));
    }

    #[test]
    fn writing_the_registry_implies_reading_it() {
        assert!(Permissions::REGISTRY_WRITE.contains(Permissions::REGISTRY_READ));
        assert_eq!("RegistryWrite".parse(), Ok(Permissions::REGISTRY_WRITE));
        assert!(!Permissions::REGISTRY_READ.contains(Permissions::REGISTRY_WRITE));
    }

    #[test]
    fn a_set_contains_only_added_permissions() {
        let set = Permissions::SERVICE_CONNECT | Permissions::REGISTRY_READ;
        assert!(set.contains(Permissions::SERVICE_CONNECT));
        assert!(set.contains(Permissions::NONE));
        assert!(!set.contains(Permissions::DEVICE_CONNECT));
        assert!(!set.contains(set | Permissions::DEVICE_CONNECT));
        assert!(Permissions::NONE.is_empty());
    }

    #[test]
    fn unknown_permissions_are_refused() {
        assert!(
            "RegistryRead,,DeviceConnect"
                .parse::<Permissions>()
                .is_err()
        );
        assert_eq!(
            "Root".parse::<Permissions>(),
            Err(InvalidPermissions("Root".into()))
        );
        assert!(codec::decode::<Permissions>(1, &[1, 16]).is_err());
        assert_eq!(codec::decode(1, &[1, 15]), Ok((1, Permissions::ALL)));
        assert_eq!(
            codec::decode(1, &[1, 2]),
            Ok((1, Permissions::REGISTRY_WRITE))
        );
    }

    #[test]
    fn only_a_set_with_roles_uses_the_extended_encoding() {
        let rights = Permissions::SERVICE_CONNECT;
        assert_eq!(codec::encode(1, &rights), [1, 4]);
        let both = rights.union(Role::Consumer.into());
        assert_eq!(codec::encode(1, &both), [1, 0x84, 2]);
        assert_eq!(codec::decode(1, &[1, 0x84, 2]), Ok((1, both)));
        assert!(codec::decode::<Permissions>(1, &[1, 0x84, 0x80]).is_err());
    }

    #[test]
    fn roles_do_not_imply_rights() {
        let owner = Permissions::from(Role::Owner);
        assert_eq!(owner.actions(), Permissions::ALL.actions());
        assert!(!owner.contains(Permissions::DEVICE_CONNECT));
        assert!(Permissions::DEVICE_CONNECT.actions().is_empty());
        let mixed = Permissions::DEVICE_CONNECT.union(Role::Contributor.into());
        assert!(!mixed.allows(Action::ManageHub));
    }

    proptest! {
        #[test]
        fn sets_round_trip_as_text_and_bytes(bits in 0u8..16) {
            let set = Permissions::from_bits(bits).with_implied();
            prop_assert_eq!(set.to_string().parse::<Permissions>().unwrap(), set);
            prop_assert_eq!(codec::decode(1, &codec::encode(1, &set)).unwrap(), (1, set));
        }

        #[test]
        fn arbitrary_text_never_panics(text in "\\PC{0,60}") {
            let _ = text.parse::<Permissions>();
        }
    }
}
