//! Reads, requests and deletes the receipts of a client's QoS 2 publishes, as [`Unreleased`] decides.
//!
//! For a kept session, the log entry that stores the event also writes a receipt, which has the packet identifier and
//! a digest of the message. A resumed session reads its receipts, so it recognizes a repeated PUBLISH at any node.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU16;
use std::time::Duration;

use roost_actors::HubClient;
use roost_edge::Refusal;
use roost_model::kv::{ForkPoint, Key, Keyspace, Transaction};
use roost_model::plain::{Publish, PublishDigest, ReceiptRequest};
use roost_model::{DeviceId, ErrorCode, Event, Identity, PartitionId};
use tokio::time::sleep;

use super::Connection;
use super::unreleased::{Arrival, Unreleased};
use crate::entry::StoredEntry;
use crate::filter::excerpt;
use crate::kept::ReceiptRow;
use crate::task::{self, Task};

const RETRY_DELAY: Duration = Duration::from_millis(250);

#[derive(Debug, Default)]
pub(super) struct Receipts {
    pub(super) unreleased: Unreleased,
    last_number: u64,
    /// The children whose receipts were read after this connection had attached them.
    loaded_children: BTreeSet<DeviceId>,
    /// The running deletion. It resolves to the count for [`Unreleased::on_deleted`].
    pub(super) deleting: Option<Task<usize>>,
}

/// The fields of a QoS 2 PUBLISH by which a repetition is recognized.
#[derive(Debug, Clone, Copy)]
pub(super) struct Attempt {
    pub(super) id: NonZeroU16,
    pub(super) digest: PublishDigest,
    pub(super) has_dup: bool,
}

impl Connection {
    /// Returns whether the session has accepted a QoS 2 publish with this identifier, and has not completed it.
    pub fn is_unreleased(&self, id: NonZeroU16) -> bool {
        self.receipts
            .as_ref()
            .is_some_and(|receipts| receipts.unreleased.contains(id))
    }

    /// Frees the identifier of a QoS 2 publish that was refused.
    pub fn forget_unreleased(&mut self, id: NonZeroU16) {
        if let Some(receipts) = &mut self.receipts {
            receipts.unreleased.forget(id);
        }
    }

    /// Handles the PUBREL of a stored publish; [`Self::next_handshake`] returns the PUBCOMP. Returns `false` for an
    /// unknown identifier.
    pub fn release(&mut self, id: NonZeroU16) -> bool {
        self.receipts
            .as_mut()
            .is_some_and(|receipts| receipts.unreleased.release(id))
    }

    /// Returns whether a QoS 2 publish repeats one that the session has stored.
    ///
    /// # Errors
    /// 503001 for a new publish while too many receipts wait for their deletion.
    pub(super) fn is_repeated(&self, attempt: Attempt, publish: &Publish) -> Result<bool, Refusal> {
        let Some(receipts) = &self.receipts else {
            return Ok(false);
        };
        let id = attempt.id;
        let unreleased = &receipts.unreleased;
        match unreleased.classify(id, attempt.digest, attempt.has_dup) {
            Arrival::New if unreleased.is_full() => Err(Refusal::new(
                ErrorCode::ServiceUnavailable,
                "too many QoS 2 publishes are being completed",
            )),
            Arrival::New => Ok(false),
            Arrival::Duplicate => Ok(true),
            Arrival::ChangedDuplicate => {
                let reason = format!(
                    "a publish to {:?} is dropped as a duplicate: it has the DUP flag, and packet identifier {id} belongs to another message that is not released",
                    excerpt(&publish.topic)
                );
                self.note_refused_message(&Refusal::new(ErrorCode::ArgumentInvalid, reason));
                Ok(true)
            }
        }
    }

    /// Records a QoS 2 publish that becomes an event of `sender`.
    pub(super) fn track_unreleased(
        &mut self,
        attempt: Attempt,
        sender: &Identity,
        event: &mut Event,
    ) {
        let session = self.session_id.filter(|_| self.is_kept());
        let receipts = self.receipts.get_or_insert_default();
        receipts.last_number += 1;
        let receipt = session.map(|session| {
            let client = self.hub.edge.client();
            let receipt = ReceiptRow {
                partition: client.partition_of_name(sender.device.as_str()),
                packet_id: attempt.id,
                epoch: self.session.epoch().get(),
                number: receipts.last_number,
            };
            let key = receipt.key(self.session.identity(), session);
            ReceiptRequest { key }.attach(event);
            receipt
        });
        receipts
            .unreleased
            .accept(attempt.id, Some(attempt.digest), receipt);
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
            for (receipt, digest) in ReceiptRow::list(client, partition, identity, session).await? {
                let receipts = self.receipts.get_or_insert_default();
                receipts.unreleased.restore(receipt, digest);
            }
        }
        if let Some(receipts) = &mut self.receipts {
            let entry = StoredEntry::of_fork_point(client, identity);
            let fork = entry.read::<ForkPoint>().await?;
            receipts.unreleased.fork_epoch = fork.map_or(0, |fork| fork.epoch.get());
        }
        Ok(())
    }

    /// Reads the receipts in the partition of an attached child, once. The previous connection could store the child's
    /// events until that attach, which is later than [`Self::load_unreleased`].
    pub(super) async fn load_child_receipts(&mut self, child: &DeviceId) -> Result<(), Refusal> {
        let receipts = self.receipts.get_or_insert_default();
        let is_needed = self.is_resumed && !receipts.loaded_children.contains(child);
        let Some(session) = self.session_id.filter(|_| is_needed) else {
            return Ok(());
        };
        let client = self.hub.edge.client().clone();
        let identity = self.session.identity().clone();
        let partition = client.partition_of_name(child.as_str());
        let request =
            Box::pin(async move { ReceiptRow::list(&client, partition, &identity, session).await });
        for (receipt, digest) in task::run(self.hub.edge.client(), request).await? {
            receipts.unreleased.restore(receipt, digest);
        }
        receipts.loaded_children.insert(child.clone());
        Ok(())
    }

    /// Starts to delete the receipts that are no longer needed, unless a deletion is running.
    pub(super) fn delete_receipts(&mut self) {
        let Some(receipts) = self.receipts.as_mut().filter(|it| it.deleting.is_none()) else {
            return;
        };
        let (Some((rows, count)), Some(session)) =
            (receipts.unreleased.next_deletion(), self.session_id)
        else {
            return;
        };
        let mut removals = BTreeMap::<PartitionId, Transaction>::new();
        for row in rows {
            let key = row.key(self.session.identity(), session);
            let removal = removals.entry(row.partition).or_default();
            removal
                .writes
                .push((Key::new(Keyspace::SessionProgress, key), None));
        }
        let client = self.hub.edge.client();
        receipts.deleting = Some(task::spawn(client, delete(client.clone(), removals, count)));
    }

    pub(super) fn on_receipts_deleted(&mut self, count: usize) {
        if let Some(receipts) = &mut self.receipts {
            receipts.deleting = None;
            receipts.unreleased.on_deleted(count);
        }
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
