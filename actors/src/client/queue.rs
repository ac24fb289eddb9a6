//! Cloud-to-device messages, for back ends.

use roost_model::{ErrorCode, Identity, LockToken, PartitionId, Settlement};
use roost_partition::{DeadLetterView, WaitingMessage};

use super::HubClient;
use crate::wire::encoding::InnerTag;
use crate::wire::error::HubError;
use crate::wire::queue::{
    EnqueuedMessage, ListDeadLetters, ListMessages, MessageDraft, PurgeMessages, ReceiveFeedback,
    ReceivedFeedback, RemoveDeadLetters, ResubmitMessage, SendMessage, SettleFeedbackBatch,
};

impl HubClient {
    /// Durably queues a message for a device. Does not wait for delivery.
    ///
    /// # Errors
    /// 404001 or 404010 for an unknown identity, 413001 if the message is too large, 403009 if its expiry is too far
    /// away, 403004 if the queue is full.
    pub async fn enqueue(
        &self,
        identity: &Identity,
        draft: MessageDraft,
    ) -> Result<EnqueuedMessage, HubError> {
        let request = SendMessage {
            identity: identity.clone(),
            tag: InnerTag,
            draft,
        };
        self.ask(self.try_partition_of(identity)?, request).await
    }

    /// Peeks at a device's queued messages after sequence number `after`: up to `limit` messages or about 1 MiB.
    ///
    /// # Errors
    /// 404001 or 404010 when there is no such identity.
    pub async fn waiting_messages(
        &self,
        identity: &Identity,
        after: Option<u64>,
        limit: u32,
    ) -> Result<Vec<WaitingMessage>, HubError> {
        let request = ListMessages {
            identity: identity.clone(),
            after,
            limit,
        };
        self.ask(self.try_partition_of(identity)?, request).await
    }

    /// Returns a device's dead letters after sequence number `after`: up to `limit` messages or about 1 MiB.
    ///
    /// # Errors
    /// 404001 or 404010 when there is no such identity.
    pub async fn dead_letters(
        &self,
        identity: &Identity,
        after: Option<u64>,
        limit: u32,
    ) -> Result<Vec<DeadLetterView>, HubError> {
        let request = ListDeadLetters {
            identity: identity.clone(),
            after,
            limit,
        };
        self.ask(self.try_partition_of(identity)?, request).await
    }

    /// Deletes one dead letter of a device, or all if `sequence` is `None`. Returns the number deleted.
    ///
    /// # Errors
    /// 404001 or 404010 when there is no such identity.
    pub async fn delete_dead_letters(
        &self,
        identity: &Identity,
        sequence: Option<u64>,
    ) -> Result<u64, HubError> {
        let request = RemoveDeadLetters {
            identity: identity.clone(),
            sequence,
        };
        self.ask(self.try_partition_of(identity)?, request).await
    }

    /// Moves a dead letter back to the device's queue. Returns `false` if it does not exist.
    ///
    /// # Errors
    /// 404001 or 404010 for an unknown identity, 403004 if the queue is full.
    pub async fn resubmit(&self, identity: &Identity, sequence: u64) -> Result<bool, HubError> {
        let request = ResubmitMessage {
            identity: identity.clone(),
            tag: InnerTag,
            sequence,
        };
        Ok(self.ask(self.try_partition_of(identity)?, request).await? > 0)
    }

    /// Removes a device's queued messages that are not locked, and returns their number.
    ///
    /// # Errors
    /// 404001 or 404010 when there is no such identity.
    pub async fn purge(&self, identity: &Identity) -> Result<u64, HubError> {
        let request = PurgeMessages {
            identity: identity.clone(),
        };
        self.ask(self.try_partition_of(identity)?, request).await
    }

    /// Locks and returns the next feedback batch from any partition, or `None` if there is none.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    pub async fn receive_feedback(&self) -> Result<Option<ReceivedFeedback>, HubError> {
        for partition in self.context.polling_order(&self.context.feedback_cursor) {
            if let Some((lock, batch)) = self.ask(partition, ReceiveFeedback).await? {
                return Ok(Some(ReceivedFeedback { lock, batch }));
            }
        }
        Ok(None)
    }

    /// Completes, abandons or rejects a locked feedback batch.
    ///
    /// # Errors
    /// 412002 if no batch is locked with this token.
    pub async fn settle_feedback(&self, lock: LockToken, how: Settlement) -> Result<(), HubError> {
        self.context.check_not_deleted()?;
        let partition = PartitionId(lock.tag());
        if partition.get() >= self.partition_count() {
            return Err(HubError::new(
                ErrorCode::DeviceMessageLockLost,
                "the lock token does not match a locked message",
            ));
        }
        self.ask(partition, SettleFeedbackBatch { lock, how }).await
    }
}
