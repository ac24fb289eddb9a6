//! Checks that a partial restore writes into the hub that the backup was taken of.

use anyhow::ensure;
use roost::output::{Paint, outln};
use roost_cluster::HubRecord;
use roost_model::lineage::{HubLineage, Relation};

use super::UndoArgs;
use crate::service::{ServiceClient, TargetArgs};

impl UndoArgs {
    /// Calls [`Self::confirm_hub`] with the record of an archive's base, unless the command only lists.
    pub(in crate::cli::restore) async fn confirm_before_replay(
        &self,
        target: &TargetArgs,
        base: &HubRecord,
    ) -> anyhow::Result<()> {
        if self.list.is_none() {
            let client = ServiceClient::new(&target.resolve()?)?;
            self.confirm_hub(&client, base).await?;
        }
        Ok(())
    }

    /// Warns if the target is not the hub of `backup`, and goes on only if the user confirms that. Does so only once.
    /// Returns whether it has warned.
    ///
    /// # Errors
    /// The hub is unavailable, or the user has not confirmed.
    pub(super) async fn confirm_hub(
        &self,
        client: &ServiceClient,
        backup: &HubRecord,
    ) -> anyhow::Result<bool> {
        if let Some(has_warned) = self.has_warned_of_hub.get() {
            return Ok(*has_warned);
        }
        let hub = client.whoami().await?;
        let lineage = hub.lineage.as_ref();
        let configuration = &backup.definition.settings.configuration;
        let (source, target) = (&configuration.name, client.host());
        let has_same_name =
            source == target || configuration.aliases.contains(target) || source.matches(&hub.hub);
        let relation = lineage.map_or(Relation::Unknown, |lineage| {
            relation_to_backup(lineage, backup.lineage().as_ref(), backup.cluster)
        });
        let description = describe(relation, has_same_name);
        if let Some(description) = description {
            let ids = match (backup.lineage(), lineage) {
                (Some(saved), Some(own)) => format!(" (hub ids {} and {})", saved.id(), own.id()),
                _ => String::new(),
            };
            outln!(
                "{}: the backup is of {source}, and the target is {target}{description}{ids}",
                Paint::stdout().bad("warning")
            );
            if !self.dry_run && relation != Relation::Descendant {
                ensure!(
                    self.force || !self.confirm.is_unattended(),
                    "the backup is of another hub, {source}; --yes restores it into {target} all the same"
                );
                let question = format!("Restore data of another hub, {source}, into {target}?");
                self.confirm.ask(&question)?;
            }
        }
        Ok(*self.has_warned_of_hub.get_or_init(|| description.is_some()))
    }
}

/// Returns what the target hub is to the backup's. A backup without a lineage still names its cluster.
fn relation_to_backup(target: &HubLineage, saved: Option<&HubLineage>, cluster: u128) -> Relation {
    match saved {
        Some(saved) => target.relation_to(saved),
        None if target.has_root() && target.ids().all(|id| id.cluster != cluster) => {
            Relation::Unrelated
        }
        None => Relation::Unknown,
    }
}

/// Returns the words that follow the target's name in the warning, or `None` if there is nothing to warn of.
fn describe(relation: Relation, has_same_name: bool) -> Option<&'static str> {
    match relation {
        Relation::Same => None,
        Relation::Descendant | Relation::Unknown if has_same_name => None,
        Relation::Descendant => Some(", a restored copy of it"),
        Relation::Ancestor => Some(", from which that hub was restored"),
        Relation::CommonAncestor => Some(", another copy of the same original"),
        Relation::Unrelated => Some(", another hub"),
        Relation::Unknown => Some(""),
    }
}

#[cfg(test)]
mod tests {
    use roost_model::HubId;
    use roost_model::lineage::GlobalHubId;

    use super::*;

    #[test]
    fn a_backup_without_a_lineage_is_compared_by_its_cluster_and_then_by_name() {
        let id = |cluster| GlobalHubId {
            cluster,
            hub: HubId(0),
        };
        let restored = HubLineage::root(id(1)).child(id(2));
        let unrecorded = HubLineage::with_unknown_parent(id(2));
        for (target, cluster, expected) in [
            (&restored, 1, Relation::Unknown),
            (&restored, 2, Relation::Unknown),
            (&restored, 3, Relation::Unrelated),
            (&unrecorded, 3, Relation::Unknown),
        ] {
            assert_eq!(relation_to_backup(target, None, cluster), expected);
        }
        assert!(describe(Relation::Unknown, true).is_none());
        assert!(describe(Relation::Unknown, false).is_some());
    }
}
