//! Regenerates the keys of identities.

use std::collections::BTreeMap;

use futures::future::join_all;
use roost_model::{Identity, PartitionId, SymmetricKeys};
use roost_partition::WhichKey;

use crate::client::HubClient;
use crate::wire::error::HubError;
use crate::wire::registry::ReplaceKeys;

/// An identity's new keys, or the error that prevented the change.
pub type Regenerated = Result<SymmetricKeys, HubError>;

impl HubClient {
    /// Replaces or swaps the keys of identities, and returns the result for each, in no particular
    /// order. Sessions that rely on a replaced key are closed when this returns.
    pub async fn regenerate_keys(
        &self,
        identities: Vec<Identity>,
        which: WhichKey,
    ) -> Vec<(Identity, Regenerated)> {
        let mut results = Vec::with_capacity(identities.len());
        let mut by_partition: BTreeMap<PartitionId, Vec<Identity>> = BTreeMap::new();
        for identity in identities {
            match self.try_partition_of(&identity) {
                Ok(partition) => by_partition.entry(partition).or_default().push(identity),
                Err(error) => results.push((identity, Err(error))),
            }
        }
        let requests = by_partition
            .into_iter()
            .map(|(partition, group)| self.regenerate_in_partition(partition, group, which));
        results.extend(join_all(requests).await.into_iter().flatten());
        results
    }

    async fn regenerate_in_partition(
        &self,
        partition: PartitionId,
        group: Vec<Identity>,
        which: WhichKey,
    ) -> Vec<(Identity, Regenerated)> {
        let request = ReplaceKeys {
            identities: group.clone(),
            which,
        };
        let error = match self.ask(partition, request).await {
            Ok(keys) => {
                let keys = keys.into_iter().map(|one| one.map_err(HubError::from));
                return group.into_iter().zip(keys).collect();
            }

            Err(error) => error,
        };
        let failed = |identity| (identity, Err(error.clone()));
        group.into_iter().map(failed).collect()
    }
}
