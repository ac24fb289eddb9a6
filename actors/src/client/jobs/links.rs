//! The links to files that jobs hand to devices.

use roost_model::file::{FileName, StoredFile};
use roost_model::job::{FileLink, JobFile, JobId, LinkToken};
use roost_model::{ErrorCode, Identity, Level};

use crate::client::HubClient;
use crate::node::jobs::CATALOG;
use crate::wire::credential::Credential;
use crate::wire::error::HubError;
use crate::wire::jobs::{ListJobFiles, OpenLink, RenewBoundLink, RenewLink};

impl HubClient {
    /// Returns the file that a link refers to. Its SHA-256 is always set.
    ///
    /// # Errors
    /// A code with the status 403 for a link that is forged or expired, or whose job is cancelled. 403012 if its device
    /// is disabled or its credential revoked. 404002 if the file was deleted or replaced after the job had ended.
    pub async fn open_link(&self, token: LinkToken) -> Result<StoredFile, HubError> {
        if token.partition.get() >= self.partition_count() || !self.context.has_documents() {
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

    /// Issues a new link. The caller must have authenticated `identity`, and the job must have started for it.
    ///
    /// # Errors
    /// 404002 if there is no such job, target or file; as [`HubClient::open_link`].
    pub async fn renew_link(
        &self,
        job: JobId,
        identity: Identity,
        file: FileName,
    ) -> Result<FileLink, HubError> {
        self.require_level(Level::DOCUMENTS, "jobs and configurations")?;
        let (token, file) = self
            .ask(
                self.try_partition_of(&identity)?,
                RenewLink {
                    job,
                    identity,
                    file,
                },
            )
            .await?;
        self.link(token, &file)
    }

    /// Like [`HubClient::renew_link`], but once the cluster is at level 7, revoking `credential` also revokes the link.
    ///
    /// # Errors
    /// As [`HubClient::renew_link`]; 401003 if the credential is no longer valid.
    pub async fn renew_bound_link(
        &self,
        job: JobId,
        identity: Identity,
        file: FileName,
        credential: Credential,
    ) -> Result<FileLink, HubError> {
        if self.level() < Level::V0_4 {
            return self.renew_link(job, identity, file).await;
        }
        let partition = self.try_partition_of(&identity)?;
        let link = RenewLink {
            job,
            identity,
            file,
        };
        let (token, file) = self
            .ask(partition, RenewBoundLink { link, credential })
            .await?;
        self.link(token, &file)
    }

    fn link(&self, token: LinkToken, file: &JobFile) -> Result<FileLink, HubError> {
        let host = self
            .context
            .link_host()
            .ok_or_else(|| self.context.missing_hub_error())?;
        Ok(token.link(&host, file))
    }

    /// Fails with 409000 while an unfinished job hands out links to the file.
    pub(in crate::client) async fn check_unused(&self, name: &FileName) -> Result<(), HubError> {
        let in_use = self.ask(CATALOG, ListJobFiles).await?;
        match in_use.into_iter().find(|(used, _)| used == name) {
            Some((_, job)) => Err(HubError::new(
                ErrorCode::GenericConflict,
                format!("{name} is in use by job {job}: wait until the job ends, or cancel it"),
            )),
            None => Ok(()),
        }
    }
}
