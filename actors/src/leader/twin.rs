//! Twins at their leader: reading, changing, and telling devices.
//!
//! None of it passes through actors: the log decides about every change, and a session's row says
//! whether the device wants to be told.

pub(crate) mod notify;

use roost_model::twin::{DesiredNotice, TwinLimits};
use roost_model::{Channel, Channels, ErrorCode, Identity, IdentityRecord, Twin};
use roost_partition::{ReportTwin, SessionState, UpdateTwin};

use super::{Leadership, ServeAtLeader};
use crate::node::metrics;
use crate::wire::error::{Refused, damaged, not_found};
use crate::wire::request::Answer;
use crate::wire::twin::{
    ChangeTwin, FetchOwnTwin, MissedChanges, ReadMissedDesired, ReadTwin, Report, ReportProperties,
    TwinRecord,
};
use notify::{encode_notice, notify_desired};

/// An answer about many twins carries at most about this many bytes; the others are asked about again.
const CHANGED_BYTES: usize = 1 << 20;
/// Changes that one session is told of at once; its inbox takes no more.
const MISSED: usize = 64;

impl ServeAtLeader for ReadTwin {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let identity = &self.identity;
        leadership.barrier().await?;
        let (record, session) = leadership
            .identity_with_session(identity)?
            .ok_or_else(|| not_found(identity))?;
        let twin = leadership.reader().twin(identity).map_err(damaged)?;
        document(leadership, record, session, &twin)
    }
}

impl ServeAtLeader for ChangeTwin {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let Self { identity, change } = self;
        let command = UpdateTwin {
            identity: identity.clone(),
            precondition: change.precondition,
            replace: change.replace,
            tags: change.tags,
            desired: change.desired,
            limits: TwinLimits::from(&leadership.context.limits()),
        };
        let updated = leadership.propose(command).await?;
        metrics::twin_updated_by_backend(&leadership.context.hub);
        if let Some(change) = updated.desired {
            notify_desired(leadership, identity, change);
        }
        let session = leadership.reader().session(&updated.record.identity);
        document(leadership, updated.record, session, &updated.twin)
    }
}

impl ServeAtLeader for FetchOwnTwin {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        let reader = leadership.reader();
        let current = reader.session(&self.identity).map(|session| session.epoch);
        if current != Some(self.epoch) {
            return Err(superseded());
        }
        let twin = reader.twin(&self.identity).map_err(damaged)?;
        Ok(bytes(&twin))
    }
}

impl ServeAtLeader for ReportProperties {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let limits = TwinLimits::from(&leadership.context.limits());
        let command = |Report { expected, patch }| ReportTwin {
            identity: self.identity.clone(),
            epoch: self.epoch,
            expected,
            patch,
            limits,
        };
        let commands: Vec<_> = self.reports.into_iter().map(command).collect();
        let outcomes = leadership.propose_many(commands).await?;
        let answers = outcomes.into_iter().map(|outcome| {
            let version = outcome?;
            metrics::twin_updated_by_device(&leadership.context.hub);
            Ok(version)
        });
        Ok(answers.collect())
    }
}

impl ServeAtLeader for ReadMissedDesired {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let sessions = &self.sessions;
        leadership.barrier().await?;
        let reader = leadership.reader();
        let mut room = CHANGED_BYTES;
        let mut answers = Vec::with_capacity(sessions.len());
        for (identity, epoch, known) in sessions {
            if room == 0 {
                break;
            }
            let current = reader.session(identity).map(|session| session.epoch);
            let answer = if current == Some(*epoch) {
                missed_changes(leadership, identity, *known)?
            } else {
                MissedChanges::default()
            };
            let bytes = answer.notices.iter().map(|(_, body)| body.len());
            room = room.saturating_sub(bytes.sum());
            answers.push(answer);
        }
        Ok(answers)
    }
}

/// `$version` of an identity's desired properties, if they are among these channels.
pub(crate) fn subscribed_desired_version(
    leadership: &Leadership,
    identity: &Identity,
    channels: Channels,
) -> Result<Option<u64>, Refused> {
    if !channels.contains(Channel::DesiredProperties) {
        return Ok(None);
    }
    let twin = leadership.reader().twin(identity).map_err(damaged)?;
    Ok(Some(twin.view().desired_version))
}

/// The changes after version `known`, one by one, because only a change names a removed property.
/// If they are no longer buffered, all properties instead.
fn missed_changes(
    leadership: &Leadership,
    identity: &Identity,
    known: u64,
) -> Result<MissedChanges, Refused> {
    let reader = leadership.reader();
    let twin = reader.twin(identity).map_err(damaged)?;
    let twin = twin.view();
    if twin.desired_version <= known {
        return Ok(MissedChanges::default());
    }
    let Some(changes) = reader.desired_changes(identity, known) else {
        metrics::desired_told_whole(&leadership.context.hub);
        let notice = DesiredNotice {
            patch: twin.desired,
            version: twin.desired_version,
        };
        return Ok(MissedChanges {
            notices: vec![(twin.desired_version, encode_notice(&notice)?)],
            more: false,
        });
    };
    let told = changes.iter().take(MISSED).map(|change| {
        let notice = DesiredNotice {
            patch: change.patch.view(),
            version: change.version,
        };
        Ok((change.version, encode_notice(&notice)?))
    });
    Ok(MissedChanges {
        notices: told.collect::<Result<_, Refused>>()?,
        more: changes.len() > MISSED,
    })
}

fn document(
    leadership: &Leadership,
    mut record: IdentityRecord,
    session: Option<SessionState>,
    twin: &Twin,
) -> Result<TwinRecord, Refused> {
    if let Some(session) = &session {
        session.complete(&mut record);
    }
    let reader = leadership.reader();
    let waiting = reader.queue_depth(&record.identity).map_err(damaged)?;
    let status = record.effective_status(|device| leadership.identity(device))?;
    Ok(TwinRecord {
        status,
        connected: session.is_some(),
        waiting,
        twin: bytes(twin),
        record,
    })
}

fn bytes(twin: &Twin) -> Option<Vec<u8>> {
    twin.bytes().map(|bytes| bytes.to_vec())
}

fn superseded() -> Refused {
    Refused::rejected(
        ErrorCode::ConnectionForcefullyClosedOnNewConnection,
        "another session has taken this one's place",
    )
}
