//! Reads the pages of a copy.

use std::ops::{ControlFlow, Range};

use bytes::Bytes;
use roost_model::{SequenceNumber, codec};

use super::held::{CopyPlan, HeldEvents};
use crate::chunk::{self, Sequence};
use crate::error::PartitionError;
use crate::read_view::ReadView;
use crate::table::PARTITION;
use crate::table::window::{self, Window};

#[derive(Debug)]
pub(crate) struct EventSender {
    /// `None` once it is sent.
    plan: Option<CopyPlan>,
    /// The events that remain to be sent, last first.
    ranges: Vec<Range<SequenceNumber>>,
}

impl EventSender {
    /// Plans the copy of a view whose other rows have about `other_bytes`.
    pub(crate) fn new(
        view: &ReadView,
        held: &HeldEvents,
        other_bytes: u64,
    ) -> Result<Self, PartitionError> {
        let events = view.sealed_events();
        let reused = held.shared_with(view)?;
        let kept = held.range().filter(|_| reused.is_some());
        let mut plan = CopyPlan {
            older: events.start..kept.map_or(events.start, |kept| kept.start.max(events.start)),
            reused,
            reused_bytes: 0,
            total_bytes: view.bytes_before(events.end)? + other_bytes,
            events,
        };
        plan.reused_bytes = view
            .bytes_before(plan.first())?
            .saturating_sub(view.bytes_before(plan.older.end)?);
        let mut ranges = vec![plan.first()..plan.events.end, plan.older.clone()];
        ranges.pop_if(|older| Range::is_empty(older));
        Ok(Self {
            plan: Some(plan),
            ranges,
        })
    }

    /// Returns the plan, and then at least one page. A page has about `bytes` of events, and the windows of the index
    /// that end within them or at either side.
    pub(crate) fn next_chunk(
        &mut self,
        view: &ReadView,
        sequence: &mut Sequence,
        bytes: usize,
    ) -> Result<Option<Bytes>, PartitionError> {
        if let Some(plan) = self.plan.take() {
            return Ok(Some(
                sequence.plan(&codec::encode(CopyPlan::VERSION, &plan)),
            ));
        }
        let Some(Range { start: first, end }) = self.ranges.pop() else {
            return Ok(None);
        };
        let (mut page, next) = view.event_page(first..end, bytes)?;
        let (from, to) = (window::suffix(first), window::suffix(next.next()));
        let _ = view.scan::<()>(PARTITION, &from, &to, false, |suffix, value| {
            for suffix in Window::decode(suffix, value)?.suffixes() {
                let value = view.get(PARTITION, &suffix)?.ok_or_else(window::corrupt)?;
                chunk::put_row(&mut page, PARTITION.0, &suffix, &value);
            }
            Ok(ControlFlow::Continue(()))
        })?;
        self.ranges.extend((next < end).then_some(next..end));
        Ok(Some(sequence.events(&page)))
    }
}
