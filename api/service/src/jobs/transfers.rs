//! Stored state of import and export jobs. The layer that parses their files runs the jobs on the coordinator, which is
//! the node that leads partition 0.

use easy_ext::ext;
use roost_actors::node::jobs::CATALOG;
use roost_actors::wire::error::Refused;
use roost_actors::wire::jobs::{CatalogResponse, ListTransfers};
use roost_actors::{HubClient, HubError};
use roost_model::document::JobSettings;
use roost_model::job::{TransferJob, TransferOrigin, TransferSpec, TransferStatus};
use roost_partition::CatalogOperation;

use super::change_catalog;

/// Import and export jobs.
#[ext(TransfersExt)]
pub impl HubClient {
    /// Enqueues an import or export job under a new id. It stops if its creator's credential is revoked.
    ///
    /// # Errors
    /// 403003 if too many jobs are active.
    async fn create_transfer(
        &self,
        id: String,
        spec: TransferSpec,
        origin: &TransferOrigin,
    ) -> Result<TransferJob, HubError> {
        let job = TransferJob {
            id,
            revision: 0,
            spec,
            status: TransferStatus::Enqueued,
            created_at: self.now(),
            started_at: None,
            ended_at: None,
            progress: 0,
            failure_reason: None,
            checkpoint: origin.checkpoint(&[]),
        };
        self.update_transfer(job).await
    }

    /// Waits until the credential of a job's creator is revoked, and returns the cause. If `origin` is `None`, waits
    /// forever.
    async fn transfer_revoked(&self, origin: Option<TransferOrigin>) -> HubError {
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

    /// Updates a job by compare-and-set on its revision. Returns the stored job, which differs from `job` if it has
    /// ended or changed concurrently.
    ///
    /// # Errors
    /// 404002 for a job that is gone.
    async fn update_transfer(&self, mut job: TransferJob) -> Result<TransferJob, HubError> {
        job.revision += 1;
        let job = Box::new(job);
        let max_active = self.context.stored::<JobSettings>().max_active_jobs;
        match change_catalog(self, CatalogOperation::PutTransfer { job, max_active }).await? {
            CatalogResponse::Transfer(job) => Ok(*job),
            _ => Err(Refused::Unknown.into()),
        }
    }

    /// All import and export jobs, the oldest first.
    ///
    /// # Errors
    /// 503001 when partition 0 has no leader.
    async fn transfers(&self) -> Result<Vec<TransferJob>, HubError> {
        let mut all = self.ask(CATALOG, ListTransfers).await?;
        all.sort_by_key(|job| job.created_at);
        Ok(all)
    }

    /// Returns the current term if this node is the coordinator. Only the hub's primary site has one.
    fn coordinator_term(&self) -> Option<u64> {
        self.context.leader_replica(CATALOG).map(|(_, term)| term)
    }
}
