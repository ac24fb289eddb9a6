//! Counts the messages that wait for a session which will not get them.

use std::sync::Arc;

use futures::future::BoxFuture;
use roost_actors::{HubClient, Recipient};
use roost_model::Identity;

use super::stored::StoredSession;
use crate::filter::{Filter, any_matches};
use crate::login::profile_of;
use crate::loss::{Cause, Unread};
use crate::message::Message;
use crate::profile::{Rights, get_profile};
use crate::subscription::{Subscription, parse_filter};

/// Records the loss of the messages that waited for an expired session, whose entry has been removed.
pub(crate) fn record_expiry(
    client: HubClient,
    identity: Identity,
    stored: StoredSession,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let unread = count(&client, &identity, &stored, stored.wanted(), |_| false).await;
        let undelivered = stored.progress.undelivered_events().count() as u64;
        let recipient = Recipient::Session(&identity);
        Cause::Retention.record(&client, recipient, unread.deleted);
        Cause::SessionExpired.record(&client, recipient, unread.wanted + undelivered);
    })
}

/// Records, in the background, the loss of the messages that a session cannot receive with the `rights` and the sorted
/// `filters` that it has been resumed with.
pub(crate) fn record_refused(
    client: &HubClient,
    identity: &Identity,
    stored: &StoredSession,
    rights: Arc<Rights>,
    filters: Vec<Filter>,
) {
    let (owned, identity, mut stored) = (client.clone(), identity.clone(), stored.clone());
    stored.expires_at = client.now();
    client.spawn(async move {
        let is_delivered = |topic: &str| rights.may_receive(topic) && any_matches(&filters, topic);
        let mut wanted = stored.wanted();
        if filters.len() == stored.subscriptions.len() {
            wanted.retain(|part| !rights.covers(&part.filter));
        }
        // The session counts deleted events itself, as it reads.
        let unread = count(&owned, &identity, &stored, wanted, is_delivered).await;
        Cause::Refused.record(&owned, Recipient::Session(&identity), unread.wanted);
    });
}

async fn count(
    client: &HubClient,
    identity: &Identity,
    stored: &StoredSession,
    wanted: Vec<Subscription>,
    is_delivered: impl Fn(&str) -> bool + Sync,
) -> Unread {
    if wanted.is_empty() {
        return Unread::default();
    }
    let name = profile_of(client, &identity.device).await.ok().flatten();
    let named = name.and_then(|name| get_profile(client, &name).ok()?);
    let rights = stored.extension.as_ref().and_then(|it| it.rights.as_ref());
    let is_wanted = |message: &Message, subscription: &Subscription| {
        let (sender, topic) = (&message.sender, &message.publish.topic);
        let is_withheld = named.as_ref().is_some_and(|named| {
            let receiver = &identity.device;
            (named.profile).withholds(client, receiver, sender, topic, &message.tags)
        });
        let is_excluded = subscription.options.no_local && sender == identity;
        !(is_withheld || is_excluded || is_delivered(topic))
            && rights.is_none_or(|rights| rights.may_receive(topic))
    };
    let cursors = &stored.progress.cursors;
    Unread::count(client, cursors, stored.expires_at, &wanted, &is_wanted).await
}

impl StoredSession {
    /// Returns the allowed parts of the subscriptions with QoS 1 or 2 that are not shared.
    fn wanted(&self) -> Vec<Subscription> {
        let rights = self.extension.as_ref().and_then(|it| it.rights.as_ref());
        let mut wanted = Vec::new();
        for kept in self.subscriptions.iter().filter(|it| it.options.qos > 0) {
            let Ok((None, filter)) = parse_filter(&kept.filter) else {
                continue;
            };
            let parts = rights.map_or_else(|| vec![filter.clone()], |it| it.restrict(&filter));
            wanted.extend(parts.into_iter().map(|filter| Subscription {
                filter,
                options: kept.options,
                from: kept.from.as_slice().into(),
            }));
        }
        wanted.sort_by(|left, right| left.filter.cmp(&right.filter));
        wanted.dedup_by(|left, right| left.filter == right.filter);
        wanted
    }
}
