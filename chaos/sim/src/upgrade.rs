//! A rolling upgrade of a simulated cluster, with occasional rollbacks.

use roost_model::Level;

use super::random::Random;

/// The chance in percent that restarting a node with the previous release upgrades it.
const UPGRADE_PERCENT: u64 = 60;
/// The chance in percent that restarting an upgraded node rolls it back.
const ROLLBACK_PERCENT: u64 = 20;

/// Randomly chooses the release that a node runs after each start. A release is identified by its level, the newest
/// format version that it supports.
#[derive(Debug)]
pub(super) struct Upgrade {
    random: Random,
    /// The level of the previous release.
    old: Level,
    /// The previous release is still installed somewhere, or may be again.
    is_in_progress: bool,
    /// Whether restarts may change a node's release yet.
    has_begun: bool,
    /// The highest level that the cluster has been seen to use.
    reached: Level,
}

// === impl Upgrade ===

impl Upgrade {
    /// Nodes begin with the release of level `old`; there is no upgrade if that is the newest.
    pub(super) fn new(random: Random, old: Level) -> Upgrade {
        Upgrade {
            random,
            old,
            is_in_progress: old < Level::NEWEST,
            has_begun: false,
            reached: Level::FLOOR,
        }
    }

    /// Whether nodes may run the previous release.
    pub(super) fn may_run_old_release(&self) -> bool {
        self.is_in_progress && self.reached < Level::NEWEST
    }

    /// From now on nodes are upgraded when they start.
    pub(super) fn begin(&mut self) {
        self.has_begun = true;
    }

    /// From now on every node that starts runs the new release.
    pub(super) fn end(&mut self) {
        self.is_in_progress = false;
    }

    /// Records the cluster level that a node reports. No node rolls back below it.
    pub(super) fn record_level(&mut self, level: Level) {
        self.reached = self.reached.max(level);
    }

    /// Chooses the level of a newly added node.
    pub(super) fn level_for_new_node(&mut self) -> Level {
        let is_old = self.may_run_old_release() && (!self.has_begun || self.random.chance(50));
        if is_old { self.old } else { Level::NEWEST }
    }

    /// Chooses the level of a restarting node whose previous process had level `before`.
    pub(super) fn level_after_restart(&mut self, before: Level) -> Level {
        if !self.may_run_old_release() {
            return Level::NEWEST;
        }
        let (chance, other) = if before == self.old {
            (UPGRADE_PERCENT, Level::NEWEST)
        } else {
            (ROLLBACK_PERCENT, self.old)
        };
        if self.has_begun && self.random.chance(chance) {
            other
        } else {
            before
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_upgrade_and_roll_back_until_the_cluster_reaches_the_new_level() {
        let mut upgrade = Upgrade::new(Random::new(1, "upgrade"), Level::FLOOR);
        assert_eq!(upgrade.level_after_restart(upgrade.reached), Level::FLOOR);
        upgrade.begin();
        let mut level = Level::FLOOR;
        let mut changes = 0;
        for _ in 0..50 {
            let next = upgrade.level_after_restart(level);
            changes += usize::from(next != level);
            level = next;
        }
        assert!(changes > 5);
        upgrade.record_level(Level::NEWEST);
        assert_eq!(upgrade.level_after_restart(Level::FLOOR), Level::NEWEST);
        assert_eq!(upgrade.level_after_restart(Level::NEWEST), Level::NEWEST);
    }
}
