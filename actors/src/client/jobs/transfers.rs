//! Stored state of import and export jobs. The layer that parses their files runs them on the coordinator's node.

use roost_model::document::JobSettings;
use roost_model::job::{TransferJob, TransferSpec, TransferStatus};
use roost_partition::CatalogCommand;

use crate::client::HubClient;
use crate::node::jobs::CATALOG;
use crate::wire::error::{HubError, Refused};
use crate::wire::jobs::{CatalogAnswer, ListTransfers};

impl HubClient {
    /// Enqueues an import or export job under a new id.
    ///
    /// # Errors
    /// 403003 past the limit of active jobs, 409000 before the cluster's upgrade is finished.
    pub async fn create_transfer(
        &self,
        id: String,
        spec: TransferSpec,
    ) -> Result<TransferJob, HubError> {
        self.context
            .require_documents("has jobs and configurations")?;
        let job = TransferJob {
            id,
            revision: 0,
            spec,
            status: TransferStatus::Enqueued,
            created_at: self.context.cluster.clock().now(),
            started_at: None,
            ended_at: None,
            progress: 0,
            failure_reason: None,
            checkpoint: Vec::new(),
        };
        self.update_transfer(job).await
    }

    /// Updates a job by compare-and-set on its revision. Returns the stored job, which differs from `job` if it has
    /// ended or changed concurrently.
    ///
    /// # Errors
    /// 404002 for a job that is gone.
    pub async fn update_transfer(&self, mut job: TransferJob) -> Result<TransferJob, HubError> {
        job.revision += 1;
        let job = Box::new(job);
        let max_active = self.context.stored::<JobSettings>().max_active_jobs;
        match self
            .change_catalog(CatalogCommand::PutTransfer { job, max_active })
            .await?
        {
            CatalogAnswer::Transfer(job) => Ok(*job),
            _ => Err(Refused::Unknown.into()),
        }
    }

    /// All import and export jobs, the oldest first.
    ///
    /// # Errors
    /// 503001 when partition 0 has no leader.
    pub async fn transfers(&self) -> Result<Vec<TransferJob>, HubError> {
        if !self.context.has_documents() {
            return Ok(Vec::new());
        }
        let mut all = self.ask(CATALOG, ListTransfers).await?;
        all.sort_by_key(|job| job.created_at);
        Ok(all)
    }

    /// Returns the current term if this node is the coordinator.
    pub fn coordinator_term(&self) -> Option<u64> {
        self.context.led_replica(CATALOG).map(|(_, term)| term)
    }
}
