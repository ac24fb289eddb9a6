//! Reads and changes the backup slots of one partition at its leader.

use std::time::Duration;

use bincode::{Decode, Encode};
use roost_model::{HubId, NodeId, PartitionId};
use roost_partition::operation::{ChangeSlot, TypedOperation};
use roost_partition::{SlotChange, SlotRefusal, Slots};
use tokio::time::{sleep, timeout};

use super::SlotError;
use crate::hub::Hub;
use crate::net::message_kinds;
use crate::net::peer_call::{self, PeerCall};
use crate::net::rpc::Refused;
use crate::replica::group::Role;
use crate::replica::partition::PartitionHandle;
use crate::shared::Shared;

/// How long a request waits for a leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// The slots of one partition, as one replica has them.
#[derive(Debug, Encode, Decode)]
pub(crate) struct PartitionSlots {
    pub(super) partition: PartitionId,
    pub(super) applied: u64,
    pub(super) slots: Slots,
}

#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct SlotCall {
    hub: HubId,
    partition: PartitionId,
    /// A slot's name and its change. `None` only reads.
    change: Option<(String, SlotChange)>,
}

#[derive(Debug, Encode, Decode)]
pub(crate) enum SlotResponse {
    Done(PartitionSlots),
    Refused(SlotRefusal),
    /// The call should be repeated, at this leader if one is known.
    Retry(Option<NodeId>),
}

impl PeerCall for SlotCall {
    const KIND: u8 = message_kinds::SLOT;
    const TIMEOUT: Duration = Duration::from_secs(2);
    type Response = SlotResponse;
}

impl PartitionSlots {
    pub(super) fn of(replica: &PartitionHandle) -> Option<Self> {
        let reader = replica.reader();
        let slots = reader
            .slots()
            .inspect_err(|error| tracing::warn!(%error, "cannot read the slots"));
        Some(Self {
            partition: replica.id(),
            applied: reader.position().map_or(0, |last| last.index),
            slots: slots.ok()?,
        })
    }
}

/// Returns a partition's slots after an optional change.
pub(super) async fn send(
    hub: &Hub,
    partition: PartitionId,
    change: Option<(String, SlotChange)>,
) -> Result<PartitionSlots, SlotError> {
    let call = SlotCall {
        hub: hub.id(),
        partition,
        change,
    };
    let result = timeout(LEADER_TIMEOUT, Box::pin(send_with_retries(hub, call))).await;
    result.unwrap_or(Err(SlotError::NoLeader(partition)))
}

async fn send_with_retries(hub: &Hub, call: SlotCall) -> Result<PartitionSlots, SlotError> {
    let shared = hub.shared();
    loop {
        if let Some(node) = hub.route(call.partition) {
            let result = if node == shared.me {
                handle_request(shared, call.clone()).await.ok()
            } else {
                peer_call::call_peer(&shared.network, node, &call)
                    .await
                    .ok()
            };
            match result.unwrap_or(SlotResponse::Retry(None)) {
                SlotResponse::Done(slots) => return Ok(slots),
                SlotResponse::Refused(refusal) => return Err(refusal.into()),
                SlotResponse::Retry(leader) => hub.misrouted(call.partition, node, leader),
            }
        }
        sleep(RETRY_DELAY).await;
    }
}

pub(crate) async fn handle_request(
    shared: &Shared,
    call: SlotCall,
) -> Result<SlotResponse, Refused> {
    let result = timeout(SlotCall::TIMEOUT, Box::pin(try_handle(shared, call))).await;
    Ok(result.ok().flatten().unwrap_or(SlotResponse::Retry(None)))
}

async fn try_handle(shared: &Shared, call: SlotCall) -> Option<SlotResponse> {
    let replica = shared.hosted_hub(call.hub)?.replica(call.partition)?;
    let role = *replica.role().borrow();
    let Role::Leader { term } = role else {
        return Some(SlotResponse::Retry(role.leader(shared.me)));
    };
    let Some((name, change)) = call.change else {
        replica.read_barrier().await.ok()?;
        return PartitionSlots::of(&replica).map(SlotResponse::Done);
    };
    let operation = ChangeSlot { name, change }.into();
    let result = replica.propose_operation(term, operation).await.ok()?;
    match ChangeSlot::extract_output(result.ok()?)? {
        Ok(()) => PartitionSlots::of(&replica).map(SlotResponse::Done),
        Err(refusal) => Some(SlotResponse::Refused(refusal)),
    }
}
