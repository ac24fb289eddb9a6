//! Enforces the [declared bounds](roost_model::quota) of keyspaces.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use roost_model::ErrorCode;
use roost_model::kv::{Key, Keyspace, Transaction};
use roost_model::quota::{Quota, ROWS_PER_IDENTITY};
use tokio::sync::MutexGuard;
use tokio::time::Instant;

use crate::ask;
use crate::client::HubClient;
use crate::node::entry_quota::EntryCredit;
use crate::wire::entries::CountEntries;
use crate::wire::error::HubError;

/// A partition that is not counted within this time is left out, so that its outage does not block writes to other
/// partitions.
const COUNT_TIMEOUT: Duration = Duration::from_secs(2);
/// The largest number of entries that is cheap to count. After an incomplete count, it also caps this node's credit:
/// the number of entries that the node may add before it counts again.
const SMALL_COUNT: u64 = 10_000;
const RECOUNT_INTERVAL: Duration = Duration::from_secs(5);

impl HubClient {
    /// Checks a transaction against the size limits and quotas. If the stored entries had to be counted, returns a
    /// guard to hold until the commit, so that the next count includes this transaction.
    pub(in crate::client) async fn check_bounds(
        &self,
        transaction: &Transaction,
    ) -> Result<Option<MutexGuard<'_, BTreeMap<Keyspace, EntryCredit>>>, HubError> {
        let additions = additions(transaction)?;
        if additions.is_empty() {
            return Ok(None);
        }
        let limit = self
            .context
            .limits()
            .max_identities
            .saturating_mul(ROWS_PER_IDENTITY);
        let mut credits = self.context.entry_credits.lock().await;
        let mut has_counted = false;
        for (keyspace, added) in additions {
            if let Some(credit) = credits
                .get_mut(&keyspace)
                .filter(|credit| credit.limit == limit)
            {
                if credit.entries >= added {
                    credit.entries -= added;
                    continue;
                }
                if credit
                    .full_until
                    .is_some_and(|until| Instant::now() < until)
                {
                    return Err(quota_exceeded(keyspace, limit));
                }
            }
            has_counted = true;
            let counts = join_all(self.partitions().map(|partition| {
                let request = CountEntries(Key::new(keyspace, keyspace.counted_prefix()));
                ask::leader(&self.context, partition, request, COUNT_TIMEOUT)
            }))
            .await;
            let stored: u64 = counts.iter().flatten().sum();
            let remaining = limit.checked_sub(stored + added);
            let mut entries =
                remaining.unwrap_or(0) / (2 * self.context.nodes().len().max(1) as u64);
            if counts.iter().any(Result::is_err) {
                entries = entries.min(SMALL_COUNT);
            }
            let full_until = (remaining.is_none() && stored > SMALL_COUNT)
                .then(|| Instant::now() + RECOUNT_INTERVAL);
            credits.insert(
                keyspace,
                EntryCredit {
                    limit,
                    entries,
                    full_until,
                },
            );
            if remaining.is_none() {
                return Err(quota_exceeded(keyspace, limit));
            }
        }
        Ok(has_counted.then_some(credits))
    }
}

/// Checks the sizes of the values, and returns the number of new entries in each keyspace that is counted.
fn additions(transaction: &Transaction) -> Result<BTreeMap<Keyspace, u64>, HubError> {
    let existing = transaction
        .conditions
        .iter()
        .filter(|(_, etag)| etag.is_some());
    let existing: BTreeSet<_> = existing.map(|(key, _)| key).collect();
    let mut additions = BTreeMap::new();
    for (key, value) in &transaction.writes {
        let Some(value) = value else { continue };
        let bounds = key.keyspace.bounds();
        if value.len() > bounds.max_bytes {
            let reason = format!(
                "the {:?} record has {} bytes; at most {} are allowed",
                key.keyspace,
                value.len(),
                bounds.max_bytes
            );
            return Err(HubError::new(ErrorCode::MessageTooLarge, reason));
        }
        if bounds.quota == Quota::ScaledByIdentities
            && key.bytes.starts_with(key.keyspace.counted_prefix())
            && !existing.contains(key)
        {
            *additions.entry(key.keyspace).or_default() += 1;
        }
    }
    Ok(additions)
}

fn quota_exceeded(keyspace: Keyspace, limit: u64) -> HubError {
    let name = match keyspace {
        Keyspace::SharedSubscription => "shared subscription".to_owned(),
        _ => format!("{keyspace:?}").to_lowercase(),
    };
    let reason = format!(
        "the hub may store {limit} {name}s, {ROWS_PER_IDENTITY} times limits.max_identities: delete some, or raise the limit"
    );
    HubError::new(ErrorCode::IotHubQuotaExceeded, reason)
}

#[cfg(test)]
mod tests {
    use roost_model::ETag;

    use super::*;

    #[test]
    fn only_new_groups_count_as_shared_subscriptions() {
        let keyspace = Keyspace::SharedSubscription;
        let mut transaction =
            Transaction::default().expect(Key::new(keyspace, "g-old"), Some(ETag(1)));
        for name in ["g-old", "g-new", "profile/a"] {
            transaction = transaction.put(Key::new(keyspace, name), vec![0_u8]);
        }
        assert_eq!(additions(&transaction).unwrap()[&keyspace], 1);
    }
}
