//! The client's QoS 2 publishes between PUBLISH and PUBCOMP.
//!
//! For a kept session, the log entry that stores the event also writes a receipt (a record of the packet identifier),
//! which is deleted before PUBCOMP. A resumed session reads its receipts, so it recognizes a repeated PUBLISH at any
//! node.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::num::NonZeroU16;
use std::time::Duration;

use roost_actors::HubClient;
use roost_edge::Refusal;
use roost_model::kv::{Key, Keyspace, Transaction};
use roost_model::plain::request_receipt;
use roost_model::{DeviceId, Event, Identity, PartitionId};
use tokio::time::sleep;

use super::Connection;
use crate::kept::ReceiptRow;
use crate::task::{self, Task};

/// Maximum number of receipts that are deleted together.
const DELETE_BATCH: usize = 1024;
const RETRY_DELAY: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub(super) struct Unreleased {
    receipts: BTreeMap<NonZeroU16, Option<ReceiptRow>>,
    last_number: u64,
    /// The children whose receipts were read after this connection had attached them.
    loaded_children: BTreeSet<DeviceId>,
    /// The identifiers between PUBREL and PUBCOMP, in order and as a set.
    released: VecDeque<NonZeroU16>,
    released_set: BTreeSet<NonZeroU16>,
    /// The number of leading entries in `released` whose receipts have been deleted.
    deleted: usize,
    /// The running deletion. It resolves to the number of identifiers that it has handled.
    pub(super) deleting: Option<Task<usize>>,
}

impl Unreleased {
    pub(super) fn on_deleted(&mut self, count: usize) {
        self.deleting = None;
        self.deleted += count;
    }

    pub(super) fn pop_completed(&mut self) -> Option<NonZeroU16> {
        self.deleted = self.deleted.checked_sub(1)?;
        let id = self.released.pop_front()?;
        self.released_set.remove(&id);
        self.receipts.remove(&id);
        Some(id)
    }
}

impl Connection {
    /// Returns whether the session has accepted a QoS 2 publish with this identifier, and has not completed it.
    pub fn is_unreleased(&self, id: NonZeroU16) -> bool {
        self.unreleased.receipts.contains_key(&id)
    }

    /// Frees the identifier of a QoS 2 publish that was refused.
    pub fn forget_unreleased(&mut self, id: NonZeroU16) {
        self.unreleased.receipts.remove(&id);
    }

    /// Handles the PUBREL of a stored publish; [`Self::next_handshake`] returns the PUBCOMP. Returns `false` for an
    /// unknown identifier.
    pub fn release(&mut self, id: NonZeroU16) -> bool {
        let state = &mut self.unreleased;
        let Some(receipt) = state.receipts.get(&id) else {
            return false;
        };
        if state.released_set.insert(id) {
            if receipt.is_none() && state.deleted == state.released.len() {
                state.deleted += 1;
            }
            state.released.push_back(id);
        }
        true
    }

    /// Records the identifier of a QoS 2 publish that becomes an event of `sender`.
    pub(super) fn track_unreleased(
        &mut self,
        packet_id: NonZeroU16,
        sender: &Identity,
        event: &mut Event,
    ) {
        self.unreleased.last_number += 1;
        let receipt = self.session_id.filter(|_| self.is_kept()).map(|session| {
            let receipt = ReceiptRow {
                partition: self
                    .hub
                    .edge
                    .client()
                    .partition_of_name(sender.device.as_str()),
                packet_id,
                epoch: self.session.epoch().get(),
                number: self.unreleased.last_number,
            };
            request_receipt(event, &receipt.key(self.identity(), session));
            receipt
        });
        self.unreleased.receipts.insert(packet_id, receipt);
    }

    /// Reads the receipts of a resumed session. Must run on the hub's runtime.
    pub(super) async fn load_unreleased(&mut self, session: u64) -> Result<(), Refusal> {
        let client = self.hub.edge.client();
        let identity = self.session.identity();
        let partitions = if self.profile.has_children() {
            Vec::from_iter(client.partitions())
        } else {
            vec![client.partition_of_name(identity.device.as_str())]
        };
        for partition in partitions {
            for receipt in ReceiptRow::list(client, partition, identity, session).await? {
                self.unreleased
                    .receipts
                    .insert(receipt.packet_id, Some(receipt));
            }
        }
        Ok(())
    }

    /// Reads the receipts in the partition of an attached child, once. The previous connection could store the child's
    /// events until that attach, which is later than [`Self::load_unreleased`].
    pub(super) async fn load_child_receipts(&mut self, child: &DeviceId) -> Result<(), Refusal> {
        let is_needed = self.is_resumed && !self.unreleased.loaded_children.contains(child);
        let Some(session) = self.session_id.filter(|_| is_needed) else {
            return Ok(());
        };
        let client = self.hub.edge.client().clone();
        let identity = self.identity().clone();
        let partition = client.partition_of_name(child.as_str());
        let request =
            Box::pin(async move { ReceiptRow::list(&client, partition, &identity, session).await });
        let receipts = task::run(self.hub.edge.client(), request).await?;
        for receipt in receipts {
            self.unreleased
                .receipts
                .entry(receipt.packet_id)
                .or_insert(Some(receipt));
        }
        self.unreleased.loaded_children.insert(child.clone());
        Ok(())
    }

    /// Starts to delete the receipts of released publishes, unless a deletion is running.
    pub(super) fn delete_receipts(&mut self) {
        let state = &mut self.unreleased;
        let count = (state.released.len() - state.deleted).min(DELETE_BATCH);
        if count == 0 || state.deleting.is_some() {
            return;
        }
        let mut removals = BTreeMap::<PartitionId, Transaction>::new();
        for id in state.released.iter().skip(state.deleted).take(count) {
            if let (Some(Some(receipt)), Some(session)) = (state.receipts.get(id), self.session_id)
            {
                let key = Key::new(
                    Keyspace::SessionProgress,
                    receipt.key(self.session.identity(), session),
                );
                removals
                    .entry(receipt.partition)
                    .or_default()
                    .writes
                    .push((key, None));
            }
        }
        let client = self.hub.edge.client();
        state.deleting = Some(task::spawn(client, delete(client.clone(), removals, count)));
    }
}

async fn delete(
    client: HubClient,
    removals: BTreeMap<PartitionId, Transaction>,
    count: usize,
) -> usize {
    for (partition, removal) in removals {
        while let Err(error) = client.commit(partition, removal.clone()).await {
            tracing::debug!(%partition, %error, "cannot release QoS 2 publishes; retrying");
            sleep(RETRY_DELAY).await;
        }
    }
    count
}
