//! The numbering of Raft groups, and lists of node ids for messages.

use roost_engine::GroupId;
use roost_model::{HubId, NodeId, PartitionId};

/// The id of the hub with which a cluster was formed.
pub const FIRST_HUB: HubId = HubId(0);
/// The highest hub id. The next one's group ids would wrap around to the meta group.
pub(crate) const LAST_HUB: HubId = HubId(u16::MAX - 1);

/// The id of the meta group, which has a replica on every node.
pub(crate) const META_GROUP: GroupId = GroupId(0);

/// Returns a partition's group id: `hub + 1` in the high 16 bits, the partition in the low 16.
pub fn partition_group(hub: HubId, partition: PartitionId) -> GroupId {
    GroupId((u32::from(hub.0) + 1) << 16 | u32::from(partition.get()))
}

/// The inverse of [`partition_group`]; none for the meta group.
pub(crate) fn partition_of_group(group: GroupId) -> Option<(HubId, PartitionId)> {
    let hub = ((group.0 >> 16) as u16).checked_sub(1)?;
    Some((HubId(hub), PartitionId(group.0 as u16)))
}

/// Returns the partition that has a key of the tables.
pub(crate) fn partition_of_key(key: &[u8]) -> Option<(HubId, PartitionId)> {
    partition_of_group(GroupId(u32::from_be_bytes(*key.first_chunk()?)))
}

/// Formats `node 2` or `nodes 1, 3`.
pub(crate) fn list_nodes(nodes: impl IntoIterator<Item = NodeId>) -> String {
    let ids = Vec::from_iter(nodes.into_iter().map(|node| node.to_string()));
    let noun = if ids.len() == 1 { "node" } else { "nodes" };
    format!("{noun} {}", ids.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_id_round_trips_to_its_hub_and_partition() {
        for (hub, partition) in [(FIRST_HUB, PartitionId(0)), (LAST_HUB, PartitionId(127))] {
            let group = partition_group(hub, partition);
            assert_eq!(partition_of_group(group), Some((hub, partition)));
        }
        assert_eq!(partition_of_group(META_GROUP), None);
    }
}
