//! Finds the events that two replicas share.
//!
//! Sequence numbers can repeat after a restore or a rollback, so content is compared. Each batch holds its enqueue time
//! and its senders' connection epochs, so histories that have diverged never become equal again. Two streams that agree
//! just before some point therefore agree everywhere before it, and the comparison need not grow with the data.

use std::ops::{ControlFlow, Range};

use bincode::{Decode, Encode};
use roost_engine::SeededSiteBug;
use roost_model::{BatchHeader, SequenceNumber};

use crate::digest::Digest;
use crate::error::PartitionError;
use crate::pack;
use crate::read_view::{ReadView, add_row, continue_if};
use crate::table::window::{self, Window};
use crate::table::{EVENT, PARTITION, event};

/// The size of the records that a probe covers.
const PROBE_BYTES: usize = 64 << 10;

/// Describes the events that a receiver has. The default describes none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct HeldEvents {
    range: Option<Range<SequenceNumber>>,
    /// The points from which a copy could continue, newest first and at doubling distances.
    probes: Vec<Probe>,
    /// Whether a copy can also add events before the range.
    accepts_older: bool,
}

/// A hash of the batches just before a point in the stream.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(super) struct Probe {
    pub(super) range: Range<SequenceNumber>,
    digest: u64,
    /// Whether a window of the index ends at that point. A trim can close a window without adding an event.
    pub(super) ends_window: bool,
}

/// The first chunk of a copy.
#[derive(Debug, Encode, Decode)]
pub(super) struct CopyPlan {
    /// The sender's events.
    pub(super) events: Range<SequenceNumber>,
    /// The events before those that the receiver keeps. They are sent first.
    pub(super) older: Range<SequenceNumber>,
    /// The end of the events that the receiver keeps.
    pub(super) reused: Option<Probe>,
    /// Estimates of uncompressed sizes.
    pub(super) reused_bytes: u64,
    pub(super) total_bytes: u64,
}

impl HeldEvents {
    /// Describes the events of `view`. If the replica serves those up to `own_end`, a copy can only add later ones.
    pub(crate) fn read(
        view: &ReadView,
        own_end: Option<SequenceNumber>,
    ) -> Result<Self, PartitionError> {
        let range = view.sealed_events();
        let min_end = own_end.unwrap_or(range.start);
        let mut ends = vec![range.end];
        let mut count = 0_u64;
        let (from, to) = (window::suffix(min_end), window::suffix(range.end));
        let _ = view.scan::<()>(PARTITION, &from, &to, true, |suffix, value| {
            count += 1;
            if count.is_power_of_two() {
                ends.push(Window::decode(suffix, value)?.range.end);
            }
            Ok(ControlFlow::Continue(()))
        })?;
        ends.push(min_end);
        ends.dedup();
        ends.retain(|end| *end > range.start);
        let probes = ends.iter().map(|end| Probe::read(view, range.start..*end));
        Ok(Self {
            probes: probes.collect::<Result<_, _>>()?,
            range: Some(range),
            accepts_older: own_end.is_none(),
        })
    }

    /// Returns the sequence numbers of the events, unless there are none.
    pub fn range(&self) -> Option<Range<SequenceNumber>> {
        self.range.clone().filter(|range| !range.is_empty())
    }

    /// Returns the newest point up to which the held events are those of `view`.
    pub(super) fn shared_with(&self, view: &ReadView) -> Result<Option<Probe>, PartitionError> {
        if let Some(held) = self.range()
            && (self.accepts_older || held.start <= view.sealed_events().start)
            && view.can_begin_at(held.start)?
        {
            // A receiver makes about twenty probes for a billion events.
            for probe in self.probes.iter().take(64) {
                if let Some(own) = probe.find_in(view)?
                    && (own.ends_window || !probe.ends_window)
                {
                    return Ok(Some(own));
                }
            }
        }
        Ok(None)
    }
}

impl Probe {
    /// Hashes the last batches that begin in `range`.
    fn read(view: &ReadView, range: Range<SequenceNumber>) -> Result<Self, PartitionError> {
        let mut digest = Digest::default();
        let (mut start, mut bytes) = (range.end, 0);
        let (from, to) = (event::suffix(range.start), event::suffix(range.end));
        let _ = view.scan(EVENT, &from, &to, true, |suffix, value| {
            add_row(&mut digest, EVENT, suffix, value);
            start = event::decode_header(suffix, value)?.base_sequence;
            bytes += pack::unpacked_len(value).saturating_sub(BatchHeader::LEN);
            Ok(continue_if(bytes < PROBE_BYTES))
        })?;
        Ok(Self {
            range: start..range.end,
            digest: digest.finish(),
            ends_window: view.get(PARTITION, &window::suffix(range.end))?.is_some(),
        })
    }

    /// Returns the probe of `view` for the same batches, if it has them.
    pub(super) fn find_in(&self, view: &ReadView) -> Result<Option<Self>, PartitionError> {
        let (range, events) = (self.range.clone(), view.sealed_events());
        if range.is_empty() || range.start < events.start || events.end < range.end {
            return Ok(None);
        }
        let own = Self::read(view, range)?;
        Ok((own.digest == self.digest || SeededSiteBug::UncomparedRange.is_in()).then_some(own))
    }
}

impl CopyPlan {
    pub(super) const VERSION: u8 = 1;

    /// Returns the first event after those that the receiver keeps.
    pub(super) fn first(&self) -> SequenceNumber {
        self.reused
            .as_ref()
            .map_or(self.events.start, |probe| probe.range.end)
    }
}
