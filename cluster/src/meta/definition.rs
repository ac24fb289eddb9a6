//! What a hub is created from.

use std::collections::BTreeSet;
use std::sync::Arc;

use bincode::{Decode, Encode};
use roost_model::NodeId;
use roost_model::codec::Version;
use roost_model::routing::HubRouting;

use super::settings::{HubCertificate, HubSettings};

/// The size and settings of a new hub.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
#[bincode(decode_context = "Version")]
pub struct HubDefinition {
    /// Partitions of the hub, 1–128, fixed at creation.
    pub partitions: u16,
    /// Wanted replicas of each partition; fewer nodes mean fewer replicas.
    pub replication: u8,
    /// The hub's first settings.
    pub settings: HubSettings,
}

/// A hub whose partitions a node has written already.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
#[bincode(decode_context = "Version")]
pub struct StagedHub {
    pub(crate) definition: HubDefinition,
    pub(crate) certificate: Option<HubCertificate>,
    pub(crate) routing: Option<Arc<HubRouting>>,
    pub(crate) home: BTreeSet<NodeId>,
    /// The nodes assigned to each partition. All of them are among its initial voters.
    pub(crate) placement: Vec<Vec<NodeId>>,
}
