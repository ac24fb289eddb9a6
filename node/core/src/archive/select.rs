//! Selects the timeline and the chain of segments that a restore reads.

use std::str::FromStr;

use anyhow::{Context, anyhow, bail, ensure};
use roost_model::Timestamp;
use roost_model::lineage::Relation;

use super::store::Archive;
use super::timeline::{Chain, Timeline, format_time};
use crate::output::one_line;

/// The value of `--at`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreTime {
    Latest,
    At(Timestamp),
}

impl FromStr for RestoreTime {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "latest" {
            return Ok(Self::Latest);
        }
        let at = Timestamp::parse_iso(text)
            .map_err(|_| "expected `latest`, or a time with a zone such as 2026-03-01T08:15:00Z")?;
        let has_zone = text
            .split_once(':')
            .is_some_and(|(_, rest)| rest.contains(['Z', 'z', '+', '-']));
        has_zone
            .then_some(Self::At(at))
            .ok_or("the time has no zone: append Z for UTC, or an offset such as +01:00")
    }
}

/// Selects what to restore. The error lists the restorable periods.
pub(super) fn select<'a>(
    archive: &Archive,
    timelines: &'a [Timeline],
    at: RestoreTime,
    timeline_id: Option<&str>,
) -> anyhow::Result<(&'a Timeline, &'a Chain)> {
    find_chain(timelines, at, timeline_id).map_err(|reason| {
        anyhow!(
            "cannot restore from {archive}: {reason}{}",
            describe(timelines)
        )
    })
}

fn find_chain<'a>(
    timelines: &'a [Timeline],
    at: RestoreTime,
    timeline_id: Option<&str>,
) -> anyhow::Result<(&'a Timeline, &'a Chain)> {
    let candidates = Vec::from_iter(
        timelines
            .iter()
            .filter(|timeline| timeline_id.is_none_or(|id| id == timeline.id)),
    );
    ensure!(
        !candidates.is_empty(),
        "it has no timeline {}",
        timeline_id.unwrap_or_default()
    );
    let time = match at {
        RestoreTime::At(time) => time,
        RestoreTime::Latest => {
            let ranges = candidates.iter().flat_map(|timeline| &timeline.ranges);
            ranges
                .map(|range| range.to)
                .max()
                .context("it has no complete base with its log")?
        }
    };
    let covers = |chain: &&Chain| {
        chain
            .range()
            .is_some_and(|range| (range.from..=range.to).contains(&time))
    };
    let mut found = candidates
        .iter()
        .filter_map(|&timeline| Some((timeline, timeline.chains.iter().rfind(covers)?)));
    let time_text = format_time(time);
    let (timeline, chain) = found
        .next()
        .with_context(|| format!("{time_text} is in no restorable period"))?;
    ensure!(
        found.next().is_none(),
        "several timelines have {time_text}: choose one with --timeline"
    );
    let is_complete = timeline.last_damaged <= *chain.numbers.end()
        && candidates
            .last()
            .is_some_and(|newest| newest.id == timeline.id || newest.damage.is_empty());
    ensure!(
        at != RestoreTime::Latest || is_complete,
        "its end is damaged, and the last restorable time is {time_text}"
    );
    if at == RestoreTime::Latest
        && let Some(larger) = find_larger_hub(timeline, &candidates)
    {
        bail!(
            "the newest timeline, {}, is of another hub than timeline {}, and has fewer devices: choose one with \
             --timeline",
            timeline.label(at),
            larger.label(at)
        );
    }
    if at == RestoreTime::Latest
        && let Some(successor) = find_forced_successor(timeline, &candidates)
    {
        bail!(
            "timeline {} has the newest restorable time, but the hub has failed over from it to timeline {}: choose \
             one with --timeline",
            timeline.label(at),
            successor.label(at)
        );
    }
    Ok((timeline, chain))
}

/// Returns the timeline of a site that has superseded that of `newest`. A forced failover gives the hub a new id and a
/// higher epoch. A planned one keeps the id, and a restore starts at epoch 0.
fn find_forced_successor<'a>(
    newest: &Timeline,
    timelines: &[&'a Timeline],
) -> Option<&'a Timeline> {
    let lineage = newest.lineage()?;
    let forks = timelines.iter().copied().filter(|other| {
        match other.lineage().map(|other| lineage.relation_to(other)) {
            Some(Relation::Ancestor) => true,
            // Both sites were promoted by force.
            Some(Relation::CommonAncestor) => newest.site_epoch() > 0,
            _ => false,
        }
    });
    forks
        .max_by_key(|other| other.site_epoch())
        .filter(|other| other.site_epoch() > newest.site_epoch())
}

/// Returns the timeline with the most devices, of those that have more than `newest` and are of another hub. Nodes that
/// were started empty after a loss leave such a pair.
fn find_larger_hub<'a>(newest: &Timeline, timelines: &[&'a Timeline]) -> Option<&'a Timeline> {
    let devices = newest.devices()?;
    // A timeline of an earlier release does not record its devices, but an empty hub has nothing to restore.
    let is_larger = |other: &&Timeline| {
        other
            .devices()
            .map_or(devices == 0, |count| count > devices)
    };
    let others = other_hubs(newest, timelines).into_iter();
    others.filter(is_larger).max_by_key(|other| other.devices())
}

/// Returns a warning if `latest` has selected a hub that was restored from none of the archive's other hubs.
pub(super) fn warn_of_other_hub(newest: &Timeline, timelines: &[Timeline]) -> Option<String> {
    let timelines = Vec::from_iter(timelines);
    let other = other_hubs(newest, &timelines).pop();
    let other = other.filter(|_| !was_restored(newest, &timelines))?;
    Some(format!(
        "the newest timeline is of another hub than timeline {}; --timeline {} restores that one",
        other.label(RestoreTime::Latest),
        other.id
    ))
}

fn was_restored(newest: &Timeline, timelines: &[&Timeline]) -> bool {
    let mut others = timelines.iter().filter(|other| other.id != newest.id);
    others.any(|other| newest.continues(other) == Some(true))
}

/// Returns the timelines whose hub `newest` is known not to continue.
fn other_hubs<'a>(newest: &Timeline, timelines: &[&'a Timeline]) -> Vec<&'a Timeline> {
    let Some(lineage) = newest.lineage() else {
        return Vec::new();
    };
    let others = timelines.iter().copied();
    let was_restored = was_restored(newest, timelines);
    // A second restore of the same hub supersedes the first.
    let is_superseded = |other: &Timeline| {
        let relation = other.lineage().map(|other| lineage.relation_to(other));
        was_restored && relation == Some(Relation::CommonAncestor)
    };
    // A timeline of an earlier release records no lineage, but a hub that was created empty descends from no other.
    let is_original = lineage.has_root() && lineage.ids().count() == 1;
    let is_other_hub = |other: &Timeline| {
        newest
            .continues(other)
            .map_or(is_original, |continues| !continues)
    };
    others
        .filter(|other| other.id != newest.id && is_other_hub(other) && !is_superseded(other))
        .collect()
}

impl Timeline {
    fn site_epoch(&self) -> u64 {
        self.chains
            .last()
            .and_then(|chain| chain.last.footer.site_epoch)
            .unwrap_or(0)
    }

    /// Returns its id, with its hub's name. The number of devices is known only for its end.
    pub(super) fn label(&self, at: RestoreTime) -> String {
        let devices = match self.devices().filter(|_| at == RestoreTime::Latest) {
            Some(1) => ", 1 device".to_owned(),
            Some(count) => format!(", {count} devices"),
            None => String::new(),
        };
        format!("{} ({}{devices})", self.id, one_line(&self.hub))
    }
}

fn describe(timelines: &[Timeline]) -> String {
    let mut parts = Vec::new();
    for timeline in timelines {
        parts.extend(
            timeline
                .ranges
                .iter()
                .map(|range| format!("; timeline {} is restorable from {range}", timeline.id)),
        );
        parts.extend(timeline.gaps.iter().map(|gap| format!("; gap {gap}")));
        parts.extend(timeline.damage.iter().map(|damage| format!("; {damage}")));
    }
    parts.concat()
}
