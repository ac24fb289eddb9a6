//! Twins at the leader: reads, updates and notifications to devices.
//!
//! No actor is involved: the log orders all changes, and a session's row records whether the device is subscribed.

use roost_model::twin::{DesiredNotice, TwinLimits};
use roost_model::{Channel, Channels, ErrorCode, Identity, IdentityRecord, Twin};
use roost_partition::{ReportTwin, SessionState, UpdateTwin};

use super::desired::{encode_notice, notify_desired};
use super::jobs::failures::Watched;
use super::proposal::Applied;
use super::twin_size::ProposedChange;
use super::{Leadership, ServeAtLeader};
use crate::node::metrics;
use crate::wire::error::{Refused, not_found, storage_error};
use crate::wire::request::Answer;
use crate::wire::twin::{
    ChangeTwin, FetchOwnTwin, MissedChanges, ReadMissedDesired, ReadTwin, Report, ReportProperties,
    TwinRecord,
};

/// The approximate size limit of a catch-up response. The edge asks again for the remaining sessions.
const MAX_RESPONSE_BYTES: usize = 1 << 20;
/// The maximum number of changes per session in one response, so that they fit its inbox.
const MAX_MISSED_CHANGES: usize = 64;

impl ServeAtLeader for ReadTwin {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let identity = &self.identity;
        leadership.barrier().await?;
        let (record, session) = leadership
            .identity_with_session(identity)?
            .ok_or_else(|| not_found(identity))?;
        let twin = leadership.reader().twin(identity).map_err(storage_error)?;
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
        let proposed = ProposedChange::of_update(&command);
        let outcome = leadership.try_propose(command).await?;
        let updated = outcome.map_err(|rejection| proposed.refusal(leadership, rejection))?;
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
        let twin = reader.twin(&self.identity).map_err(storage_error)?;
        Ok(bytes(&twin))
    }
}

impl ServeAtLeader for ReportProperties {
    fn is_short(leadership: &Leadership) -> bool {
        !Watched::has_rollouts(leadership)
    }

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
        let proposed: Vec<_> = commands.iter().map(ProposedChange::of_report).collect();
        let outcomes = match Watched::find(leadership, &self.identity)? {
            Some(watched) => Box::pin(report_sequentially(leadership, watched, commands)).await?,
            None => leadership.propose_many(commands).await?,
        };
        let responses = outcomes
            .into_iter()
            .zip(proposed)
            .map(|(outcome, proposed)| {
                let version =
                    outcome.map_err(|rejection| proposed.refusal(leadership, rejection))?;
                metrics::twin_updated_by_device(&leadership.context.hub);
                Ok(version)
            });
        Ok(responses.collect())
    }
}

/// Proposes reports one at a time, so that rollouts see each state before it is overwritten.
async fn report_sequentially(
    leadership: &Leadership,
    watched: Watched<'_>,
    reports: Vec<ReportTwin>,
) -> Result<Vec<Applied<ReportTwin>>, Refused> {
    let mut outcomes = Vec::new();
    for report in reports {
        let outcome = async {
            watched.commit_failures().await?;
            leadership.try_propose(report).await
        };
        match outcome.await {
            Ok(outcome) => outcomes.push(outcome),
            Err(refused) if outcomes.is_empty() => return Err(refused),
            // The edge must not conclude that no report was applied.
            Err(_) => return Err(Refused::Unknown),
        }
    }
    Ok(outcomes)
}

impl ServeAtLeader for ReadMissedDesired {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let sessions = &self.sessions;
        leadership.barrier().await?;
        let reader = leadership.reader();
        let mut remaining_bytes = MAX_RESPONSE_BYTES;
        let mut responses = Vec::with_capacity(sessions.len());
        for (identity, epoch, last_version) in sessions {
            if remaining_bytes == 0 {
                break;
            }
            let current = reader.session(identity).map(|session| session.epoch);
            let response = if current == Some(*epoch) {
                missed_changes(leadership, identity, *last_version)?
            } else {
                MissedChanges::default()
            };
            let bytes = response.notices.iter().map(|(_, body)| body.len());
            remaining_bytes = remaining_bytes.saturating_sub(bytes.sum());
            responses.push(response);
        }
        Ok(responses)
    }
}

/// Returns the `$version` of an identity's desired properties, if `channels` subscribes to them.
pub(crate) fn subscribed_desired_version(
    leadership: &Leadership,
    identity: &Identity,
    channels: Channels,
) -> Result<Option<u64>, Refused> {
    if !channels.contains(Channel::DesiredProperties) {
        return Ok(None);
    }
    let twin = leadership.reader().twin(identity).map_err(storage_error)?;
    Ok(Some(twin.view().desired_version))
}

/// Returns the individual changes after version `last_version`, because only a patch can express a removal. Falls back
/// to all properties if the changes are no longer buffered.
fn missed_changes(
    leadership: &Leadership,
    identity: &Identity,
    last_version: u64,
) -> Result<MissedChanges, Refused> {
    let reader = leadership.reader();
    let twin = reader.twin(identity).map_err(storage_error)?;
    let twin = twin.view();
    if twin.desired_version <= last_version {
        return Ok(MissedChanges::default());
    }
    let Some(changes) = reader.desired_changes(identity, last_version) else {
        metrics::desired_sent_in_full(&leadership.context.hub);
        let notice = DesiredNotice {
            patch: twin.desired,
            version: twin.desired_version,
        };
        return Ok(MissedChanges {
            notices: vec![(twin.desired_version, encode_notice(&notice)?)],
            more: false,
        });
    };
    let encoded = changes.iter().take(MAX_MISSED_CHANGES).map(|change| {
        let notice = DesiredNotice {
            patch: change.patch.view(),
            version: change.version,
        };
        Ok((change.version, encode_notice(&notice)?))
    });
    Ok(MissedChanges {
        notices: encoded.collect::<Result<_, Refused>>()?,
        more: changes.len() > MAX_MISSED_CHANGES,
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
    let waiting = reader
        .queue_depth(&record.identity)
        .map_err(storage_error)?;
    let status = record.effective_status(|device| leadership.identity(device))?;
    let connected = session.is_some() || reader.complete_from_clients(&mut record);
    Ok(TwinRecord {
        status,
        connected,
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
