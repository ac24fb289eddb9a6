//! Leaves the series of deleted hubs and endpoints out of `/metrics`: the recorder cannot remove a series.

use std::collections::{BTreeMap, BTreeSet};

use roost_cluster::Cluster;
use roost_model::HubId;
use tokio::sync::watch;

/// The values that the label `hub` has had since the node started.
#[derive(Debug, Default)]
pub(super) struct HubLabels {
    /// Maps each name to the hub that most recently had it. Series of a renamed hub may still carry an earlier name.
    holders: BTreeMap<String, HubId>,
    /// The hubs that exist, each with the names of its endpoints.
    existing: BTreeMap<HubId, BTreeSet<String>>,
}

impl HubLabels {
    /// Follows the meta state for as long as the node runs.
    pub(super) fn follow(cluster: &Cluster) -> watch::Receiver<Self> {
        let (sender, labels) = watch::channel(Self::default());
        let mut meta = cluster.meta();
        meta.mark_changed();
        tokio::spawn(async move {
            while meta.changed().await.is_ok() {
                let state = meta.borrow_and_update().clone();
                let hubs = state
                    .hubs
                    .iter()
                    .map(|(id, hub)| (*id, hub.settings.configuration.name.as_str()));
                sender.send_modify(|labels| {
                    labels.update(hubs);
                    for (id, routing) in &state.routing {
                        let endpoints = routing.document.endpoints.all();
                        labels.set_endpoints(
                            *id,
                            endpoints.map(|(_, endpoint)| endpoint.name.as_str()),
                        );
                    }
                });
            }
        });
        labels
    }

    fn update<'a>(&mut self, hubs: impl IntoIterator<Item = (HubId, &'a str)>) {
        self.existing.clear();
        for (id, name) in hubs {
            self.existing.insert(id, BTreeSet::new());
            self.holders.insert(name.to_owned(), id);
        }
    }

    fn set_endpoints<'a>(&mut self, hub: HubId, names: impl IntoIterator<Item = &'a str>) {
        if let Some(endpoints) = self.existing.get_mut(&hub) {
            *endpoints = names.into_iter().map(str::to_owned).collect();
        }
    }

    /// Returns the rendered metrics without the lines about deleted hubs and endpoints.
    pub(super) fn without_deleted(&self, text: &str) -> String {
        let is_kept = |line: &&str| {
            let holder = label(line, "hub=\"").and_then(|name| self.holders.get(name));
            holder.is_none_or(|id| {
                self.existing.get(id).is_some_and(|endpoints| {
                    label(line, "endpoint=\"").is_none_or(|name| endpoints.contains(name))
                })
            })
        };
        text.split_inclusive('\n').filter(is_kept).collect()
    }
}

/// Returns the value of a label in a line of Prometheus' text format; `prefix` is its name with `="`. Names of hubs
/// and endpoints need no escapes.
fn label<'l>(line: &'l str, prefix: &str) -> Option<&'l str> {
    let mut found = line.match_indices(prefix);
    let (at, _) = found.find(|(at, _)| line[..*at].ends_with(['{', ',']))?;
    line[at + prefix.len()..].split('"').next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_of_a_deleted_endpoint_are_omitted() {
        let kept = "x{hub=\"a\"} 1\nx{hub=\"a\",endpoint=\"db\"} 1\n";
        let all =
            format!("{kept}x{{hub=\"a\",endpoint=\"old\"}} 1\nx{{hub=\"b\",endpoint=\"db\"}} 1\n");
        let mut labels = HubLabels::default();
        labels.update([(HubId(0), "a"), (HubId(1), "b")]);
        labels.set_endpoints(HubId(0), ["db"]);
        assert_eq!(labels.without_deleted(&all), kept);
    }

    #[test]
    fn series_survive_a_rename_and_are_omitted_once_the_hub_is_deleted() {
        let others = "# TYPE x gauge\nx 1\nx{hub=\"a\"} 1\n";
        let with_b = format!("{others}x{{hub=\"b\"}} 1\n");
        let all = format!("{with_b}x{{kind=\"k\",hub=\"c\"}} 1\n");
        let mut labels = HubLabels::default();
        labels.update([(HubId(0), "a"), (HubId(1), "b")]);
        labels.update([(HubId(0), "a"), (HubId(1), "c")]);
        assert_eq!(labels.without_deleted(&all), all);
        labels.update([(HubId(0), "a")]);
        assert_eq!(labels.without_deleted(&all), others);
        labels.update([(HubId(0), "a"), (HubId(2), "b")]);
        assert_eq!(labels.without_deleted(&all), with_b);
    }
}
