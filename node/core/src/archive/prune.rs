//! Deletes the objects that are no longer needed to restore any time within the retention period.
//!
//! Each timeline keeps its newest intact base that ended by the cutoff, and everything after it. An earlier timeline
//! that ended by the cutoff is deleted entirely, but only if the current hub descends from its hub and is restorable.

use std::collections::BTreeSet;
use std::io;

use anyhow::Context;
use roost_model::Timestamp;

use super::event_range::EventRange;
use super::object::{BASE, END, LOG, Object, key};
use super::store::Archive;
use super::timeline::{Chain, Timeline, is_damage};
use super::writer::{CheckedBases, TimelineWriter};

/// The result of [`TimelineWriter::prune`].
#[derive(Debug, Default)]
pub struct Pruned {
    pub objects: u64,
    /// The timelines that were deleted entirely.
    pub timelines: Vec<String>,
    /// What was left because the store failed or a base is damaged.
    pub problems: Vec<anyhow::Error>,
}

struct Pruner<'a> {
    archive: &'a Archive,
    cutoff: Timestamp,
    checked: CheckedBases,
    result: Pruned,
}

impl TimelineWriter {
    /// Deletes what no restore to `cutoff` or later needs, in all timelines.
    ///
    /// # Errors
    /// The archive cannot be listed.
    pub async fn prune(&self, cutoff: Timestamp, checked: &CheckedBases) -> anyhow::Result<Pruned> {
        let (id, checked) = (self.timeline.clone(), checked.clone());
        self.archive
            .run(move |archive| {
                let timelines = archive.scan(None)?;
                let current = timelines.iter().find(|timeline| timeline.id == id);
                let mut pruner = Pruner {
                    archive,
                    cutoff,
                    checked,
                    result: Pruned::default(),
                };
                for timeline in &timelines {
                    if let Err(error) = pruner.prune(timeline, current) {
                        pruner.result.problems.push(error);
                    }
                }
                Ok(pruner.result)
            })
            .await
    }
}

impl Pruner<'_> {
    fn prune(&mut self, timeline: &Timeline, current: Option<&Timeline>) -> anyhow::Result<()> {
        let last = timeline.chains.last().map(|chain| &chain.last);
        if let Some(current) = current
            && current.id != timeline.id
            && last.is_some_and(|last| last.footer.time <= self.cutoff.0)
            && current.continues(timeline) == Some(true)
            && self.is_restorable(current)?
        {
            self.delete_before(timeline, u64::MAX)?;
            self.archive.delete_folder(&timeline.id);
            self.result.timelines.push(timeline.id.clone());
            return Ok(());
        }
        for (chain, number, base) in bases_before(timeline, self.cutoff).rev() {
            let has_older_base = timeline.bases.range(..number).next().is_some();
            // Deleting the older bases cannot make damage worse in a range that all of them need too.
            let mut shared = BTreeSet::from_iter(&base.footer.ranges);
            for (_, older) in timeline
                .chains
                .iter()
                .flat_map(|chain| chain.bases.range(..number))
            {
                shared = &shared & &BTreeSet::from_iter(&older.footer.ranges);
            }
            let added = base
                .footer
                .ranges
                .iter()
                .filter(|range| !shared.contains(range));
            if !has_older_base
                || (self.is_intact(timeline, chain, number, base)?
                    && self.are_intact(timeline, added)?)
            {
                return self.delete_before(timeline, number);
            }
        }
        Ok(())
    }

    fn is_restorable(&mut self, timeline: &Timeline) -> anyhow::Result<bool> {
        for (chain, number, base) in bases_before(timeline, Timestamp::MAX) {
            if self.is_intact(timeline, chain, number, base)?
                && self.are_intact(timeline, base.footer.ranges.iter())?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Checks a base, and the segments that were stored while it was taken, unless that has been done before.
    fn is_intact(
        &mut self,
        timeline: &Timeline,
        chain: &Chain,
        number: u64,
        base: &Object,
    ) -> anyhow::Result<bool> {
        let segments = timeline.segments.range(number..=*chain.numbers.end());
        let segments = segments.map(|(number, size)| (*number, *size));
        self.check_once(&base.digest, |archive| {
            check(base, Object::read_ahead(archive, &timeline.id, segments))
                .with_context(|| format!("cannot use {}", base.footer.key))
        })
    }

    fn are_intact<'r>(
        &mut self,
        timeline: &Timeline,
        ranges: impl Iterator<Item = &'r EventRange>,
    ) -> anyhow::Result<bool> {
        for range in ranges {
            let name = range.key(&timeline.id);
            if !self.check_once(&name, |archive| Object::find(archive, &name)?.check())? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns whether `check` finds no damage, or found none in an earlier call with this `id`.
    fn check_once(
        &mut self,
        id: &str,
        check: impl FnOnce(&Archive) -> anyhow::Result<()>,
    ) -> anyhow::Result<bool> {
        if let Some(&is_intact) = self.checked.0.lock().get(id) {
            return Ok(is_intact);
        }
        let is_intact = match check(self.archive) {
            Ok(()) => true,
            Err(error) if is_damage(&error) => {
                self.result.problems.push(error);
                false
            }
            Err(error) => return Err(error),
        };
        self.checked.0.lock().insert(id.to_owned(), is_intact);
        Ok(is_intact)
    }

    fn delete_before(&mut self, timeline: &Timeline, kept: u64) -> anyhow::Result<()> {
        // Delete in this order, so that an interruption leaves neither a base without its log nor a gap in the log.
        for (kind, sizes) in [(BASE, &timeline.bases), (END, &timeline.ends)] {
            for (&number, _) in sizes.range(..kept) {
                self.delete(&key(&timeline.id, kind, number))?;
            }
        }
        // A base whose footer is unreadable may need any range.
        if timeline.unusable_bases.range(kept..).next().is_none() {
            self.delete_ranges(timeline, kept)?;
        }
        for (&number, _) in timeline.segments.range(..kept) {
            self.delete(&key(&timeline.id, LOG, number))?;
        }
        Ok(())
    }

    /// Deletes the ranges that no base from `kept` on lists, except those that were stored for the next base.
    fn delete_ranges(&mut self, timeline: &Timeline, kept: u64) -> anyhow::Result<()> {
        let newest_base = timeline.bases.keys().next_back().copied().max(Some(kept));
        for (range, &size) in &timeline.event_ranges {
            let name = range.key(&timeline.id);
            let is_needed = match timeline.used_ranges.get(range) {
                Some(&number) => number >= kept,
                None => match Object::open(self.archive, &name, size) {
                    Err(error) if is_damage(&error) => false,
                    object => object?.footer.newest_base >= newest_base,
                },
            };
            if !is_needed {
                self.delete(&name)?;
                self.checked.0.lock().remove(&name);
            }
        }
        Ok(())
    }

    fn delete(&mut self, name: &str) -> anyhow::Result<()> {
        self.archive
            .delete(name)
            .with_context(|| format!("cannot delete {name}"))?;
        self.result.objects += 1;
        Ok(())
    }
}

/// Returns the bases that ended by `at` and that the log has reached, with their chains and numbers. Oldest first.
fn bases_before(
    timeline: &Timeline,
    at: Timestamp,
) -> impl DoubleEndedIterator<Item = (&Chain, u64, &Object)> {
    timeline.chains.iter().flat_map(move |chain| {
        let limit = at.0.min(chain.last.footer.time);
        let bases = chain.bases.iter();
        bases
            .filter(move |(_, base)| base.footer.time <= limit)
            .map(move |(number, base)| (chain, *number, base))
    })
}

/// Verifies the checksums of `base`, and of `segments` up to its end.
fn check(
    base: &Object,
    segments: impl Iterator<Item = anyhow::Result<Object>>,
) -> anyhow::Result<()> {
    io::copy(&mut base.body(), &mut io::sink())?;
    for segment in segments {
        let segment = segment?;
        segment.check()?;
        if segment.footer.time >= base.footer.time {
            break;
        }
    }
    Ok(())
}
