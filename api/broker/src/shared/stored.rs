//! The entry of a shared subscription.

use futures::future::BoxFuture;
use roost_actors::{HubClient, Recipient};
use roost_edge::Refusal;
use roost_model::kv::{Key, Keyspace};
use roost_model::{Level, Timestamp, codec};

use super::GROUP_TAG;
use super::group::Group;
use crate::entry::{self, StoredEntry};
use crate::loss::{Cause, Unread};
use crate::subscription::{Cursors, Subscription, SubscriptionOptions, parse_filter};

/// The format version that includes the name.
const NAMED_VERSION: u8 = 2;

#[derive(Debug, Default)]
pub(crate) struct StoredGroup {
    pub(super) group: Group,
    /// `$share/NAME/FILTER`. Empty if the group was stored in version 1.
    pub(crate) name: String,
}

impl StoredGroup {
    pub(crate) fn from_bytes(bytes: &[u8]) -> Result<Self, Refusal> {
        let (group, name) = if codec::version(bytes) == Some(NAMED_VERSION) {
            entry::decode_version(NAMED_VERSION, bytes)?
        } else {
            (entry::decode(bytes)?, String::new())
        };
        Ok(Self { group, name })
    }

    pub(crate) fn cursors(&self) -> Vec<u64> {
        self.group.cursors()
    }

    /// Changes a group by compare-and-set. A group that does not exist starts empty, and one that has expired after the
    /// change is removed.
    pub(super) async fn update<R>(
        client: &HubClient,
        name: &str,
        change: impl Fn(&mut Group, Timestamp) -> R,
    ) -> Result<R, Refusal> {
        let entry = group_entry(client, name);
        let updated = entry.update_bytes(|bytes| {
            let stored = bytes.map(Self::from_bytes).transpose()?;
            let mut group = stored.unwrap_or_default().group;
            let now = client.now();
            let expired = group.is_expired(now).then(|| group.clone());
            let result = change(&mut group, now);
            let after = if group.is_expired(now) {
                None
            } else if client.level() >= Level::V0_8 {
                Some(codec::encode(NAMED_VERSION, &(&group, name)))
            } else {
                Some(entry::encode(&group))
            };
            // A member that was only cut off renews its leases, and continues at their cursors.
            let discarded = expired.filter(|_| after.is_none() || !group.has_holder());
            Ok((after, (result, discarded)))
        });
        let (_, (result, discarded)) = updated.await?;
        if let Some(group) = discarded.filter(|group| !group.has_no_cursors()) {
            let name = name.to_owned();
            client.spawn(Self { group, name }.record_expiry(client.clone()));
        }
        Ok(result)
    }

    /// Records the loss of the messages that waited for an expired group, whose cursors have been discarded.
    pub(crate) fn record_expiry(self, client: HubClient) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let Ok((_, filter)) = parse_filter(&self.name) else {
                return;
            };
            let subscription = [Subscription {
                filter,
                options: SubscriptionOptions::default(),
                from: Cursors::default(),
            }];
            let (cursors, until) = (self.cursors(), self.group.expires_at());
            let unread = Unread::count(&client, &cursors, until, &subscription, &|_, _| true).await;
            let recipient = Recipient::SharedSubscription(&self.name);
            Cause::Retention.record(&client, recipient, unread.deleted);
            Cause::SessionExpired.record(&client, recipient, unread.wanted);
        })
    }
}

fn group_entry(client: &HubClient, name: &str) -> StoredEntry {
    // A filter can be longer than a key.
    let digest = ring::digest::digest(&ring::digest::SHA256, name.as_bytes());
    let key = Key::new(
        Keyspace::SharedSubscription,
        [&[GROUP_TAG][..], digest.as_ref()].concat(),
    );
    // The name that selects the partition must be a valid id, so use a hash.
    StoredEntry::partitioned_by(client, &format!("{:x}", digest.as_ref()[0]), key)
}
