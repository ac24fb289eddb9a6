//! Requests to the identity registry.

use std::sync::Arc;

use bincode::{Decode, Encode};
use roost_model::twin::{SectionChange, TwinUpdate};
use roost_model::{
    AuthMethod, Authentication, DeviceId, Ending, Generation, Identity, IdentityRecord, NodeId,
    Precondition, Status, Timestamp,
};
use roost_partition::{OmittedFields, PutMode, WhichKey};

/// Creates an identity.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct RegisterIdentity {
    pub(crate) draft: IdentityDraft,
}

/// Updates an identity. The sessions that this revokes are closed before the answer.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ChangeIdentity {
    pub(crate) draft: IdentityDraft,
    pub(crate) precondition: Precondition,
}

/// Deletes an identity, and a device's modules with it. Their sessions are closed before the answer.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct RemoveIdentity {
    pub(crate) identity: Identity,
    pub(crate) precondition: Precondition,
}

/// Reads an identity.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadIdentity {
    pub identity: Identity,
}

/// Lists a partition's devices by id.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ListDevices {
    pub(crate) after: Option<DeviceId>,
    pub(crate) limit: u32,
}

/// Lists a device's modules.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ListModules {
    pub(crate) device: Identity,
}

/// Counts a partition's identities.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadStatistics;

/// Runs operations in order, in as few log entries as possible. The response lists the failures by index.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ApplyBulk {
    pub operations: Arc<Vec<BulkOperation>>,
}

/// Like [`ApplyBulk`], but the identities that it creates keep their former generations.
#[derive(Debug, Clone, Encode, Decode)]
pub struct RestoreBulk {
    pub bulk: ApplyBulk,
    /// The former generation of each operation's identity, if it is known.
    pub generations: Vec<Option<Generation>>,
}

/// Like [`ApplyBulk`], but existing identities keep the fields that their operations omit.
#[derive(Debug, Clone, Encode, Decode)]
pub struct MergeBulk {
    pub bulk: ApplyBulk,
    /// The omitted fields of each operation.
    pub omitted: Vec<OmittedFields>,
    /// As in [`RestoreBulk`], if generations are kept.
    pub generations: Option<Vec<Option<Generation>>>,
}

/// Regenerates or swaps keys. The answer has one entry for each identity, in order.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReplaceKeys {
    pub(crate) identities: Vec<Identity>,
    pub(crate) which: WhichKey,
}

/// Reads an identity's connection state.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadConnection {
    pub(crate) identity: Identity,
}

/// The input for creating or updating an identity.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
pub struct IdentityDraft {
    pub identity: Identity,
    /// Whether it may connect; modules are always enabled.
    pub status: Status,
    /// Free text, at most 128 characters.
    pub status_reason: Option<String>,
    /// If `None`, a create generates keys and an update keeps the existing authentication.
    pub authentication: Option<Authentication>,
    /// Whether it is an Edge device.
    pub iot_edge: bool,
    /// For a leaf device, its parent's scope. For an Edge device, the hub assigns it.
    pub device_scope: Option<String>,
    /// The scope of an Edge device's parent; ignored for a leaf.
    pub parent_scopes: Vec<String>,
    /// The manager of a module.
    pub managed_by: Option<String>,
}

/// An identity as the registry shows it.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
pub struct IdentityView {
    /// The stored record.
    pub record: IdentityRecord,
    /// Whether it has a session.
    pub connected: bool,
    /// The number of queued messages.
    pub cloud_to_device_message_count: u32,
}

/// Device and module counts of the registry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct RegistryStatistics {
    /// The number of devices, excluding modules.
    pub total_devices: u64,
    /// The number of devices that may connect.
    pub enabled_devices: u64,
    /// The number of devices that may not connect.
    pub disabled_devices: u64,
    /// The number of devices with a session.
    pub connected_devices: u64,
    /// The number of modules across all devices.
    pub total_modules: u64,
}

/// An identity's committed connection state.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ConnectionView {
    /// When the state last changed; [`Timestamp::NEVER`] if the identity has never connected.
    pub changed_at: Timestamp,
    /// The time of the last connect or message over MQTT.
    pub last_activity_at: Timestamp,
    /// The current session, if any.
    pub session: Option<SessionView>,
    /// How the last session ended, ignoring sessions that were directly replaced by another.
    pub last_ending: Option<Ending>,
}

/// An active session.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SessionView {
    /// The node that holds the socket.
    pub node: NodeId,
    /// The numeric code of the connection's protocol.
    pub protocol: u8,
    /// How it was authenticated.
    pub auth: AuthMethod,
    /// When the credential expires, if ever.
    pub expires_at: Option<Timestamp>,
}

/// One operation of a bulk call or import.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
pub enum BulkOperation {
    /// Adds an identity or changes it.
    Put {
        /// The wanted state. Without authentication, an existing identity keeps its own and a new
        /// one gets keys.
        draft: Box<IdentityDraft>,
        /// Whether to create, update or do either.
        mode: PutMode,
        /// The condition on an existing identity's entity tag.
        precondition: Precondition,
        /// An update of its twin, applied atomically with it.
        twin: Option<Box<TwinDraft>>,
    },
    /// Changes tags and desired properties of a twin.
    UpdateTwin {
        identity: Identity,
        /// The condition on the twin's entity tag.
        precondition: Precondition,
        tags: Option<SectionChange>,
        desired: Option<SectionChange>,
    },
    /// Removes an identity. Removing a device also removes its modules.
    Delete {
        identity: Identity,
        precondition: Precondition,
    },
}

/// An update of a twin in a bulk operation.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
pub struct TwinDraft {
    /// The condition on an existing twin's entity tag.
    pub precondition: Precondition,
    /// The update, which may include reported properties.
    pub update: TwinUpdate,
}

impl IdentityDraft {
    /// Returns a draft of an enabled identity whose keys the hub generates.
    pub fn new(identity: Identity) -> IdentityDraft {
        IdentityDraft {
            identity,
            status: Status::Enabled,
            status_reason: None,
            authentication: None,
            iot_edge: false,
            device_scope: None,
            parent_scopes: Vec::new(),
            managed_by: None,
        }
    }
}

impl IdentityView {
    pub(crate) fn new(record: IdentityRecord, connected: bool, waiting: u32) -> IdentityView {
        IdentityView {
            record,
            connected,
            cloud_to_device_message_count: waiting,
        }
    }
}

impl ApplyBulk {
    pub(crate) fn is_idempotent(&self) -> bool {
        self.operations.iter().all(BulkOperation::is_idempotent)
    }
}

impl RestoreBulk {
    pub(crate) fn is_idempotent(&self) -> bool {
        self.bulk.is_idempotent()
    }
}

impl MergeBulk {
    pub(crate) fn is_idempotent(&self) -> bool {
        self.bulk.is_idempotent()
    }
}

impl BulkOperation {
    /// The identity that the operation changes.
    pub fn identity(&self) -> &Identity {
        match self {
            Self::Put { draft, .. } => &draft.identity,
            Self::Delete { identity, .. } | Self::UpdateTwin { identity, .. } => identity,
        }
    }

    /// Returns whether the operation is safe to repeat.
    pub(crate) fn is_idempotent(&self) -> bool {
        match self {
            Self::Put {
                mode,
                precondition,
                twin,
                ..
            } => {
                let twin = twin.as_ref().map(|twin| twin.precondition);
                *mode != PutMode::Create
                    && !requires_version(*precondition)
                    && !twin.is_some_and(requires_version)
            }
            Self::UpdateTwin { precondition, .. } => !requires_version(*precondition),
            Self::Delete { .. } => false,
        }
    }
}

/// Returns whether the precondition requires a specific version, which a successful first attempt would change.
fn requires_version(precondition: Precondition) -> bool {
    matches!(precondition, Precondition::Matches(_))
}
