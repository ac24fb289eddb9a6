//! Reads the events of a view.

use std::ops::{ControlFlow, Range};

use bytes::{Bytes, BytesMut};
use roost_model::SequenceNumber;

use super::{ReadView, continue_if};
use crate::error::PartitionError;
use crate::pack::{self, Batches};
use crate::table::tail::{self, Tail};
use crate::table::{EVENT, PARTITION, event};
use crate::{chunk, page};

const READ_AHEAD_BYTES: usize = 256 << 10;
/// A page ends early if it would unpack to this many times its size.
const MAX_PAGE_RATIO: usize = 4;

impl ReadView {
    /// Returns a page with about `bytes` of the rows that begin in `range`, and the next page's start. The tail, and the
    /// rest of a pack within which `range` starts, are pages of plain batches.
    pub(crate) fn event_page(
        &self,
        range: Range<SequenceNumber>,
        bytes: usize,
    ) -> Result<(BytesMut, SequenceNumber), PartitionError> {
        let mut page = BytesMut::with_capacity(bytes + bytes / 4);
        let (mut next, mut unpacked) = (range.start, 0);
        let (from, to) = (event::suffix(range.start), event::suffix(range.end));
        let _ = self.scan(EVENT, &from, &to, false, |suffix, value| {
            if page.is_empty() && suffix != from {
                return Ok(ControlFlow::Break(()));
            }
            event::advance(&mut next, suffix, value)?;
            chunk::put_row(&mut page, EVENT.0, suffix, value);
            unpacked += pack::unpacked_len(value);
            Ok(continue_if(
                page.len().max(unpacked / MAX_PAGE_RATIO) < bytes,
            ))
        })?;
        if page.is_empty() && !range.is_empty() {
            for batch in self.batches_around(next)?.iter() {
                if batch.header.base_sequence == next && next < range.end {
                    page::push(&mut page, batch);
                    next = batch.header.next_sequence();
                }
            }
            if page.is_empty() {
                return Err(PartitionError::EventMissing(next));
            }
        }
        Ok((page, next))
    }

    /// Returns whether the stream can begin at `at`, which it cannot within a pack.
    pub(crate) fn can_begin_at(&self, at: SequenceNumber) -> Result<bool, PartitionError> {
        Ok(at <= self.row.begin || self.get(EVENT, &event::suffix(at))?.is_some())
    }

    /// Returns the batches of the row or the tail that should hold an event.
    pub(crate) fn batches_around(&self, at: SequenceNumber) -> Result<Batches, PartitionError> {
        if at >= self.tail_start {
            let mut tail = Tail::default();
            let _ = self.scan::<()>(
                PARTITION,
                &[tail::TAG],
                &[tail::TAG + 1],
                false,
                |suffix, value| {
                    tail.add_row(suffix, Bytes::copy_from_slice(value))
                        .map(ControlFlow::Continue)
                },
            )?;
            return Ok(tail.batches);
        }
        // An iterator reads a block of every file that overlaps the key. This lookup avoids it, or caches those blocks.
        let key = event::suffix(at);
        if let Some(value) = self.get(EVENT, &key)? {
            return event::decode(&key, value);
        }
        let found = self.scan(
            EVENT,
            &self.first_suffix(EVENT),
            &key,
            true,
            |suffix, value| {
                event::decode(suffix, Bytes::copy_from_slice(value)).map(ControlFlow::Break)
            },
        )?;
        found.break_value().ok_or(PartitionError::EventMissing(at))
    }

    /// Returns the batches of the first or last rows that begin in `range`, in ascending order.
    pub(crate) fn read_ahead(
        &self,
        range: &Range<SequenceNumber>,
        reverse: bool,
    ) -> Result<Batches, PartitionError> {
        let (mut batches, mut bytes) = (Vec::new(), 0);
        let (from, to) = (event::suffix(range.start), event::suffix(range.end));
        let _ = self.scan(EVENT, &from, &to, reverse, |suffix, value| {
            batches.extend_from_slice(&event::decode(suffix, Bytes::copy_from_slice(value))?);
            bytes += pack::unpacked_len(value);
            Ok(continue_if(bytes < READ_AHEAD_BYTES))
        })?;
        batches.sort_by_key(|batch| batch.header.base_sequence);
        Ok(batches.into())
    }
}
