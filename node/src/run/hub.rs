//! Compares what the configuration file says about the hub with what the hub is.

use roost_cluster::{Cluster, FIRST_UNIT};
use roost_model::HubConfiguration;

use crate::settings;

/// Logs the settings in which the file differs from the first hub, once the meta state has caught up.
pub(super) fn warn_of_ignored_settings(cluster: &Cluster, file: HubConfiguration) {
    let (me, start) = (cluster.me(), cluster.incarnation());
    let mut meta = cluster.meta();
    tokio::spawn(async move {
        // A meta state that holds this node's start holds all earlier changes too.
        let known = meta.wait_for(|meta| {
            let node = meta.nodes.get(&me);
            node.is_some_and(|node| node.start.incarnation == start)
        });
        let Ok(meta) = known.await else { return };
        let Some(hub) = meta.units.get(&FIRST_UNIT) else {
            return;
        };
        let ignored = settings::ignored(&file, &hub.settings.configuration);
        if !ignored.is_empty() {
            let settings = ignored.join(", ");
            tracing::warn!(
                settings,
                "the configuration file says something else about the hub, whose own settings count; \
                 `roost hub show` shows them"
            );
        }
    });
}
