//! Keeps a primary that was down from serving until it knows that its standby was not promoted meanwhile.
//!
//! Each node learns that once after its start: from the other site, from a node of its own site that knows it, or from an
//! operator. So a node that restarts alone does not need the standby, and a site that starts as a whole does.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use roost_model::Level;
use tokio::time::{Instant, sleep};

use crate::ask::{self, site::Peer};
use crate::node::Context;
use crate::wire::site::IsPrimaryConfirmed;

const CHECK_INTERVAL: Duration = Duration::from_millis(50);
const NODE_INTERVAL: Duration = Duration::from_millis(200);
const SITE_INTERVAL: Duration = Duration::from_secs(1);
/// A wait is logged once it has lasted this long.
const WARNING_DELAY: Duration = Duration::from_secs(3);
/// How long a leader waits before the upgrade to 0.8 is finished, unless `node.standby_check_timeout` is set.
const DEFAULT_CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// Waits until a leader on this node may serve, or its site is no longer the primary.
pub(crate) async fn await_confirmation(context: &Context) {
    let started_at = Instant::now();
    let limit = context
        .cluster
        .standby_check_timeout()
        .unwrap_or(DEFAULT_CHECK_TIMEOUT);
    while context.hub.awaits_confirmation() {
        // Nodes of release 0.7 cannot be asked.
        if context.meta_state().level < Level::V0_8 && started_at.elapsed() >= limit {
            return context.hub.confirm_role();
        }
        sleep(CHECK_INTERVAL).await;
    }
}

/// Node task: asks until the role is confirmed.
pub(crate) async fn confirm_role(context: Arc<Context>) {
    let ask_site = async {
        loop {
            // A site that may not connect to its standby waits for the standby's call.
            if context.hub.awaits_confirmation()
                && let Ok(peer) = Peer::of(&context, &context.hub.site())
                && let Ok(summary) = peer.exchange().await
            {
                let _ = context.observe_peer(&summary).await;
            }
            sleep(SITE_INTERVAL).await;
        }
    };
    tokio::select! {
        biased;
        () = ask_nodes(&context) => {}
        never = Box::pin(ask_site) => never,
    }
}

async fn ask_nodes(context: &Arc<Context>) {
    let hub = &context.hub;
    let mut warn_at = Some(Instant::now() + WARNING_DELAY);
    while !hub.is_role_confirmed() {
        let is_confirmed = if hub.awaits_confirmation() {
            let nodes = context.nodes().into_iter();
            let asking =
                nodes.map(|node| ask::node(context, node, IsPrimaryConfirmed, SITE_INTERVAL));
            join_all(asking)
                .await
                .into_iter()
                .any(|answer| matches!(answer, Ok(true)))
        } else {
            // Until then, the node may not know that it has a standby.
            context.cluster.has_caught_up()
        };
        if is_confirmed {
            return hub.confirm_role();
        }
        if let Some(reason) = hub.why_site_waits()
            && warn_at.take_if(|at| *at <= Instant::now()).is_some()
        {
            tracing::warn!("{reason}");
        }
        sleep(NODE_INTERVAL).await;
    }
}
