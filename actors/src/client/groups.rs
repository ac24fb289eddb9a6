//! Consumer groups. Their names are part of the hub's settings; their checkpoints are stored in the partitions.

use roost_cluster::MetaCommand;
use roost_model::limits;

use super::HubClient;
use crate::wire::error::HubError;
use crate::wire::events::RemoveCheckpoint;

impl HubClient {
    /// All consumer groups, `$Default` first.
    pub fn consumer_groups(&self) -> Vec<String> {
        let settings = self.context.settings();
        let named = settings
            .into_iter()
            .flat_map(|settings| settings.consumer_groups.clone());
        std::iter::once(limits::DEFAULT_CONSUMER_GROUP.to_owned())
            .chain(named)
            .collect()
    }

    /// Returns the stored name of a consumer group. `$Default` is matched case-insensitively.
    pub fn consumer_group(&self, name: &str) -> Option<String> {
        self.context
            .settings()?
            .consumer_group(name)
            .map(str::to_owned)
    }

    /// Creates a consumer group.
    ///
    /// # Errors
    /// 400004 if the group exists or the limit on groups is reached.
    pub async fn create_consumer_group(&self, name: &str) -> Result<(), HubError> {
        let command = MetaCommand::CreateConsumerGroup {
            hub: self.context.hub.id(),
            name: name.to_owned(),
            limit: self.context.limits().max_consumer_groups,
        };
        self.change(command).await
    }

    /// Deletes a consumer group and its checkpoints.
    ///
    /// # Errors
    /// 400004 if the group does not exist or is `$Default`.
    pub async fn delete_consumer_group(&self, name: &str) -> Result<(), HubError> {
        // Checkpoints go first: a failed deletion can be retried only while the group exists.
        self.delete_checkpoints(name).await?;
        let command = MetaCommand::DeleteConsumerGroup {
            hub: self.context.hub.id(),
            name: name.to_owned(),
        };
        self.change(command).await?;
        // Readers may have written checkpoints before they learned of the deletion.
        self.delete_checkpoints(name).await
    }

    async fn delete_checkpoints(&self, group: &str) -> Result<(), HubError> {
        let group = group.to_owned();
        self.ask_all(RemoveCheckpoint { group }).await.map(drop)
    }

    /// Proposes `command` and waits until every reachable node has applied it, since a reader may connect to any.
    async fn change(&self, command: MetaCommand) -> Result<(), HubError> {
        let revision = self.propose(command).await?;
        self.await_revision_everywhere(revision).await;
        Ok(())
    }
}
