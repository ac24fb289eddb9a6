//! Checks the links that jobs have handed out, and renews them.

use roost_model::job::{JobId, JobShare, JobSpec, LinkToken, ShareMode, TargetRecord, TargetState};
use roost_model::{ErrorCode, Identity, Status};

use super::rules::link_expiry;
use crate::leader::{Leadership, ServeAtLeader};
use crate::wire::error::{Refused, damaged};
use crate::wire::jobs::{OpenLink, RenewLink};
use crate::wire::request::Answer;

/// The code (status 403) for a link that is forged, expired or belongs to a cancelled job.
const FORBIDDEN: ErrorCode = ErrorCode::OperationNotAvailableInCurrentTier;

impl ServeAtLeader for OpenLink {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let (Self(token), reader) = (self, leadership.reader());
        let unknown = || Refused::rejected(FORBIDDEN, "the hub has issued no such link");
        leadership.barrier().await?;
        let target = reader
            .link_target(token.job, token.generation)
            .map_err(damaged)?;
        let (id, identity) = target.ok_or_else(unknown)?;
        let (share, spec, record) = find(leadership, &id, &identity)?.ok_or_else(unknown)?;
        let file = spec
            .files
            .get(usize::from(token.file))
            .filter(|_| token.is_signed_by(&spec.link_key));
        let file = file.ok_or_else(unknown)?;
        if token.expires_at <= leadership.now() {
            return Err(Refused::rejected(
                FORBIDDEN,
                "the link has expired: ask the hub for a new one",
            ));
        }
        check(leadership, &share, &identity, &record).map(|()| file.clone())
    }
}

impl ServeAtLeader for RenewLink {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let Self {
            job,
            identity,
            file,
        } = self;
        leadership.barrier().await?;
        let found = find(leadership, &job, &identity)?.filter(|(.., record)| record.attempts > 0);
        let absent = |reason| Refused::rejected(ErrorCode::JobNotFound, reason);
        let (share, spec, record) =
            found.ok_or_else(|| absent(format!("no job {job} has started for {identity}")))?;
        let named = (0..).zip(&spec.files).find(|(_, known)| known.name == file);
        let (index, file) = named.ok_or_else(|| absent(format!("job {job} has no file {file}")))?;
        check(leadership, &share, &identity, &record)?;
        let target = (leadership.partition(), share.number, record.generation);
        let token = LinkToken::new(
            &spec.link_key,
            target,
            index,
            link_expiry(&spec, leadership.now()),
        );
        Ok((token, file.clone()))
    }
}

fn find(
    leadership: &Leadership,
    id: &JobId,
    identity: &Identity,
) -> Result<Option<(JobShare, JobSpec, TargetRecord)>, Refused> {
    let reader = leadership.reader();
    let share = reader.job_share(id).map_err(damaged)?;
    let spec = reader.job_share_spec(id).map_err(damaged)?;
    let record = reader.target_record(id, identity).map_err(damaged)?;
    Ok(share
        .zip(spec)
        .zip(record)
        .map(|((share, spec), record)| (share, spec, record)))
}

fn check(
    leadership: &Leadership,
    share: &JobShare,
    identity: &Identity,
    record: &TargetRecord,
) -> Result<(), Refused> {
    if share.directive.mode == ShareMode::Cancel || record.state == TargetState::Canceled {
        return Err(Refused::rejected(FORBIDDEN, "the job is cancelled"));
    }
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
