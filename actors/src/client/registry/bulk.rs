//! Bulk registry operations.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::join_all;
use roost_model::PartitionId;

use crate::client::HubClient;
use crate::wire::error::{HubError, ItemFailure};
use crate::wire::registry::{ApplyBulk, BulkOperation};

impl HubClient {
    /// Runs the operations and returns the error of each, if any. Those of one partition run in order. Revoked sessions
    /// are closed before this returns.
    ///
    /// Each device's parent is validated first.
    pub async fn bulk(&self, operations: Vec<BulkOperation>) -> Vec<Option<HubError>> {
        let checked = join_all(operations.iter().map(|one| self.check_parent_of(one))).await;
        let mut errors: Vec<_> = checked.into_iter().map(Result::err).collect();
        let valid: Vec<usize> = (0..operations.len())
            .filter(|position| matches!(errors.get(*position), Some(None)))
            .collect();
        let operations = operations
            .into_iter()
            .zip(&errors)
            .filter(|(_, error)| error.is_none())
            .map(|(operation, _)| operation)
            .collect();
        for (position, error) in valid.into_iter().zip(self.import(operations).await) {
            if let Some(slot) = errors.get_mut(position) {
                *slot = error;
            }
        }
        errors
    }

    /// Like [`HubClient::bulk`], but does not validate parents, which may be imported later.
    pub async fn import(&self, operations: Vec<BulkOperation>) -> Vec<Option<HubError>> {
        let mut errors = vec![None; operations.len()];
        let mut by_partition: BTreeMap<PartitionId, (Vec<usize>, Vec<BulkOperation>)> =
            BTreeMap::new();
        for (position, operation) in operations.into_iter().enumerate() {
            match self.try_partition_of(operation.identity()) {
                Ok(partition) => {
                    let (indexes, group) = by_partition.entry(partition).or_default();
                    indexes.push(position);
                    group.push(operation);
                }
                Err(error) => set_error(&mut errors, position, error),
            }
        }
        let requests = by_partition
            .into_iter()
            .map(|(partition, (indexes, group))| async move {
                (indexes, self.import_into(partition, Arc::new(group)).await)
            });
        for (indexes, outcome) in join_all(requests).await {
            match outcome {
                Ok(failures) => {
                    for (position, failure) in failures {
                        if let Some(index) = indexes.get(position as usize) {
                            set_error(&mut errors, *index, failure.into());
                        }
                    }
                }
                Err(error) => {
                    for index in indexes {
                        set_error(&mut errors, index, error.clone());
                    }
                }
            }
        }
        errors
    }

    /// Runs one partition's operations in order. Returns the failures with their indexes.
    async fn import_into(
        &self,
        partition: PartitionId,
        operations: Arc<Vec<BulkOperation>>,
    ) -> Result<Vec<(u32, ItemFailure)>, HubError> {
        self.ask(partition, ApplyBulk { operations }).await
    }
}

fn set_error(errors: &mut [Option<HubError>], position: usize, error: HubError) {
    if let Some(slot) = errors.get_mut(position) {
        *slot = Some(error);
    }
}
