//! Device streams at the leader: verifies their credentials, stores their events, and closes revoked ones.

use std::time::Duration;

use futures::future::join_all;
use roost_model::DeviceId;
use roost_partition::AnnounceStream;

use super::credential::revalidate_device;
use super::{Leadership, ServeAtLeader};
use crate::ask;
use crate::wire::device_stream::{RevalidateStreams, StoreStreamEvent, VerifyStreamCredential};
use crate::wire::request::Answer;

/// How long the leader waits for a node to close revoked streams.
const REVALIDATION_TIMEOUT: Duration = Duration::from_secs(1);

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
    if devices.is_empty() {
        return;
    }
    let request = RevalidateStreams { devices };
    let ask_node = |node| ask::node(context, node, request.clone(), REVALIDATION_TIMEOUT);
    join_all(context.nodes().into_iter().map(ask_node)).await;
}
