//! The identity to which a device is assigned.

use bincode::{Decode, Encode};
use roost_model::{DeviceId, Generation};

use crate::settings::HubRef;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Assignment {
    pub(crate) hub: HubRef,
    pub(crate) device: DeviceId,
    /// Distinguishes the identity from one that was created separately with the same id.
    pub(crate) generation: Generation,
}
