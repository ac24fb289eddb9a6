//! Proposes operations for a stale term, as an actor starved of CPU time might.

use roost_cluster::{PartitionHandle, Role};
use roost_model::PartitionId;
use roost_partition::DeleteCheckpoint;
use roost_partition::operation::Operation;

use super::Client;
use crate::history::{Call, Outcome, Value};

/// Proposes operations for the previous term in partitions that this node leads.
pub(super) async fn run(mut client: Client) {
    while !client.is_stopping() {
        client.idle(1_000).await;
        let Some((partition, term)) = pick_led_partition(&mut client) else {
            continue;
        };
        let open = client.begin(Call::Propose {
            partition: partition.id(),
            term: term - 1,
        });
        // There is no such consumer group, so the operation is a no-op.
        let group = "fence".to_owned();
        let operation = Operation::from(DeleteCheckpoint { group });
        let written = partition.propose_operation(term - 1, operation).await;
        open.end(match written {
            Ok(_) => Outcome::Done(Value::Nothing),
            Err(_) => Outcome::Unknown,
        });
    }
}

/// Picks a partition, and returns it with its term if this node leads it.
pub(super) fn pick_led_partition(client: &mut Client) -> Option<(PartitionHandle, u64)> {
    let partitions = client.services.system.hub().partition_count();
    let number = client
        .random
        .between(0, u64::from(partitions.saturating_sub(1)));
    let partition = client
        .services
        .system
        .cluster_hub()
        .partition(PartitionId(number as u16))?;
    let role = *partition.role().borrow();
    match role {
        Role::Leader { term } if term > 0 => Some((partition, term)),
        _ => None,
    }
}
