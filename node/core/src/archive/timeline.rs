//! Finds the restorable periods from the names of all objects and the footers of a few.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::{self, ErrorKind};
use std::ops::RangeInclusive;

use anyhow::{Context, ensure};
use roost_model::Timestamp;
use rustix::io::Errno;

use super::event_range::EventRange;
use super::object::{BASE, Damaged, END, LOG, Object, UnknownFormat, key};
use super::read_ahead::ReadAhead;
use super::store::Archive;
use crate::output::{one_line, reasons};

/// The history of a hub between two restores. Displays as a multi-line summary.
#[derive(Debug, Clone, Default)]
pub struct Timeline {
    pub id: String,
    /// The hub's most recent name.
    pub hub: String,
    /// Oldest first.
    pub ranges: Vec<RestorableRange>,
    /// Descriptions of the points at which the log is interrupted.
    pub gaps: Vec<String>,
    /// The objects that are known to be missing or damaged.
    pub damage: Vec<String>,
    /// The highest object number in `damage`.
    pub(super) last_damaged: u64,
    /// Maps the number of each base whose footer is unusable to the reason.
    pub(super) unusable_bases: BTreeMap<u64, String>,
    /// Maps each object's number to its size.
    pub(super) bases: BTreeMap<u64, u64>,
    /// Maps each object's number to its size.
    pub(super) segments: BTreeMap<u64, u64>,
    /// Maps each stored range to its size.
    pub(super) event_ranges: BTreeMap<EventRange, u64>,
    /// Maps each range that a base lists to the number of the newest such base.
    pub(super) used_ranges: BTreeMap<EventRange, u64>,
    /// Maps the number of each end marker to its size.
    pub(super) ends: BTreeMap<u64, u64>,
    /// Oldest first.
    pub(super) chains: Vec<Chain>,
}

/// An inclusive range of times that can be restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestorableRange {
    pub from: Timestamp,
    pub to: Timestamp,
}

/// Consecutive segments without a gap, and the bases (full backups) on which they can be replayed.
#[derive(Debug, Clone)]
pub(super) struct Chain {
    pub(super) numbers: RangeInclusive<u64>,
    pub(super) last: Object,
    pub(super) bases: BTreeMap<u64, Object>,
}

/// Formats a time to the millisecond: `2026-03-01T08:15:00.250Z`.
pub fn format_time(at: Timestamp) -> String {
    at.to_iso().replace("0000Z", "Z")
}

/// Returns whether an error shows that an object is unusable, rather than that a request has failed.
pub(super) fn is_damage(error: &anyhow::Error) -> bool {
    let is_corrupt = |error: &io::Error| {
        error.kind() == ErrorKind::InvalidData || Errno::from_io_error(error) == Some(Errno::IO)
    };
    error.is::<Damaged>()
        || error.is::<UnknownFormat>()
        || error.downcast_ref().is_some_and(is_corrupt)
}

impl Archive {
    /// Returns the timelines, oldest first.
    ///
    /// # Errors
    /// The archive is unreadable or empty.
    pub async fn timelines(&self) -> anyhow::Result<Vec<Timeline>> {
        let timelines = self.run(|archive| archive.scan(None)).await?;
        ensure!(
            !timelines.is_empty(),
            "{self} holds no archive of `roost backup --follow`; name the folder that contains `roost-archive`, or the \
             file of a single backup"
        );
        Ok(timelines)
    }

    pub(super) fn scan(&self, only: Option<&str>) -> anyhow::Result<Vec<Timeline>> {
        let mut listed = BTreeMap::<String, Timeline>::new();
        self.list(|id, name, size| {
            if only.is_some_and(|only| only != id) {
                return;
            }
            if let Some(range) = EventRange::parse(name) {
                let timeline = listed.entry(id.to_owned()).or_default();
                timeline.event_ranges.insert(range, size);
            } else if let Some((kind @ (BASE | LOG | END), digits)) = name.split_once('-')
                && digits.len() == 10
                && let Ok(number @ 1..) = digits.parse::<u64>()
            {
                let timeline = listed.entry(id.to_owned()).or_default();
                let sizes = match kind {
                    BASE => &mut timeline.bases,
                    LOG => &mut timeline.segments,
                    _ => &mut timeline.ends,
                };
                sizes.insert(number, size);
            }
        })
        .with_context(|| format!("cannot list {self}"))?;
        let mut timelines = Vec::new();
        for (id, mut timeline) in listed {
            timeline.id = id;
            timeline.find_chains(self)?;
            timeline.find_bases(self)?;
            timelines.push(timeline);
        }
        timelines
            .sort_by_key(|timeline| timeline.chains.last().map(|chain| chain.last.footer.time));
        Ok(timelines)
    }
}

impl Timeline {
    /// Returns the stored size.
    pub fn bytes(&self) -> u64 {
        let sizes = self.bases.values().chain(self.segments.values());
        sizes.chain(self.event_ranges.values()).sum()
    }

    /// Returns the highest number of any object, or 0.
    pub(super) fn last_number(&self) -> u64 {
        let last = self
            .bases
            .keys()
            .next_back()
            .max(self.segments.keys().next_back());
        last.copied().unwrap_or(0)
    }

    /// Returns the chain that ends with the newest object.
    pub(super) fn open_chain(&self) -> Option<&Chain> {
        self.chains
            .last()
            .filter(|chain| *chain.numbers.end() == self.last_number())
    }

    /// Walks backwards, and reads only the last footer of each chain.
    fn find_chains(&mut self, archive: &Archive) -> anyhow::Result<()> {
        let mut first = u64::MAX;
        while let Some((&number, &size)) = self.segments.range(..first).next_back() {
            if first != u64::MAX && number + 1 < first {
                let missing = key(&self.id, LOG, number + 1);
                let text = match first - number - 2 {
                    0 => format!("{missing} is missing"),
                    more => format!("{missing} is missing, and {more} more after it"),
                };
                self.add_damage(first - 1, text);
            }
            let precedes_gap = self
                .chains
                .last()
                .is_some_and(|next| next.last.footer.chain_start == number + 1);
            first = number;
            let Some(last) = self.open_segment(archive, number, size)? else {
                continue;
            };
            if precedes_gap {
                let time = format_time(Timestamp(last.footer.time));
                self.gaps
                    .push(format!("after {time}: the hub no longer had the log"));
            }
            while first > last.footer.chain_start && self.segments.contains_key(&(first - 1)) {
                first -= 1;
            }
            if self.chains.is_empty() {
                self.hub.clone_from(&last.footer.hub);
            }
            self.chains.push(Chain {
                numbers: first..=number,
                last,
                bases: BTreeMap::new(),
            });
        }
        self.chains.reverse();
        self.gaps.reverse();
        Ok(())
    }

    fn find_bases(&mut self, archive: &Archive) -> anyhow::Result<()> {
        let reads = Vec::from_iter(self.bases.iter().map(|(&number, &size)| {
            let (archive, name) = (archive.clone(), key(&self.id, BASE, number));
            // A footer is small, so only the number of reads is limited.
            (0, move || Object::open(&archive, &name, size))
        }));
        let opened = ReadAhead::new(reads.into_iter());
        for (number, base) in self.bases.clone().into_keys().zip(opened) {
            if !self.segments.contains_key(&number) {
                self.add_damage(number, format!("{} is missing", key(&self.id, LOG, number)));
            }
            let mut chains = self.chains.iter_mut();
            match base {
                Ok(base) => {
                    let ranges = base.footer.ranges.iter();
                    self.used_ranges
                        .extend(ranges.map(|range| (*range, number)));
                    if let Some(chain) = chains.find(|chain| chain.numbers.contains(&number)) {
                        chain.bases.insert(number, base);
                    }
                }
                // The base was pruned after the listing.
                Err(error)
                    if error.downcast_ref().map(io::Error::kind) == Some(ErrorKind::NotFound) =>
                {
                    self.bases.remove(&number);
                }
                Err(error) if is_damage(&error) => {
                    self.add_damage(number, reasons(&error));
                    self.unusable_bases.insert(number, reasons(&error));
                }
                Err(error) => return Err(error),
            }
        }
        self.find_missing(archive)?;
        self.damage.sort();
        self.damage.dedup();
        self.ranges = self.chains.iter().filter_map(Chain::range).collect();
        Ok(())
    }

    /// Records the objects that others refer to, and that do not exist.
    fn find_missing(&mut self, archive: &Archive) -> io::Result<()> {
        let mut absent = BTreeSet::new();
        for (range, &number) in &self.used_ranges {
            if !self.event_ranges.contains_key(range) {
                absent.insert((number, range.key(&self.id)));
            }
        }
        if let Some(&number) = self.ends.keys().next_back()
            && self.segments.range(number..).next().is_none()
        {
            absent.insert((number, key(&self.id, LOG, number)));
        }
        // Pruning deletes the oldest bases first, and never the newest.
        let oldest = self.bases.keys().next().copied().unwrap_or(0);
        let bases = self.chains.iter().flat_map(|chain| chain.bases.values());
        let objects = bases.chain(self.chains.last().map(|chain| &chain.last));
        for number in objects.filter_map(|object| object.footer.newest_base) {
            if number > oldest && !self.bases.contains_key(&number) {
                absent.insert((number, key(&self.id, BASE, number)));
            }
        }
        for (number, name) in absent {
            match archive.size(&name) {
                // The object was stored during the listing.
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::NotFound => {
                    self.add_damage(number, format!("{name} is missing"));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Opens a segment, or records that it is damaged.
    fn open_segment(
        &mut self,
        archive: &Archive,
        number: u64,
        size: u64,
    ) -> anyhow::Result<Option<Object>> {
        match Object::open(archive, &key(&self.id, LOG, number), size) {
            Err(error) if error.is::<Damaged>() => {
                self.add_damage(number, error.to_string());
                Ok(None)
            }
            opened => opened.map(Some),
        }
    }

    fn add_damage(&mut self, number: u64, text: String) {
        self.last_damaged = self.last_damaged.max(number);
        self.damage.push(text);
    }
}

impl Chain {
    pub(super) fn range(&self) -> Option<RestorableRange> {
        let from = Timestamp(self.bases.values().next()?.footer.time);
        let to = Timestamp(self.last.footer.time);
        (from <= to).then_some(RestorableRange { from, to })
    }

    /// Returns the newest base that ended by `at` and that the log has reached, with its number.
    pub(super) fn base_before(&self, at: Timestamp) -> Option<(u64, &Object)> {
        let limit = at.0.min(self.last.footer.time);
        let found = self
            .bases
            .iter()
            .rfind(|(_, base)| base.footer.time <= limit);
        found.map(|(number, base)| (*number, base))
    }
}

impl fmt::Display for RestorableRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} to {}", format_time(self.from), format_time(self.to))
    }
}

impl fmt::Display for Timeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "timeline {}", self.id)?;
        writeln!(f, "  hub         {}", one_line(&self.hub))?;
        if let Some(lineage) = self.lineage() {
            writeln!(f, "  hub id      {}", lineage.id())?;
        }
        if let Some(devices) = self.devices() {
            writeln!(f, "  devices     {devices}")?;
        }
        writeln!(f, "  size        {}", indicatif::HumanBytes(self.bytes()))?;
        writeln!(f, "  bases       {}", self.bases.len())?;
        writeln!(f, "  segments    {}", self.segments.len())?;
        for range in &self.ranges {
            writeln!(f, "  restorable  {range}")?;
        }
        for gap in self.gaps.iter().chain(&self.damage) {
            writeln!(f, "  gap         {gap}")?;
        }
        if self.chains.last().and_then(Chain::range).is_none() {
            writeln!(f, "  pending     the newest segments have no complete base")?;
        }
        Ok(())
    }
}
