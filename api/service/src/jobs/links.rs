//! The links to files that jobs hand to devices.

use easy_ext::ext;
use roost_actors::wire::credential::Credential;
use roost_actors::wire::jobs::{OpenLink, RenewBoundLink, RenewLink};
use roost_actors::{HubClient, HubError};
use roost_model::file::{FileName, StoredFile};
use roost_model::job::{FileLink, JobId, LinkToken};
use roost_model::{ErrorCode, Identity};

use crate::files::FilesExt as _;

/// Opening and renewing the links of jobs.
#[ext(JobLinksExt)]
pub impl HubClient {
    /// Returns the file that a link refers to. Its SHA-256 is always set.
    ///
    /// # Errors
    /// A code with the status 403 for a link that is forged or expired, or whose job is cancelled. 403012 if its device
    /// is disabled or its credential revoked. 404002 if the file was deleted or replaced after the job had ended.
    async fn open_link(&self, token: LinkToken) -> Result<StoredFile, HubError> {
        if token.partition.get() >= self.partition_count() {
            let forbidden = ErrorCode::OperationNotAvailableInCurrentTier;
            return Err(HubError::new(forbidden, "the hub has issued no such link"));
        }
        let job_file = self.ask(token.partition, OpenLink(token)).await?;
        let found = self
            .file(&job_file.name)
            .await?
            .filter(|file| file.headers.sha256 == Some(job_file.sha256));
        let reason = || format!("the file {} was deleted or replaced", job_file.name);
        found.ok_or_else(|| HubError::new(ErrorCode::JobNotFound, reason()))
    }

    /// Issues a new link, which ends when `credential` is revoked. The caller must have authenticated `identity`, and
    /// the job must have started for it.
    ///
    /// # Errors
    /// 404002 if there is no such job, target or file, 401003 if the credential is no longer valid; as
    /// [`JobLinksExt::open_link`].
    async fn renew_link(
        &self,
        job: JobId,
        identity: Identity,
        file: FileName,
        credential: Credential,
    ) -> Result<FileLink, HubError> {
        let partition = self.try_partition_of(&identity)?;
        let link = RenewLink {
            job,
            identity,
            file,
        };
        let (token, file) = self
            .ask(partition, RenewBoundLink { link, credential })
            .await?;
        let host = self.context.link_host();
        let host = host.ok_or_else(|| self.context.missing_hub_error())?;
        Ok(token.link(&host, &file))
    }
}
