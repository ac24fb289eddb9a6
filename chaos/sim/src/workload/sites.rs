//! What the workload adds for a hub that has two sites.

use std::collections::BTreeMap;
use std::sync::Arc;

use roost_model::{HubId, SequenceNumber};
use roost_partition::SetCheckpoint;
use roost_partition::operation::Operation;

use super::{Client, Workload, fence, messages, registers, telemetry};
use crate::history::{Action, History, Outcome, Register, Value};
use crate::node::SimNode;

impl Workload {
    /// Returns the clients of the same hub at another site, where it has the id `hub`. Both sites' clients use the same
    /// devices, and stop together.
    pub(crate) fn at_other_site(&self, hub: HubId, history: History) -> Workload {
        Workload {
            shared: Arc::clone(&self.shared),
            hub,
            history,
            client_processes: BTreeMap::new(),
            registering: BTreeMap::new(),
            has_neighbours: false,
        }
    }

    /// Starts the clients that write while the standby is created. None uploads files, whose content is not copied.
    pub(crate) fn start_writers(&self, node: &SimNode) {
        if let Some(services) = &node.services_of(self.hub) {
            node.spawn(telemetry::run(self.client(services)));
            node.spawn(registers::run(self.client(services), Register::Twin));
            node.spawn(messages::send(self.client(services)));
        }
    }
}

/// Changes the hub's settings by creating consumer groups.
pub(super) async fn create_groups(mut client: Client) {
    let hub = client.services.system.hub();
    while !client.is_stopping() {
        let group = format!("g{}", client.next_value());
        let action = Action::CreateGroup {
            group: group.clone(),
        };
        let open = client.history.begin_action(client.node(), action);
        let created = hub.create_consumer_group(&group).await;
        open.end(Outcome::of(created.map(|()| Value::Nothing)));
        client.idle(2_000).await;
    }
}

/// Proposes checkpoints to the partitions that this node leads, as an actor might that has not noticed a failover. Only
/// the partition itself can refuse these writes.
pub(super) async fn propose_checkpoints(mut client: Client) {
    while !client.is_stopping() {
        client.idle(100).await;
        let Some((partition, term)) = fence::pick_led_partition(&mut client) else {
            continue;
        };
        let group = format!("c{}", client.next_value());
        let action = Action::SetCheckpoint {
            group: group.clone(),
        };
        let open = client.history.begin_action(client.node(), action);
        let sequence = SequenceNumber::FIRST;
        let operation = Operation::from(SetCheckpoint { group, sequence });
        open.end(match partition.propose_operation(term, operation).await {
            Ok(Ok(_)) => Outcome::Done(Value::Nothing),
            _ => Outcome::Unknown,
        });
    }
}
