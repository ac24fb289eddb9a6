//! The problems and notes about hubs that have two sites.

use std::collections::BTreeMap;
use std::time::Duration;

use roost_admin::monitor::ProblemKind;
use roost_model::document::SiteRole;
use roost_model::{HubId, duration};
use roost_partition::SiteMode;

use super::list;
use crate::meta::MetaState;
use crate::observe::finding::Finding;
use crate::shared::Cluster;
use crate::site::MAX_STANDBY_LAG;
use crate::site::modes::Modes;
use crate::slot::status::SlotStatus;

const RECREATE: &str =
    "run `roost standby create --discard` at the other site, or `roost standby remove` at this one";

/// Returns the findings about this site's roles, and about its partitions' modes and lag.
pub(super) fn of_roles(
    meta: &MetaState,
    mut modes: BTreeMap<HubId, (Modes, Option<Duration>)>,
) -> Vec<Finding> {
    let hubs = meta.hubs_with_site_record();
    hubs.filter_map(|hub| {
        let (modes, lag) = modes.remove(&hub).unwrap_or_default();
        of_role(meta, hub, &modes, lag)
    })
    .collect()
}

/// Returns a problem for each hub that this node does not serve until it knows that its site is still the primary.
pub(super) fn of_waiting_primaries(cluster: &Cluster) -> Vec<Finding> {
    let meta = cluster.meta_state();
    let hubs = meta
        .hubs_with_site_record()
        .filter_map(|id| cluster.hub(id));
    hubs.filter_map(|hub| hub.why_site_waits())
        .map(error)
        .collect()
}

fn of_role(meta: &MetaState, hub: HubId, modes: &Modes, lag: Option<Duration>) -> Option<Finding> {
    let name = meta.hub_label(hub);
    let stopped = modes
        .iter()
        .filter(|(_, mode)| matches!(mode, SiteMode::Stopped { .. }));
    let stopped = Vec::from_iter(stopped.map(|(id, _)| id.get()));
    let stopped = (!stopped.is_empty()).then(|| list(stopped.into_iter()));
    match (meta.site_role(hub), stopped) {
        (SiteRole::Primary, None) => None,
        (SiteRole::Primary, Some(partitions)) => Some(error(format!(
            "the primary of {name} has stopped in {partitions}, as after a rescue from an outdated replica: run `roost \
             standby demote`, and then `roost standby promote {name} --force` at one of the sites"
        ))),
        (SiteRole::Standby, Some(partitions)) => Some(error(format!(
            "standby of {name}: replication has stopped in {partitions}, as after a rescue: run `roost standby remove` \
             at the primary, and then `roost standby create --discard`"
        ))),
        (SiteRole::Standby, None) => Some(of_lag(&name, lag)),
        (SiteRole::Promoting { .. }, _) => Some(note(format!(
            "{name} is failing over to this site: `roost standby status {name}` shows its progress"
        ))),
        (SiteRole::Demoted, _) => Some(note(format!(
            "{name} is demoted at this site, which neither serves nor follows it: save its data with `roost backup` if \
             you need it, and then run `roost standby create --discard`"
        ))),
        (SiteRole::Replacing, _) => Some(error(format!(
            "the data of {name} is being replaced by a new copy: if `roost standby create --discard` has failed, run \
             it again"
        ))),
    }
}

/// Returns the finding about the slot that a primary keeps for its standby.
pub(super) fn of_slot(meta: &MetaState, hub: HubId, slot: Option<&SlotStatus>) -> Option<Finding> {
    let site = meta.site(hub);
    if site.role != SiteRole::Primary {
        return None;
    }
    let subject = format!("the standby site of {}", meta.hub_label(hub));
    let Some(slot) = slot else {
        let text = format!(
            "{subject} does not follow, because it has no slot: unless a copy is under way, {RECREATE}"
        );
        return site.peer.map(|_| note(text));
    };
    let lag = duration::to_text(slot.lag);
    Some(match (&slot.lost, slot.replicated_at) {
        (Some(cause), _) => error(format!(
            "{subject} has lost its slot, because {cause}: {RECREATE}"
        )),
        (None, Some(_)) => {
            let (hub, text) = (
                meta.hub_label(hub),
                format!("{subject} has confirmed all writes older than {lag}"),
            );
            if slot.lag <= MAX_STANDBY_LAG {
                Finding::StandbyFollows { hub, text }
            } else {
                note(text)
            }
        }
        (None, None) => note(format!("{subject} has confirmed nothing yet, after {lag}")),
    })
}

fn of_lag(name: &str, lag: Option<Duration>) -> Finding {
    let Some(lag) = lag else {
        return note(format!("standby of {name}: the lag is not known yet"));
    };
    let text = format!("standby of {name}: lag {:.1} s", lag.as_secs_f64());
    if lag <= MAX_STANDBY_LAG {
        let hub = name.to_owned();
        return Finding::StandbyFollows { hub, text };
    }
    error(format!(
        "{text}, which is above {} s: `roost standby status {name}` says why",
        MAX_STANDBY_LAG.as_secs()
    ))
}

fn error(text: String) -> Finding {
    Finding::Error(ProblemKind::Cluster, text)
}

fn note(text: String) -> Finding {
    Finding::Note(ProblemKind::Cluster, text)
}

#[cfg(test)]
mod tests {
    use roost_model::{PartitionId, Timestamp};

    use super::*;
    use crate::ids::FIRST_HUB;
    use crate::meta::samples::{set_role, with_hubs};

    fn with_role(role: SiteRole) -> MetaState {
        let mut meta = with_hubs(&[2]);
        set_role(&mut meta, FIRST_HUB, 1, role);
        meta
    }

    fn following(milliseconds: u64) -> SiteMode {
        SiteMode::Following {
            epoch: 1,
            applied: Some(1),
            replicated_at: Timestamp(milliseconds),
            is_sealed: false,
            is_base: false,
        }
    }

    fn finding(role: SiteRole, modes: [SiteMode; 2]) -> Option<Finding> {
        let modes = Modes::from_iter((0..).map(PartitionId).zip(modes));
        let oldest = modes.values().filter_map(SiteMode::replicated_at).min();
        let lag = oldest.map(|at| Timestamp(100_000).since(at));
        of_role(&with_role(role), FIRST_HUB, &modes, lag)
    }

    #[test]
    fn the_lag_of_the_slowest_partition_is_a_note_and_above_the_limit_a_problem() {
        let close = finding(SiteRole::Standby, [following(99_900), following(99_600)]).unwrap();
        assert!(matches!(close, Finding::StandbyFollows { .. }));
        assert_eq!(close.to_string(), "standby of hub0.local: lag 0.4 s");
        let at_limit = finding(SiteRole::Standby, [following(99_900), following(70_000)]);
        assert!(matches!(at_limit, Some(Finding::StandbyFollows { .. })));
        let behind = finding(SiteRole::Standby, [following(99_900), following(69_999)]);
        assert!(matches!(behind, Some(Finding::Error(..))));
    }

    #[test]
    fn a_stopped_partition_is_a_problem_unless_the_site_is_demoted() {
        let stopped = SiteMode::Stopped {
            epoch: 1,
            replicated_at: None,
        };
        let modes = [following(100_000), stopped];
        for role in [SiteRole::Primary, SiteRole::Standby] {
            let found = finding(role, modes.clone()).unwrap();
            assert!(matches!(&found, Finding::Error(_, text) if text.contains("partition 1")));
        }
        let demoted = finding(SiteRole::Demoted, modes);
        assert!(matches!(demoted, Some(Finding::Note(..))));
        assert!(finding(SiteRole::Primary, Default::default()).is_none());
    }

    #[test]
    fn a_primary_reports_a_standby_whose_slot_is_lost_or_missing() {
        let primary = with_role(SiteRole::Primary);
        let lost = SlotStatus {
            lost: Some("it retained too much".to_owned()),
            ..SlotStatus::default()
        };
        let found = of_slot(&primary, FIRST_HUB, Some(&lost));
        assert!(matches!(found, Some(Finding::Error(_, text)) if text.ends_with(RECREATE)));
        let found = of_slot(&primary, FIRST_HUB, None);
        assert!(matches!(found, Some(Finding::Note(_, text)) if text.ends_with(RECREATE)));
        assert!(of_slot(&with_hubs(&[2]), FIRST_HUB, None).is_none());
        assert!(of_slot(&with_role(SiteRole::Standby), FIRST_HUB, None).is_none());
    }
}
