//! Many registry operations at once.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::join_all;
use roost_model::PartitionId;

use crate::client::HubClient;
use crate::wire::error::{HubError, ItemFailure};
use crate::wire::registry::{ApplyBulk, BulkOperation};

impl HubClient {
    /// Runs operations, those of one partition in their order and in one log entry. Gives, for each,
    /// why it failed, or nothing. Sessions that they end are cut when this returns.
    ///
    /// Parents that devices name are looked up.
    pub async fn bulk(&self, operations: Vec<BulkOperation>) -> Vec<Option<HubError>> {
        let checked = join_all(operations.iter().map(|one| self.check_parent_of(one))).await;
        let mut errors: Vec<_> = checked.into_iter().map(Result::err).collect();
        let sound: Vec<usize> = (0..operations.len())
            .filter(|at| matches!(errors.get(*at), Some(None)))
            .collect();
        let operations = operations
            .into_iter()
            .zip(&errors)
            .filter(|(_, error)| error.is_none())
            .map(|(operation, _)| operation)
            .collect();
        for (at, error) in sound.into_iter().zip(self.import(operations).await) {
            if let Some(slot) = errors.get_mut(at) {
                *slot = error;
            }
        }
        errors
    }

    /// As [`HubClient::bulk`], without looking up parents: they may come later.
    pub async fn import(&self, operations: Vec<BulkOperation>) -> Vec<Option<HubError>> {
        let mut errors = vec![None; operations.len()];
        let mut homes: BTreeMap<PartitionId, (Vec<usize>, Vec<BulkOperation>)> = BTreeMap::new();
        for (at, operation) in operations.into_iter().enumerate() {
            match self.home(operation.identity()) {
                Ok(home) => {
                    let (places, group) = homes.entry(home).or_default();
                    places.push(at);
                    group.push(operation);
                }
                Err(error) => set(&mut errors, at, error),
            }
        }
        let asked = homes.into_iter().map(|(home, (places, group))| async move {
            (places, self.import_into(home, Arc::new(group)).await)
        });
        for (places, outcome) in join_all(asked).await {
            match outcome {
                Ok(failures) => {
                    for (at, failure) in failures {
                        if let Some(place) = places.get(at as usize) {
                            set(&mut errors, *place, failure.into());
                        }
                    }
                }
                Err(error) => {
                    for place in places {
                        set(&mut errors, place, error.clone());
                    }
                }
            }
        }
        errors
    }

    /// Runs operations on identities of one partition, in their order and in one log entry. Gives
    /// those that failed, by their place.
    pub(crate) async fn import_into(
        &self,
        home: PartitionId,
        operations: Arc<Vec<BulkOperation>>,
    ) -> Result<Vec<(u32, ItemFailure)>, HubError> {
        self.ask(home, ApplyBulk { operations }).await
    }
}

fn set(errors: &mut [Option<HubError>], at: usize, error: HubError) {
    if let Some(slot) = errors.get_mut(at) {
        *slot = Some(error);
    }
}
