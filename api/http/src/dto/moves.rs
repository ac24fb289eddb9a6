//! The requests that move a hub or one of its addresses.

use std::collections::BTreeSet;

use roost_model::NodeId;
use serde::Deserialize;
use utoipa::ToSchema;

/// Where a hub is to move.
#[derive(Debug, Deserialize, ToSchema)]
#[schema(as = HubMove)]
pub(crate) struct HubMoveRequest {
    /// Its future nodes; an empty list lets it use all.
    #[schema(required, example = json!([4, 5, 6]))]
    pub(crate) to: Option<Vec<u64>>,
    /// Bytes a second that each new node takes in at most; 50,000,000 when absent.
    #[schema(minimum = 65536)]
    pub(crate) rate: Option<u64>,
}

/// Where an address is to move.
#[derive(Debug, Deserialize, ToSchema)]
#[schema(as = AddressMove)]
pub(crate) struct AddressMoveRequest {
    /// One of the hub's nodes; when absent, the one with the fewest addresses.
    pub(crate) to: Option<u64>,
}

pub(crate) fn node_set(ids: Option<Vec<u64>>) -> BTreeSet<NodeId> {
    ids.into_iter().flatten().map(NodeId).collect()
}
