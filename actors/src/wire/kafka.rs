//! Requests to the coordinators of Kafka consumer groups.

use bincode::{Decode, Encode};
use roost_groups::GroupRequest;
use roost_model::kafka::GroupId;

/// Reads or changes one group.
#[derive(Debug, Clone, Encode, Decode)]
pub struct CoordinateGroup(pub GroupId, pub GroupRequest);

/// Lists the groups that a partition coordinates.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ListKafkaGroups;

impl CoordinateGroup {
    /// A `consumer` member must learn that a response was lost, because only then does it report its partitions again.
    pub(crate) fn is_idempotent(&self) -> bool {
        !matches!(self.1, GroupRequest::ConsumerHeartbeat(_))
    }
}
