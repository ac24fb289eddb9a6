//! Waiting for a change of the hub's settings to reach this node.

use std::sync::Arc;
use std::time::Duration;

use roost_cluster::SpawnBoxed as _;

use super::device_stream::close_revoked_streams;
use super::{Context, ServeAtNode};
use crate::wire::error::Refused;
use crate::wire::reply::ReplyPort;
use crate::wire::revocation::AwaitRevision;

/// How long to wait for a settings change to reach this node.
pub(crate) const REVISION_TIMEOUT: Duration = Duration::from_secs(3);

/// Waits until this node has applied `revision` of the settings. Returns `false` on timeout.
pub(crate) async fn await_revision(context: &Context, revision: u64) -> bool {
    let mut meta = context.meta.clone();
    let applied = meta.wait_for(|meta| {
        let hub = meta.hubs.get(&context.hub.id());
        hub.is_some_and(|hub| hub.settings.revision >= revision)
    });
    matches!(
        tokio::time::timeout(REVISION_TIMEOUT, applied).await,
        Ok(Ok(_))
    )
}

impl ServeAtNode for AwaitRevision {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let context = Arc::clone(context);
        context.runtime.clone().spawn_boxed(async move {
            let is_applied = await_revision(&context, self.revision).await;
            close_revoked_streams(&context);
            context.enforce_networks();
            context.configure_throttle();
            reply.send_result(is_applied.then_some(()).ok_or(Refused::Unknown));
        });
    }
}
