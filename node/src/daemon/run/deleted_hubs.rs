//! Leaves the series of deleted hubs out of `/metrics`: the recorder cannot remove a series.

use std::collections::{BTreeMap, BTreeSet};

use roost_cluster::Cluster;
use roost_model::UnitId;
use tokio::sync::watch;

/// The values that the label `hub` has had since the node started.
#[derive(Debug, Default)]
pub(super) struct HubLabels {
    /// The hub that had each name last. Series of a renamed hub may still carry an earlier name.
    holders: BTreeMap<String, UnitId>,
    existing: BTreeSet<UnitId>,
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
                    .units
                    .iter()
                    .map(|(id, unit)| (*id, unit.settings.configuration.name.as_str()));
                sender.send_modify(|labels| labels.update(hubs));
            }
        });
        labels
    }

    fn update<'a>(&mut self, hubs: impl IntoIterator<Item = (UnitId, &'a str)>) {
        self.existing.clear();
        for (id, name) in hubs {
            self.existing.insert(id);
            self.holders.insert(name.to_owned(), id);
        }
    }

    /// Rendered metrics without the lines about deleted hubs.
    pub(super) fn without_deleted(&self, text: &str) -> String {
        let is_kept = |line: &&str| {
            let holder = hub_label(line).and_then(|name| self.holders.get(name));
            holder.is_none_or(|id| self.existing.contains(id))
        };
        text.split_inclusive('\n').filter(is_kept).collect()
    }
}

/// The value of the label `hub` in a line of Prometheus' text format. Host names need no escapes.
fn hub_label(line: &str) -> Option<&str> {
    let (_, rest) = line
        .split_once("{hub=\"")
        .or_else(|| line.split_once(",hub=\""))?;
    rest.split('"').next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_stay_through_a_renaming_and_leave_with_their_hub() {
        let others = "# TYPE x gauge\nx 1\nx{hub=\"a\"} 1\n";
        let with_b = format!("{others}x{{hub=\"b\"}} 1\n");
        let all = format!("{with_b}x{{kind=\"k\",hub=\"c\"}} 1\n");
        let mut labels = HubLabels::default();
        labels.update([(UnitId(0), "a"), (UnitId(1), "b")]);
        labels.update([(UnitId(0), "a"), (UnitId(1), "c")]);
        assert_eq!(labels.without_deleted(&all), all);
        labels.update([(UnitId(0), "a")]);
        assert_eq!(labels.without_deleted(&all), others);
        labels.update([(UnitId(0), "a"), (UnitId(2), "b")]);
        assert_eq!(labels.without_deleted(&all), with_b);
    }
}
