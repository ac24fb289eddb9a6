//! File notifications, for back ends.

use easy_ext::ext;
use roost_actors::node::random;
use roost_actors::wire::files::ChangeFiles;
use roost_actors::{HubClient, HubError, REQUEST_TIMEOUT, ask};
use roost_model::file::{FileNotification, FileRefusal};
use roost_model::{ErrorCode, LockToken, PartitionId, Settlement};
use roost_partition::{FileOperation, FileOutcome, LockFileNotification, SettleFileNotification};

use super::FilesExt as _;

/// A notification that is locked for the duration of `files.notification_lock`.
#[derive(Debug, Clone)]
pub struct ReceivedFileNotification {
    pub lock: LockToken,
    pub notification: FileNotification,
}

/// The queue of file notifications.
#[ext(FileNotificationsExt)]
pub impl HubClient {
    /// Locks and returns the next notification from any partition, or `None` if there is none.
    ///
    /// # Errors
    /// 503001 if no notification was found and a partition has no leader.
    async fn receive_file_notification(
        &self,
    ) -> Result<Option<ReceivedFileNotification>, HubError> {
        let settings = self.file_settings();
        let seed = random::next_u64()?;
        let request = ChangeFiles(FileOperation::LockNotification(LockFileNotification {
            seed,
            duration: settings.notification_lock,
            max_deliveries: settings.max_notification_deliveries,
        }));
        let mut result = Ok(None);
        for partition in self
            .context
            .polling_order(&self.context.notification_cursor)
        {
            // Skip a partition without a leader instead of retrying.
            let deadline = tokio::time::Instant::now() + REQUEST_TIMEOUT;
            match ask::leader_once(&self.context, partition, request.clone(), deadline).await {
                Ok(FileOutcome::Locked(lock, notification)) => {
                    let notification = *notification;
                    return Ok(Some(ReceivedFileNotification { lock, notification }));
                }
                Ok(_) => {}
                Err(refused) => result = Err(refused.into()),
            }
        }
        self.context.check_not_deleted().and(result)
    }

    /// Completes, abandons or rejects a locked notification.
    ///
    /// # Errors
    /// 412002 if no notification is locked with this token.
    async fn settle_file_notification(
        &self,
        lock: LockToken,
        how: Settlement,
    ) -> Result<(), HubError> {
        let partition = PartitionId(lock.tag());
        let settle = FileOperation::SettleNotification(SettleFileNotification { token: lock, how });
        let is_known = partition.get() < self.partition_count();
        if is_known && self.ask(partition, ChangeFiles(settle)).await? == FileOutcome::Done {
            return Ok(());
        }
        let reason = FileRefusal::LockLost.to_string();
        Err(HubError::new(ErrorCode::DeviceMessageLockLost, reason))
    }
}
