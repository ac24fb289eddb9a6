//! Finds and reads the base (a full backup) and the log segments that are needed to restore a given time.

mod preview;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::Path;
use std::rc::Rc;

use anyhow::{Context, bail, ensure};
use roost_cluster::{HubRecord, HubRecordReader};
use roost_model::file::FilePiece;
use roost_model::{PartitionId, Timestamp};
use roost_partition::{LogPage, PartitionBackup};

use super::event_range::EventRange;
use super::object::{self, Damaged, LOG, Object, decode, decode_body};
use super::range_reader::{RANGE_REMEDY, UnusableRange, read_range};
use super::select::{RestoreTime, select, warn_of_other_hub};
use super::store::Archive;
use super::timeline::{Chain, Timeline, format_time, is_damage};
use crate::backup::{Backup, Found, FrameReader, Kind, read_frames_with_context};
use crate::output::{Bar, reasons};

/// The objects that a restore to one time reads.
#[derive(Debug, Clone)]
pub struct RestorePlan {
    pub at: Timestamp,
    pub timeline: String,
    /// The timeline's id and hub. For `latest`, also its number of devices.
    pub label: String,
    /// Set if `latest` may have selected another hub than was meant.
    pub warning: Option<String>,
    /// The stored size of the base and the segments.
    pub bytes: u64,
    /// Whether a damaged range is left out, with the older events of its partition, instead of failing its base.
    pub skips_damaged_events: bool,
    range_sizes: BTreeMap<EventRange, u64>,
    pub(super) archive: Archive,
    base: Object,
    /// The number and size of each segment.
    segments: Vec<(u64, u64)>,
    /// Hub records that were captured after this time are not restored.
    records_until: Timestamp,
    /// The bases that can replace `base`, with their numbers. Oldest first.
    older_bases: Vec<(u64, Object)>,
    /// The number and size of each segment from the oldest of those bases up to `base`.
    older_segments: Vec<(u64, u64)>,
    /// Why each newer base was passed over.
    skipped_bases: Vec<String>,
    /// The number and size of the last planned segment, in which a file may begin, and of all that follow it.
    pub(super) later_segments: Vec<(u64, u64)>,
    /// The bases after `base`. Oldest first.
    pub(super) later_bases: Vec<Object>,
}

/// The context of an error that is caused by a base, rather than by the code that consumes it.
#[derive(Debug, thiserror::Error)]
#[error("cannot use {0}")]
struct UnusableBase(String);

/// An item read from an archive's log segments.
#[derive(Debug)]
pub enum LogItem {
    /// The hub's record after a change.
    Hub(Box<HubRecord>),
    /// The first hub record captured after the restore time. Reported only if it may contain changes made before that
    /// time.
    LaterHub(Box<HubRecord>),
    /// A piece of a file. A file precedes the log page that commits it, unless it was unreadable at that point. A file
    /// may be repeated.
    File(PartitionId, FilePiece),
    /// A partition's next entries.
    Page(PartitionId, LogPage),
}

struct CountingReader {
    input: Box<dyn Read>,
    count: Rc<Cell<u64>>,
}

impl Archive {
    /// Plans a restore.
    ///
    /// # Errors
    /// The time cannot be restored exactly, or is in several timelines. The error lists the valid ranges.
    pub async fn resolve(
        &self,
        at: RestoreTime,
        timeline: Option<&str>,
    ) -> anyhow::Result<RestorePlan> {
        let timelines = self.timelines().await?;
        let timeline_id = timeline.map(str::to_owned);
        self.run(move |archive| {
            let (timeline, chain) = select(archive, &timelines, at, timeline_id.as_deref())?;
            let mut plan = RestorePlan::new(archive, timeline, chain, at)?;
            plan.count_bytes();
            if at == RestoreTime::Latest && timeline_id.is_none() {
                plan.warning = warn_of_other_hub(timeline, &timelines);
            }
            Ok(plan)
        })
        .await
    }
}

impl RestorePlan {
    fn new(
        archive: &Archive,
        timeline: &Timeline,
        chain: &Chain,
        time: RestoreTime,
    ) -> anyhow::Result<Self> {
        let (at, records_until) = match time {
            RestoreTime::Latest => (Timestamp(chain.last.footer.time), Timestamp::MAX),
            RestoreTime::At(at) => (at, at),
        };
        let (first, base) = chain
            .base_before(at)
            .context("no base ended before that time")?;
        let segments = timeline.segments.range(first..=*chain.numbers.end());
        let mut segments = Vec::from_iter(segments.map(|(number, size)| (*number, *size)));
        // Finds the first segment that reaches `at`. A damaged one only makes the plan longer than necessary.
        let mut low = 0;
        while low + 1 < segments.len() {
            let middle = low.midpoint(segments.len() - 1);
            let (number, size) = segments[middle];
            match Object::open(archive, &object::key(&timeline.id, LOG, number), size) {
                Ok(segment) if segment.footer.time >= at.0 => segments.truncate(middle + 1),
                Err(error) if !error.is::<Damaged>() => return Err(error),
                _ => low = middle + 1,
            }
        }
        let older_bases = chain.bases.range(..first);
        let older_segments = timeline.segments.range(*chain.numbers.start()..first);
        let last = segments.last().map_or(first, |(number, _)| *number);
        let skipped_bases = timeline.unusable_bases.range(first..=last);
        let later_segments = timeline.segments.range(last..);
        let chains = timeline.chains.iter();
        let later_bases = chains.flat_map(|chain| chain.bases.range(first + 1..));
        Ok(Self {
            at,
            timeline: timeline.id.clone(),
            label: timeline.label(time),
            warning: None,
            bytes: 0,
            skips_damaged_events: false,
            range_sizes: timeline.event_ranges.clone(),
            archive: archive.clone(),
            base: base.clone(),
            segments,
            records_until,
            older_bases: Vec::from_iter(older_bases.map(|(number, base)| (*number, base.clone()))),
            older_segments: Vec::from_iter(older_segments.map(|(number, size)| (*number, *size))),
            skipped_bases: Vec::from_iter(skipped_bases.map(|(_, reason)| reason.clone())),
            later_segments: Vec::from_iter(later_segments.map(|(number, size)| (*number, *size))),
            later_bases: Vec::from_iter(later_bases.map(|(_, base)| base.clone())),
        })
    }

    /// Calls `attempt` with this plan. Whenever it fails because [`RestorePlan::read_base`] cannot use the base, prints
    /// a warning and calls it again with the plan for the next older base. Blocks.
    ///
    /// Damage may be found at the very end of a base, so `attempt` must discard what an earlier call has read.
    ///
    /// # Errors
    /// The last error of `attempt`.
    pub fn try_bases<T>(
        &self,
        key: Option<&Path>,
        mut attempt: impl FnMut(&Self) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let mut plan = self.clone();
        loop {
            for reason in std::mem::take(&mut plan.skipped_bases) {
                Bar::bytes(None).note(&format!(
                    "warning: {reason}; falling back on the older {}",
                    plan.base.footer.key
                ));
            }
            let error = match attempt(&plan) {
                Err(error) if error.is::<UnusableBase>() || error.is::<UnusableRange>() => error,
                result => return result,
            };
            if let Some(unusable) = error.downcast_ref::<UnusableRange>() {
                plan.older_bases
                    .retain(|(_, base)| !base.footer.ranges.contains(&unusable.range));
            }
            // With a wrong key or an unreachable store, every other base would fail too.
            if !plan.can_read_last_segment(key) || !plan.use_older_base() {
                return Err(error);
            }
            plan.skipped_bases.push(reasons(&error));
        }
    }

    fn can_read_last_segment(&self, key: Option<&Path>) -> bool {
        self.segments.last().is_some_and(|&(number, size)| {
            let name = object::key(&self.timeline, LOG, number);
            Object::open(&self.archive, &name, size)
                .is_ok_and(|segment| decode(&segment, key).is_ok())
        })
    }

    /// Switches to the next older base. Returns `false` if there is none.
    fn use_older_base(&mut self) -> bool {
        let Some((first, base)) = self.older_bases.pop() else {
            return false;
        };
        let start = self
            .older_segments
            .partition_point(|(number, _)| *number < first);
        let mut segments = self.older_segments.split_off(start);
        segments.append(&mut self.segments);
        self.base = base;
        self.segments = segments;
        self.count_bytes();
        true
    }

    fn count_bytes(&mut self) {
        self.bytes = self.base_bytes() + self.segments.iter().map(|(_, size)| size).sum::<u64>();
    }

    /// Passes everything in the base to `visit`, and the number of stored bytes read to `progress`. Blocks.
    ///
    /// # Errors
    /// The base is unreadable, damaged or cannot be decrypted, or `visit` fails.
    pub fn read_base(
        &self,
        key: Option<&Path>,
        progress: impl Fn(u64),
        mut visit: impl FnMut(Found) -> anyhow::Result<()>,
    ) -> anyhow::Result<Backup> {
        let unusable = || UnusableBase(self.base.footer.key.clone());
        let count = Rc::new(Cell::new(0));
        let body = CountingReader {
            input: self.base.body(),
            count: Rc::clone(&count),
        };
        let input = decode_body(body, &self.base.footer, key).with_context(unusable)?;
        let on_frame = |_| progress(count.get());
        let mut base = read_frames_with_context(input, unusable, on_frame, |_| Ok(()), &mut visit)?;
        let mut position = self.base.size;
        let mut skipped = Vec::new();
        for &range in &self.base.footer.ranges {
            match read_range(
                &self.archive,
                &self.timeline,
                range,
                key,
                &mut base,
                &mut visit,
            ) {
                Err(error) if error.is::<UnusableRange>() && self.is_damaged(range) => {
                    if !self.skips_damaged_events {
                        return Err(error.context(format!(
                            "events are damaged or missing (see --skip-damaged-events); {RANGE_REMEDY}"
                        )));
                    }
                    skipped.push((range, error));
                }
                read => read?,
            }
            position += self.range_sizes.get(&range).copied().unwrap_or(0);
            progress(position);
        }
        for (range, error) in skipped.into_iter().rev() {
            let partition = base.partitions.get(usize::from(range.partition));
            let mut older_bases = self.older_bases.iter();
            let can_fall_back = older_bases.any(|(_, older)| !older.footer.ranges.contains(&range));
            if can_fall_back && !partition.is_some_and(PartitionBackup::is_exact) {
                return Err(error.context("an exact replay needs the newest events of the base"));
            }
            Bar::bytes(None).note(&format!(
                "warning: {}; leaving out the events of partition {} before {}",
                reasons(&error),
                range.partition,
                range.end
            ));
        }
        Ok(base)
    }

    /// Tells damage from a wrong key or a failed request.
    fn is_damaged(&self, range: EventRange) -> bool {
        Object::find(&self.archive, &range.key(&self.timeline))
            .and_then(|object| object.check())
            .is_err_and(|error| is_damage(&error))
    }

    /// Passes the log to `visit`. Its entries may begin before the base and end after the planned time. Blocks.
    ///
    /// # Errors
    /// A segment is unreadable, damaged or from another archive, or `visit` fails.
    pub fn read_log(
        &self,
        key: Option<&Path>,
        progress: impl Fn(u64),
        mut visit: impl FnMut(LogItem) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        let base_time = self.base.footer.time;
        // The first segment may begin inside a file, in which case the base contains that file.
        let mut has_file_begun = false;
        // Whether the writer has checked the hub's revision since the planned time.
        let mut is_record_checked = false;
        let mut filter = |item: LogItem| {
            has_file_begun |= matches!(item, LogItem::File(_, FilePiece::Begin(_)));
            match &item {
                LogItem::Hub(hub) if hub.at.0 < base_time => Ok(()),
                LogItem::Hub(hub) if hub.at > self.records_until => {
                    if std::mem::replace(&mut is_record_checked, true) {
                        return Ok(());
                    }
                    visit(LogItem::LaterHub(hub.clone()))
                }
                LogItem::Page(_, page) => {
                    is_record_checked |= page.replicated_at >= Some(self.at);
                    visit(item)
                }
                LogItem::File(..) if !has_file_begun => Ok(()),
                _ => visit(item),
            }
        };
        let mut position = self.base_bytes();
        let mut previous: Option<Object> = None;
        let opened = Object::read_ahead(&self.archive, &self.timeline, self.segments.clone());
        for (&(number, size), segment) in self.segments.iter().zip(opened) {
            let name = object::key(&self.timeline, LOG, number);
            let error_context = || match previous.as_ref().map(|segment| segment.footer.time) {
                Some(time) if time >= base_time => format!(
                    "cannot use {name} (the last restorable time is {})",
                    format_time(Timestamp(time))
                ),
                _ => format!(
                    "cannot use {name} (no time from {} on is restorable with this base)",
                    format_time(Timestamp(base_time))
                ),
            };
            let segment = segment.with_context(error_context)?;
            if let Some(previous) = &previous {
                segment
                    .require_follows(previous)
                    .with_context(error_context)?;
            }
            read_segment(&segment, key, &mut filter).with_context(error_context)?;
            position += size;
            progress(position);
            if segment.footer.time >= self.at.0 {
                return Ok(());
            }
            previous = Some(segment);
        }
        bail!("{} changed while it was read", self.archive)
    }
}

/// Decodes a segment, and checks that it has exactly the entries that its footer lists.
pub(super) fn read_segment(
    segment: &Object,
    key: Option<&Path>,
    mut visit: impl FnMut(LogItem) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut frames = FrameReader::new(decode(segment, key)?)?;
    let mut records = HubRecordReader::default();
    let mut positions = segment.footer.after.clone();
    while let Some(frame) = frames.next()? {
        let id = frame.partition;
        let position = positions
            .get_mut(usize::from(id.get()))
            .with_context(|| format!("its hub has no partition {id}"))?;
        match frame.kind {
            Kind::Hub => {
                if let Some(hub) = records.push(&frame.payload)? {
                    hub.validate()?;
                    visit(LogItem::Hub(Box::new(hub)))?;
                }
            }
            Kind::Files => {
                let piece =
                    FilePiece::decode(frame.payload).context("a file chunk is malformed")?;
                visit(LogItem::File(id, piece))?;
            }
            Kind::Log => {
                let page = LogPage::decode(&frame.payload)?;
                *position = advance(*position, &page)?;
                visit(LogItem::Page(id, page))?;
            }
            _ => bail!("it is not a log segment"),
        }
    }
    ensure!(
        positions == segment.footer.through,
        "its entries do not match its footer"
    );
    Ok(())
}

/// Returns the last index after `page`, which must continue `position`.
pub(super) fn advance(position: u64, page: &LogPage) -> anyhow::Result<u64> {
    page.entries.iter().try_fold(position, |last, entry| {
        let index = entry.position.index;
        ensure!(
            last.checked_add(1) == Some(index),
            "entry {index} follows entry {last}"
        );
        Ok(index)
    })
}

impl Read for CountingReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let length = self.input.read(out)?;
        self.count.set(self.count.get() + length as u64);
        Ok(length)
    }
}
