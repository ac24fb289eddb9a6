//! Checks the download links that jobs have issued, and renews them.

use roost_model::document::FormerPartitions;
use roost_model::job::{JobId, JobShare, JobSpec, LinkToken, ShareMode, TargetRecord, TargetState};
use roost_model::{ErrorCode, Identity, Status};

use super::link_binding::{credential_binding, has_valid_credential, store_credential};
use super::rules::link_expiry;
use crate::leader::credential::request_credential;
use crate::leader::{Leadership, ServeAtLeader};
use crate::wire::error::{HubError, Refused, storage_error};
use crate::wire::jobs::{OpenLink, RenewBoundLink, RenewLink};
use crate::wire::request::Answer;

/// The code (status 403) for a link that is forged, expired or belongs to a cancelled job.
const FORBIDDEN: ErrorCode = ErrorCode::OperationNotAvailableInCurrentTier;

impl ServeAtLeader for OpenLink {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let Self(token) = self;
        leadership.barrier().await?;
        let targets = leadership
            .reader()
            .link_targets(token.job, token.generation)
            .map_err(storage_error)?;
        let mut response = Err(unknown_link());
        for (id, identity) in targets {
            response = open_link(leadership, &token, &id, &identity).await;
            // Only a mismatched or revoked credential suggests that the link belongs to another target.
            let refusal = response.as_ref().err().cloned().map(HubError::from);
            if refusal.is_none_or(|refusal| refusal.code() != ErrorCode::DeviceDisabled) {
                break;
            }
        }
        response
    }
}

fn unknown_link() -> Refused {
    Refused::rejected(FORBIDDEN, "the hub has issued no such link")
}

async fn open_link(
    leadership: &Leadership,
    token: &LinkToken,
    id: &JobId,
    identity: &Identity,
) -> Answer<OpenLink> {
    let (share, spec, record) = find_target(leadership, id, identity)?.ok_or_else(unknown_link)?;
    // Not every link is bound to a credential.
    let is_bound = token.is_bound(&spec.link_key);
    let file = spec
        .files
        .get(usize::from(token.file))
        .filter(|_| is_bound || token.is_signed_by(&spec.link_key));
    let file = file.ok_or_else(unknown_link)?;
    // Only the binding distinguishes targets that got the same generation in different partitions.
    if !is_bound && leadership.context.stored::<FormerPartitions>() != FormerPartitions::default() {
        let reason = "the hub was restored with more partitions: ask it for a new link";
        return Err(Refused::rejected(FORBIDDEN, reason));
    }
    // Revocation is checked first, because it is the only error that ends a download in progress.
    check_identity(leadership, identity, &record)?;
    if is_bound && !has_valid_credential(leadership, &spec, identity, token).await? {
        let reason = "the link's credential was revoked: ask the hub for a new link";
        return Err(Refused::rejected(ErrorCode::DeviceDisabled, reason));
    }
    if token.expires_at <= leadership.now() {
        return Err(Refused::rejected(
            FORBIDDEN,
            "the link has expired: ask the hub for a new one",
        ));
    }
    check_job(&share, &record).map(|()| file.clone())
}

impl ServeAtLeader for RenewBoundLink {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let RenewLink {
            job,
            identity,
            file,
        } = self.link;
        let credential = request_credential(leadership, &identity, &self.credential).await?;
        leadership.barrier().await?;
        let found =
            find_target(leadership, &job, &identity)?.filter(|(.., record)| record.attempts > 0);
        let not_found = |reason| Refused::rejected(ErrorCode::JobNotFound, reason);
        let (share, spec, record) =
            found.ok_or_else(|| not_found(format!("no job {job} has started for {identity}")))?;
        let entry = (0..)
            .zip(&spec.files)
            .find(|(_, candidate)| candidate.name == file);
        let (index, file) =
            entry.ok_or_else(|| not_found(format!("job {job} has no file {file}")))?;
        check_job(&share, &record)?;
        check_identity(leadership, &identity, &record)?;
        let target = (leadership.partition(), share.number, record.generation);
        let token = LinkToken::new(
            &spec.link_key,
            target,
            index,
            link_expiry(&spec, leadership.now()),
        );
        store_credential(leadership, &identity, &credential).await?;
        let binding = credential_binding(&identity, &credential);
        Ok((token.bind(&spec.link_key, &binding), file.clone()))
    }
}

fn find_target(
    leadership: &Leadership,
    id: &JobId,
    identity: &Identity,
) -> Result<Option<(JobShare, JobSpec, TargetRecord)>, Refused> {
    let reader = leadership.reader();
    let share = reader.job_share(id).map_err(storage_error)?;
    let spec = reader.job_share_spec(id).map_err(storage_error)?;
    let record = reader.target_record(id, identity).map_err(storage_error)?;
    Ok(share
        .zip(spec)
        .zip(record)
        .map(|((share, spec), record)| (share, spec, record)))
}

fn check_job(share: &JobShare, record: &TargetRecord) -> Result<(), Refused> {
    if share.directive.mode == ShareMode::Cancel || record.state == TargetState::Canceled {
        return Err(Refused::rejected(FORBIDDEN, "the job is cancelled"));
    }
    Ok(())
}

fn check_identity(
    leadership: &Leadership,
    identity: &Identity,
    record: &TargetRecord,
) -> Result<(), Refused> {
    let found = leadership
        .identity(identity)?
        .filter(|found| found.generation == record.generation);
    let status = found.map(|found| found.effective_status(|device| leadership.identity(device)));
    match status.transpose()? {
        Some(Status::Enabled) => Ok(()),
        _ => Err(Refused::rejected(
            ErrorCode::DeviceDisabled,
            "the device is disabled or deleted",
        )),
    }
}
