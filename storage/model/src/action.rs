//! The actions of the service API. Permissions and [roles](crate::Role) are sets of actions.

use std::fmt;

use bincode::{Decode, Encode};

macro_rules! actions {
    ($($(#[$doc:meta])* $action:ident $name:literal,)*) => {
        /// An action that an HTTP route or an AMQP address requires. Variants are encoded by position: append only.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
        pub enum Action {
            $($(#[$doc])* $action,)*
        }

        impl Action {
            /// Every action.
            pub const ALL: &[Action] = &[$(Action::$action),*];

            /// Returns the name used in the API and in error messages.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Action::$action => $name,)*
                }
            }
        }
    };
}

actions! {
    /// Reading identities and enrollments (without their keys), as well as connections, statistics and profiles.
    ReadDevices "read-devices",
    /// Reading the keys of devices and modules.
    ReadKeys "read-keys",
    /// Exporting the registry.
    ExportDevices "export-devices",
    /// Creating, changing, deleting and importing identities and their logins.
    WriteDevices "write-devices",
    /// Changing enrollments and registrations, and reading the keys of enrollments.
    WriteEnrollments "write-enrollments",
    /// Reading and querying twins.
    ReadTwins "read-twins",
    /// Changing tags and desired properties.
    WriteTwins "write-twins",
    /// Reading events, retained messages, checkpoints and consumer lag.
    ReadEvents "read-events",
    /// Writing checkpoints, and reading with an owner level, which evicts other readers.
    ConsumeEvents "consume-events",
    /// Creating and deleting consumer groups.
    WriteConsumerGroups "write-consumer-groups",
    /// Receiving and settling feedback.
    ReceiveFeedback "receive-feedback",
    /// Receiving and settling file notifications.
    ReceiveFileNotifications "receive-file-notifications",
    /// Listing and downloading files.
    ReadFiles "read-files",
    /// Storing and deleting files.
    WriteFiles "write-files",
    /// Reading the status of the file store.
    ReadFileHealth "read-file-health",
    /// Reading the queue and the dead letters of a device.
    ReadMessages "read-messages",
    /// Sending, resubmitting and deleting messages to devices, and deleting retained messages.
    SendMessages "send-messages",
    /// Invoking direct methods and commands.
    InvokeMethods "invoke-methods",
    /// Reading scheduled jobs and rollouts.
    ReadJobs "read-jobs",
    /// Creating, pausing, resuming and cancelling scheduled jobs and rollouts.
    WriteJobs "write-jobs",
    /// Reading configurations and deployments.
    ReadConfigurations "read-configurations",
    /// Changing and applying configurations and deployments.
    WriteConfigurations "write-configurations",
    /// Opening tunnels to devices.
    OpenTunnels "open-tunnels",
    /// Listing and closing the tunnels of all callers.
    ManageTunnels "manage-tunnels",
    /// Reading the health of routing endpoints.
    ReadRoutingHealth "read-routing-health",
    /// Reading and changing settings, access, certificates and routes, and taking backups.
    ManageHub "manage-hub",
}

/// A set of actions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct Actions(u64);

// === impl Action ===

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

// === impl Actions ===

impl Actions {
    /// The empty set.
    pub const NONE: Self = Self(0);
    /// The set of every action.
    pub const ALL: Self = Self::of(Action::ALL);

    /// Returns the set of these actions.
    pub const fn of(mut actions: &[Action]) -> Self {
        let mut bits = 0;
        while let [first, rest @ ..] = actions {
            bits |= 1 << (*first as u8);
            actions = rest;
        }
        Self(bits)
    }

    /// Returns whether the set has this action.
    pub const fn contains(self, action: Action) -> bool {
        self.0 & (1 << (action as u8)) != 0
    }

    /// Returns the actions that are in either set.
    pub const fn union(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// Returns the actions that are in both sets.
    pub const fn intersection(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    /// Returns the actions that are in this set but not in `other`.
    pub const fn difference(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Returns whether the set has no action.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Returns the actions in the order of [`Action::ALL`].
    pub fn iter(self) -> impl Iterator<Item = Action> {
        let all = Action::ALL.iter().copied();
        all.filter(move |action| self.contains(*action))
    }
}

impl From<Action> for Actions {
    fn from(action: Action) -> Self {
        Self::of(&[action])
    }
}
