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
    /// Stores a message for a device; durable when it returns, delivered maybe later.
    ///
    /// # Errors
    /// 404001 or 404010 when there is no such identity, 413001 for a message that is too large,
    /// 403009 for one that is to wait too long, 403004 when as many wait as may.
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
        self.ask(self.home(identity)?, request).await
    }

    /// The first messages that wait for a device, behind the one numbered `after`; they stay where
    /// they are. A page ends after `most` messages or about 1 MiB.
    ///
    /// # Errors
    /// 404001 or 404010 when there is no such identity.
    pub async fn waiting_messages(
        &self,
        identity: &Identity,
        after: Option<u64>,
        most: u32,
    ) -> Result<Vec<WaitingMessage>, HubError> {
        let request = ListMessages {
            identity: identity.clone(),
            after,
            most,
        };
        self.ask(self.home(identity)?, request).await
    }

    /// The first dead letters of a device, behind the one numbered `after`. A page ends after `most`
    /// dead letters or about 1 MiB.
    ///
    /// # Errors
    /// 404001 or 404010 when there is no such identity.
    pub async fn dead_letters(
        &self,
        identity: &Identity,
        after: Option<u64>,
        most: u32,
    ) -> Result<Vec<DeadLetterView>, HubError> {
        let request = ListDeadLetters {
            identity: identity.clone(),
            after,
            most,
        };
        self.ask(self.home(identity)?, request).await
    }

    /// Forgets one dead letter of a device, or all; tells how many there were.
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
        self.ask(self.home(identity)?, request).await
    }

    /// Puts a dead letter back into the device's queue. False when there is none of this number.
    ///
    /// # Errors
    /// 404001 or 404010 when there is no such identity, 403004 when as many messages wait as may.
    pub async fn resubmit(&self, identity: &Identity, sequence: u64) -> Result<bool, HubError> {
        let request = ResubmitMessage {
            identity: identity.clone(),
            tag: InnerTag,
            sequence,
        };
        Ok(self.ask(self.home(identity)?, request).await? > 0)
    }

    /// Removes a device's queued messages that are not locked, and returns their number.
    ///
    /// # Errors
    /// 404001 or 404010 when there is no such identity.
    pub async fn purge(&self, identity: &Identity) -> Result<u64, HubError> {
        let request = PurgeMessages {
            identity: identity.clone(),
        };
        self.ask(self.home(identity)?, request).await
    }

    /// The next batch of feedback, whatever partition has one; none when none has.
    ///
    /// # Errors
    /// 503001 when a partition has no leader.
    pub async fn receive_feedback(&self) -> Result<Option<ReceivedFeedback>, HubError> {
        let count = self.partition_count().max(1);
        let first = self.context.next_feedback_turn();
        for turn in 0..count {
            let partition = PartitionId((first.wrapping_add(turn)) % count);
            if let Some((lock, batch)) = self.ask(partition, ReceiveFeedback).await? {
                return Ok(Some(ReceivedFeedback { lock, batch }));
            }
        }
        Ok(None)
    }

    /// Settles a batch of feedback.
    ///
    /// # Errors
    /// 412002 when it is not, or no longer, locked under this token.
    pub async fn settle_feedback(&self, lock: LockToken, how: Settlement) -> Result<(), HubError> {
        self.context.check_not_deleted()?;
        let partition = PartitionId(lock.tag());
        if partition.get() >= self.partition_count() {
            return Err(HubError::new(
                ErrorCode::DeviceMessageLockLost,
                "nothing is locked under this token",
            ));
        }
        self.ask(partition, SettleFeedbackBatch { lock, how }).await
    }
}
