//! Notifies devices that their desired properties have changed, and resends the changes that sessions have missed.
//!
//! Device actors, jobs and imports all call [`notify_desired`], so a batch of changes starts no actor.

use std::time::Duration;

use roost_cluster::SpawnBoxed as _;
use roost_model::twin::DesiredNotice;
use roost_model::{Channel, Channels, ErrorCode, Identity};
use roost_partition::{DesiredChange, SessionState};

use crate::ask;
use crate::leader::{Leadership, ServeAtLeader};
use crate::node::metrics;
use crate::wire::encoding::InnerTag;
use crate::wire::error::{Refused, storage_error};
use crate::wire::request::Answer;
use crate::wire::session::EdgeResponse;
use crate::wire::twin::{DeliverDesired, MissedChanges, ReadMissedDesired};

/// The maximum number of delivery attempts. The edge may not have registered the session yet, or may be briefly
/// unreachable. After a longer outage it has lost its link, and catches up by itself.
const MAX_ATTEMPTS: u32 = 8;
const RETRY_BACKOFF: Duration = Duration::from_millis(60);
/// The approximate size limit of a catch-up response. The edge asks again for the remaining sessions.
const MAX_RESPONSE_BYTES: usize = 1 << 20;
/// The maximum number of changes per session in one response, so that they fit its inbox.
const MAX_MISSED_CHANGES: usize = 64;

/// Sends a change to the session's edge in the background, if the session is subscribed.
pub(crate) fn notify_desired(leadership: &Leadership, identity: Identity, change: DesiredChange) {
    let session = leadership.reader().session(&identity);
    let is_subscribed =
        |session: &SessionState| session.channels.contains(Channel::DesiredProperties);
    if let Some(session) = session.filter(is_subscribed) {
        let task = deliver_desired(leadership.clone(), identity, session, change);
        leadership.context.runtime.spawn_boxed(task);
    }
}

/// Sends one change. The edge orders changes by version and detects gaps.
async fn deliver_desired(
    leadership: Leadership,
    identity: Identity,
    session: SessionState,
    change: DesiredChange,
) {
    let notice = DesiredNotice {
        patch: change.patch.view(),
        version: change.version,
    };
    let Ok(patch) = encode_notice(&notice) else {
        return;
    };
    for attempt in 0..MAX_ATTEMPTS {
        tokio::time::sleep(RETRY_BACKOFF * attempt).await;
        let request = DeliverDesired {
            identity: identity.clone(),
            epoch: session.epoch,
            tag: InnerTag,
            version: change.version,
            patch: patch.clone(),
        };
        let context = &leadership.context;
        match ask::node(context, session.node, request, ask::NODE_REQUEST_TIMEOUT).await {
            Ok(EdgeResponse::Accepted | EdgeResponse::Full) => return,
            Ok(EdgeResponse::NoSession) | Err(_) => {}
        }
        let current = leadership.reader().session(&identity);
        if current.is_none_or(|current| current.epoch != session.epoch) {
            return;
        }
    }
    tracing::info!(%identity, node = %session.node, "cannot send desired properties to an edge");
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

fn encode_notice(notice: &DesiredNotice<'_>) -> Result<Vec<u8>, Refused> {
    serde_json::to_vec(notice)
        .map_err(|error| Refused::rejected(ErrorCode::ServerError, error.to_string()))
}
