//! Requests to the coordinators of Kafka consumer groups.

use bincode::{Decode, Encode};
use roost_groups::GroupRequest;
use roost_model::kafka::GroupId;

/// Reads or changes one group.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct CoordinateGroup(pub(crate) GroupId, pub(crate) GroupRequest);

/// Lists the groups that a partition coordinates.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ListKafkaGroups;
