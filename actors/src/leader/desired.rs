//! Notifies a device that its desired properties have changed.

use std::time::Duration;

use roost_model::twin::DesiredNotice;
use roost_model::{Channel, ErrorCode, Identity};
use roost_partition::{DesiredChange, SessionState};

use crate::ask;
use crate::leader::Leadership;
use crate::wire::encoding::InnerTag;
use crate::wire::error::Refused;
use crate::wire::session::EdgeResponse;
use crate::wire::twin::DeliverDesired;

/// The maximum number of delivery attempts. The edge may not have registered the session yet, or may be briefly
/// unreachable. After a longer outage it has lost its link, and catches up by itself.
const MAX_ATTEMPTS: u32 = 8;
const RETRY_BACKOFF: Duration = Duration::from_millis(60);

/// Sends a change to the session's edge in the background, if the session is subscribed.
pub(crate) fn notify_desired(leadership: &Leadership, identity: Identity, change: DesiredChange) {
    let session = leadership.reader().session(&identity);
    let is_subscribed =
        |session: &SessionState| session.channels.contains(Channel::DesiredProperties);
    if let Some(session) = session.filter(is_subscribed) {
        let task = deliver_desired(leadership.clone(), identity, session, change);
        leadership.context.runtime.spawn(task);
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

pub(crate) fn encode_notice(notice: &DesiredNotice<'_>) -> Result<Vec<u8>, Refused> {
    serde_json::to_vec(notice)
        .map_err(|error| Refused::rejected(ErrorCode::ServerError, error.to_string()))
}
