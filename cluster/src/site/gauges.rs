//! Publishes the metrics of hubs that have two sites, from this node's replicas.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use roost_model::HubId;
use roost_model::document::SiteRole;
use roost_partition::SiteMode;

use super::modes::{self, Modes};
use super::progress;
use crate::meta::MetaState;
use crate::metrics;
use crate::shared::Shared;

const PUBLISH_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) async fn run(shared: Arc<Shared>) {
    let mut changes = shared.meta_state.clone();
    let mut published = BTreeSet::<String>::new();
    loop {
        let meta = changes.borrow_and_update().clone();
        let mut refreshes = Vec::new();
        for hub in meta.hubs_with_site_record() {
            refreshes.push(progress::refresh(&shared, hub));
        }
        join_all(refreshes).await;
        let stale = std::mem::take(&mut published);
        for hub in meta.hubs_with_site_record() {
            publish(&shared, &meta, hub);
            published.insert(meta.hub_label(hub));
        }
        for hub in stale.difference(&published) {
            metrics::site(hub, Duration::ZERO, false);
        }
        if !published.is_empty() {
            tokio::time::sleep(PUBLISH_INTERVAL).await;
        } else if changes.changed().await.is_err() {
            return;
        }
    }
}

fn publish(shared: &Shared, meta: &MetaState, hub: HubId) {
    let replicas = shared.hosted_hub(hub).map(|hosted| hosted.replicas());
    let replicas = replicas.iter().flatten();
    let local: Modes = replicas
        .filter_map(|replica| Some((replica.id(), modes::read_local(replica)?)))
        .collect();
    let role = meta.site_role(hub);
    let lag = progress::lag(shared, hub, &local).filter(|_| role == SiteRole::Standby);
    let is_stopped = |mode: &SiteMode| matches!(mode, SiteMode::Stopped { .. });
    let is_demoted = role == SiteRole::Demoted || local.values().any(is_stopped);
    metrics::site(&meta.hub_label(hub), lag.unwrap_or_default(), is_demoted);
}
