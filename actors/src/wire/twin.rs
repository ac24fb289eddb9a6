//! Requests about twins.

use bincode::{Decode, Encode};
use roost_model::twin::SectionChange;
use roost_model::{
    ConnectionEpoch, ErrorCode, Identity, IdentityRecord, Patch, Precondition, Status, Twin,
};

use super::encoding::InnerTag;
use super::error::HubError;

/// Reads a twin for a back end.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadTwin {
    pub(crate) identity: Identity,
}

/// Updates tags and desired properties for a back end.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ChangeTwin {
    pub(crate) identity: Identity,
    pub(crate) change: TwinChange,
}

/// Reads a twin for its device. Decode the response with [`decode_twin`].
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct FetchOwnTwin {
    pub(crate) identity: Identity,
    pub(crate) epoch: ConnectionEpoch,
}

/// Applies patches to the reported properties, in order. The response has the `$version` after each patch.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReportProperties {
    pub(crate) identity: Identity,
    pub(crate) epoch: ConnectionEpoch,
    pub(crate) reports: Vec<Report>,
}

/// Reads the changes of desired properties that sessions have missed.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadMissedDesired {
    /// Each session with the last `$version` that it was sent.
    pub(crate) sessions: Vec<(Identity, ConnectionEpoch, u64)>,
}

/// Sends a change of desired properties to the node that holds a session.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct DeliverDesired {
    pub(crate) identity: Identity,
    pub(crate) epoch: ConnectionEpoch,
    pub(crate) tag: InnerTag<2>,
    pub(crate) version: u64,
    /// The patch, as JSON.
    pub(crate) patch: Vec<u8>,
}

/// One patch of the reported properties.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct Report {
    /// `$version` that the device expects.
    pub(crate) expected: Option<u64>,
    pub(crate) patch: Patch,
}

/// A back end's update of a twin. A section that is not mentioned stays as it is.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TwinChange {
    /// The condition of `If-Match` on the twin's entity tag.
    pub precondition: Precondition,
    /// Whether change events report the update as a replacement.
    pub replace: bool,
    /// The change of the tags.
    pub tags: Option<SectionChange>,
    /// The change of the desired properties.
    pub desired: Option<SectionChange>,
}

/// Desired-property notifications that a session has missed.
#[derive(Debug, Clone, Default, Encode, Decode)]
pub(crate) struct MissedChanges {
    /// The `$version` and body of each change after the session's version, in order. If those changes are no longer
    /// buffered, a single notification with all properties.
    pub(crate) notices: Vec<(u64, Vec<u8>)>,
    /// Whether later changes did not fit in the response.
    pub(crate) more: bool,
}

/// A twin with its identity's state in the registry.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct TwinRecord {
    pub(crate) record: IdentityRecord,
    /// The device's status. For a module, this is the status of its device.
    pub(crate) status: Status,
    pub(crate) connected: bool,
    /// The number of queued cloud-to-device messages.
    pub(crate) waiting: u32,
    pub(crate) twin: Option<Vec<u8>>,
}

/// Decodes a stored twin; a twin that was never changed has no bytes.
pub fn decode_twin(bytes: Option<Vec<u8>>) -> Result<Twin, HubError> {
    let stored = bytes.map(|bytes| Twin::new(bytes.into())).transpose();
    let stored =
        stored.map_err(|error| HubError::new(ErrorCode::ServerError, error.to_string()))?;
    Ok(stored.unwrap_or_default())
}
