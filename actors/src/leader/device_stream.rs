//! Device streams at the leader: it finds the device's session, verifies its credential, and stores events.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use roost_model::{Channel, DeviceId, Identity, Level};
use roost_partition::AnnounceStream;
use tokio::sync::Notify;

use super::admission::enabled_record;
use super::credential::{revalidate_device, session_credential};
use super::device::{Device, ServeAtDevice};
use super::{Leadership, ServeAtLeader};
use crate::ask;
use crate::wire::device_stream::{
    FindStreamSession, RevalidateStreams, StoreStreamEvent, StreamSession, VerifyStreamCredential,
};
use crate::wire::error::storage_error;
use crate::wire::reply::ReplyPort;
use crate::wire::request::Answer;

/// How long the leader waits for a node to close revoked streams.
const REVALIDATION_TIMEOUT: Duration = Duration::from_secs(1);

impl ServeAtDevice for FindStreamSession {
    fn identity(&self) -> &Identity {
        &self.identity
    }

    fn serve(self, device: &mut Device, reply: ReplyPort<Self::Answer>) {
        let leadership = device.leadership.clone();
        let subscribed = Arc::clone(&device.subscribed);
        device.respond_with(reply, async move {
            await_session(&leadership, &self, &subscribed).await
        });
    }
}

/// Finds the session subscribed to streams, waiting for at most one subscription change. The caller retries on `None`.
async fn await_session(
    leadership: &Leadership,
    request: &FindStreamSession,
    subscribed: &Notify,
) -> Answer<FindStreamSession> {
    let changed = subscribed.notified();
    leadership.barrier().await?;
    if let Some(session) = subscribed_session(leadership, &request.identity)? {
        return Ok(Some(session));
    }
    let wait = Duration::from_millis(request.wait_ms.into());
    match tokio::time::timeout(wait, changed).await {
        Ok(()) => subscribed_session(leadership, &request.identity),
        Err(_) => Ok(None),
    }
}

fn subscribed_session(leadership: &Leadership, identity: &Identity) -> Answer<FindStreamSession> {
    enabled_record(leadership, identity)?;
    let session = leadership.reader().session(identity);
    let Some(session) = session.filter(|one| one.channels.contains(Channel::Streams)) else {
        return Ok(None);
    };
    Ok(Some(StreamSession {
        node: session.node,
        epoch: session.epoch,
        credential: session_credential(leadership.reader(), identity, &session)
            .map_err(storage_error)?,
    }))
}

impl ServeAtLeader for VerifyStreamCredential {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        leadership.barrier().await?;
        revalidate_device(leadership, &self.identity, &self.credential).await
    }
}

impl ServeAtLeader for StoreStreamEvent {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let Self { generation, stream } = self;
        leadership
            .propose(AnnounceStream { generation, stream })
            .await
    }
}

/// Asks every node to close the streams revoked by a change to these devices or their modules. Await it before
/// acknowledging the change. An unreachable node catches up in its periodic check.
pub(super) async fn revalidate_streams(leadership: &Leadership, devices: Vec<DeviceId>) {
    let context = &leadership.context;
    if devices.is_empty() || context.meta.borrow().level < Level::DOCUMENTS {
        return;
    }
    let request = RevalidateStreams { devices };
    let ask_node = |node| ask::node(context, node, request.clone(), REVALIDATION_TIMEOUT);
    join_all(context.nodes().into_iter().map(ask_node)).await;
}
