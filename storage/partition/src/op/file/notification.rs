//! The queue of file notifications: adding, locking, settling.

use std::time::Duration;

use bincode::{Decode, Encode};
use roost_model::file::{FileNotification, FileRefusal, StoredFile};
use roost_model::queue::Lock;
use roost_model::{ConnectionEpoch, LockToken, Settlement, Timestamp};

use super::{FileOpError, FileOutcome, NotificationLimits};
use crate::context::Context;
use crate::error::PartitionError;
use crate::file_rows::FileRows;
use crate::table::file::NOTIFICATION_WINDOW;

/// Locks the oldest available notification. Never refused; [`FileOutcome::Done`] if there is none.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct LockFileNotification {
    /// Randomness for the lock token.
    pub seed: u64,
    pub duration: Duration,
    pub max_deliveries: u8,
}

/// Settles a notification, or fails with [`FileRefusal::LockLost`]. A rejected notification is deleted, like a
/// completed one.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct SettleFileNotification {
    pub token: LockToken,
    pub how: Settlement,
}

impl LockFileNotification {
    pub(super) fn apply(self, context: &mut Context<'_>) -> Result<FileOutcome, FileOpError> {
        let at = context.at;
        let mut rows = FileRows::open(&mut context.tx)?;
        let is_unavailable = |row: &Result<(u64, FileNotification), _>| {
            let stored = row.as_ref().map(|(_, stored)| stored);
            stored.is_ok_and(|stored| {
                stored.is_locked(at) || stored.is_spent(at, self.max_deliveries)
            })
        };
        let window = rows.notifications().take(NOTIFICATION_WINDOW);
        let found = { window }.find(|row| !is_unavailable(row)).transpose()?;
        let Some((number, mut notification)) = found else {
            return Ok(FileOutcome::Done);
        };
        let token = LockToken::new(number, context.row.partition.get(), self.seed);
        notification.delivery_count += 1;
        notification.lock = Some(Lock {
            token,
            until: at.saturating_add(self.duration),
            receiver: ConnectionEpoch(0),
        });
        rows.put_notification(number, &notification);
        Ok(FileOutcome::Locked(token, Box::new(notification)))
    }
}

impl SettleFileNotification {
    pub(super) fn apply(self, context: &mut Context<'_>) -> Result<FileOutcome, FileOpError> {
        let number = self.token.sequence();
        let at = context.at;
        let mut rows = FileRows::open(&mut context.tx)?;
        let is_held = |lock: Lock| lock.token == self.token && lock.is_valid(at);
        let found = rows.notification(number)?;
        let found = found.filter(|stored| stored.lock.is_some_and(is_held));
        let mut notification = found.ok_or(FileRefusal::LockLost)?;
        match self.how {
            Settlement::Abandon => {
                notification.lock = None;
                rows.put_notification(number, &notification);
            }
            Settlement::Complete | Settlement::Reject => rows.remove_notification(number)?,
        }
        rows.save();
        Ok(FileOutcome::Done)
    }
}

/// Queues the notification of a device's file.
pub(super) fn notify(
    rows: &mut FileRows<'_, '_>,
    file: &StoredFile,
    at: Timestamp,
    limits: NotificationLimits,
) -> Result<(), PartitionError> {
    let Some(device) = file.device.clone() else {
        return Ok(());
    };
    if rows.counters.totals.notifications >= limits.max_waiting {
        let oldest = rows.notifications().next().transpose()?;
        oldest.map_or(Ok(()), |(number, _)| rows.remove_notification(number))?;
    }
    rows.push_notification(&FileNotification {
        device,
        name: file.name.clone(),
        object: file.object.clone(),
        size: file.content.size,
        modified_at: file.modified_at,
        enqueued_at: at,
        expires_at: at.saturating_add(limits.ttl),
        delivery_count: 0,
        lock: None,
    });
    Ok(())
}

/// Removes expired and exhausted notifications within the first `NOTIFICATION_WINDOW`.
pub(super) fn remove_undeliverable(
    rows: &mut FileRows<'_, '_>,
    at: Timestamp,
    max_deliveries: u8,
) -> Result<(), PartitionError> {
    let window = rows.notifications().take(NOTIFICATION_WINDOW);
    for (number, notification) in window.collect::<Result<Vec<_>, _>>()? {
        if notification.is_spent(at, max_deliveries) {
            rows.remove_notification(number)?;
        }
    }
    Ok(())
}
