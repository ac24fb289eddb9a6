//! Stored state of import and export jobs. The layer that parses their files runs the jobs on the coordinator, which is
//! the node that leads partition 0.

use roost_model::Level;
use roost_model::document::JobSettings;
use roost_model::job::{TransferJob, TransferOrigin, TransferSpec, TransferStatus};
use roost_partition::CatalogCommand;

use crate::client::HubClient;
use crate::node::jobs::CATALOG;
use crate::wire::error::{HubError, Refused};
use crate::wire::jobs::{CatalogResponse, ListTransfers};

impl HubClient {
    /// Enqueues an import or export job under a new id.
    ///
    /// # Errors
    /// 403003 if too many jobs are active, 409000 before the cluster's upgrade is finished.
    pub async fn create_transfer(
        &self,
        id: String,
        spec: TransferSpec,
    ) -> Result<TransferJob, HubError> {
        self.enqueue_transfer(id, spec, Vec::new()).await
    }

    /// Like [`HubClient::create_transfer`], but once the cluster is at level 7, the job records its origin and stops if
    /// its creator's credential is revoked.
    ///
    /// # Errors
    /// As [`HubClient::create_transfer`].
    pub async fn create_transfer_as(
        &self,
        id: String,
        spec: TransferSpec,
        origin: &TransferOrigin,
    ) -> Result<TransferJob, HubError> {
        if self.level() < Level::V0_4 {
            return self.create_transfer(id, spec).await;
        }
        self.enqueue_transfer(id, spec, origin.checkpoint(&[]))
            .await
    }

    /// Waits until the credential of a job's creator is revoked, and returns the cause. If `origin` is `None`, waits
    /// forever.
    pub async fn transfer_revoked(&self, origin: Option<TransferOrigin>) -> HubError {
        let mut meta = self.context.meta.clone();
        while let Some(origin) = &origin {
            if let Err(error) = self.revalidate_credential(&origin.credential, origin.actions) {
                return error;
            }
            if meta.changed().await.is_err() {
                break;
            }
        }
        std::future::pending().await
    }

    async fn enqueue_transfer(
        &self,
        id: String,
        spec: TransferSpec,
        checkpoint: Vec<u8>,
    ) -> Result<TransferJob, HubError> {
        self.require_level(Level::DOCUMENTS, "jobs and configurations")?;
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
            checkpoint,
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
            CatalogResponse::Transfer(job) => Ok(*job),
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

    /// Returns the current term if this node is the coordinator. Only the hub's primary site has one.
    pub fn coordinator_term(&self) -> Option<u64> {
        self.context.leader_replica(CATALOG).map(|(_, term)| term)
    }
}
