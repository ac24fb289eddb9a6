//! The numbering of Raft groups, and lists of node ids for messages.

use roost_engine::GroupId;
use roost_model::{NodeId, PartitionId, UnitId};

/// The id of the hub with which a cluster was formed. In identifiers, "unit" means a hub.
pub const FIRST_UNIT: UnitId = UnitId(0);
/// The highest unit id. The next one's group ids would wrap around to the meta group.
pub(crate) const LAST_UNIT: UnitId = UnitId(u16::MAX - 1);

/// The id of the meta group, which has a replica on every node.
pub(crate) const META_GROUP: GroupId = GroupId(0);

/// Returns a partition's group id: `unit + 1` in the high 16 bits, the partition in the low 16.
pub fn partition_group(unit: UnitId, partition: PartitionId) -> GroupId {
    GroupId((u32::from(unit.0) + 1) << 16 | u32::from(partition.get()))
}

/// The inverse of [`partition_group`]; none for the meta group.
pub(crate) fn partition_of_group(group: GroupId) -> Option<(UnitId, PartitionId)> {
    let unit = ((group.0 >> 16) as u16).checked_sub(1)?;
    Some((UnitId(unit), PartitionId(group.0 as u16)))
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
        for (unit, partition) in [(FIRST_UNIT, PartitionId(0)), (LAST_UNIT, PartitionId(127))] {
            let group = partition_group(unit, partition);
            assert_eq!(partition_of_group(group), Some((unit, partition)));
        }
        assert_eq!(partition_of_group(META_GROUP), None);
    }
}
