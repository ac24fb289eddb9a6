//! Unsettled deliveries of a session, by id.

use std::collections::BTreeMap;

use crate::codec::SequenceNo;
use crate::codec::performative::Disposition;
use crate::engine::id::LinkId;

/// Deliveries, each with its link and a `T`.
///
/// Deliveries of detached links are deleted lazily, so callers check the link of an entry. An index by link would
/// cost every message a second insertion and removal.
#[derive(Debug, Default)]
pub(in crate::engine) struct Unsettled<T> {
    deliveries: BTreeMap<SequenceNo, (LinkId, T)>,
    /// The number of entries that the last sweep kept.
    survivors: usize,
}

impl<T> Unsettled<T> {
    pub(in crate::engine) fn insert(&mut self, id: SequenceNo, link: LinkId, value: T) {
        self.deliveries.insert(id, (link, value));
    }

    /// Removes a delivery. Returns `false` if it is unknown.
    pub(in crate::engine) fn remove(&mut self, id: SequenceNo) -> bool {
        self.deliveries.remove(&id).is_some()
    }

    /// Returns whether a disposition names any of the deliveries.
    pub(in crate::engine) fn overlaps(&self, disposition: &Disposition) -> bool {
        self.first_in(disposition).is_some()
    }

    /// Removes the first of the deliveries that a disposition names.
    pub(in crate::engine) fn pop(
        &mut self,
        disposition: &Disposition,
    ) -> Option<(SequenceNo, LinkId, T)> {
        let id = self.first_in(disposition)?;
        let (link, value) = self.deliveries.remove(&id)?;
        Some((id, link, value))
    }

    /// Deletes the deliveries of detached links if the table has doubled since the last sweep. The amortized cost is at
    /// most two visited entries per insertion.
    pub(super) fn sweep(&mut self, mut is_attached: impl FnMut(LinkId) -> bool) {
        if self.deliveries.len() >= 2 * self.survivors {
            self.deliveries.retain(|_, (link, _)| is_attached(*link));
            self.survivors = self.deliveries.len();
        }
    }

    #[cfg(test)]
    pub(in crate::engine) fn is_empty(&self) -> bool {
        self.deliveries.is_empty()
    }

    fn first_in(&self, disposition: &Disposition) -> Option<SequenceNo> {
        let first = disposition.first;
        let span = disposition.last.unwrap_or(first).since(first);
        let next = self.deliveries.range(first..).next();
        // Ids wrap around.
        let (id, _) = next.or_else(|| self.deliveries.first_key_value())?;
        (0..=span).contains(&id.since(first)).then_some(*id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_churn_takes_amortized_constant_time_and_bounded_memory() {
        let attached = LinkId::for_test(0);
        let mut unsettled = Unsettled::default();
        for id in 0..100 {
            unsettled.insert(SequenceNo(id), attached, ());
        }
        let mut visited = 0;
        for id in 100..1_000 {
            unsettled.insert(SequenceNo(id), LinkId::for_test(id), ());
            unsettled.sweep(|link| {
                visited += 1;
                link == attached
            });
            assert!((100..200).contains(&unsettled.deliveries.len()));
        }
        assert!(visited <= 2_000, "{visited}");
    }
}
