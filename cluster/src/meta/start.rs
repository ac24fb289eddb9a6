//! Detects a node that starts from a stale copy of its data.
//!
//! A data folder older than the node's last start may lack acknowledged writes, and must never serve again. A counter
//! cannot detect that, because an old copy catches up if it is started often enough. So each admitted start has a
//! random mark, which the next start must present.

use bincode::de::Decoder;
use bincode::error::DecodeError;
use bincode::{Decode, Encode};
use roost_engine::{Batch, StateStore};
use roost_model::Incarnation;
use roost_model::codec::{self, Version};

use crate::storage_error::StorageError;

const ROW: &[u8] = b"start";
const ROW_VERSION: u8 = 1;
/// The first layout of the meta state that has marks.
const FIRST_VERSION_WITH_MARKS: Version = Version(3);

/// One start of a node, as announced to the cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode)]
pub struct Start {
    /// How often the data folder was opened, this time included; zero before the first time.
    pub incarnation: Incarnation,
    /// A random value, reused across restarts until the cluster admits a start with it. Zero if unknown.
    pub mark: u64,
    /// The mark of the last admitted start that the folder has recorded; zero if there is none.
    pub after: u64,
}

/// The marks that the data folder stores.
#[derive(Debug, Default, Encode, Decode)]
struct Row {
    mark: u64,
    /// The last mark known to have been admitted.
    admitted: u64,
}

// === impl Start ===

impl Start {
    /// Creates the start for `incarnation`, persisting a new mark if the previous one was admitted.
    pub(crate) fn next(
        store: &StateStore,
        incarnation: Incarnation,
    ) -> Result<Start, StorageError> {
        let mut row = read(store)?;
        if row.mark == row.admitted {
            row.mark = rand::random_range(1..=u64::MAX);
            write(store, &row)?;
        }
        Ok(Start {
            incarnation,
            mark: row.mark,
            after: row.admitted,
        })
    }

    /// Records on disk that the cluster has admitted this start.
    pub(crate) fn mark_admitted(&self, store: &StateStore) -> Result<(), StorageError> {
        let row = Row {
            mark: self.mark,
            admitted: self.mark,
        };
        write(store, &row)
    }

    /// Returns whether this start directly follows `last_admitted`, the last one that the cluster admitted.
    pub(crate) fn continues(&self, last_admitted: &Start) -> bool {
        let has_matching_mark = last_admitted.mark == 0
            || last_admitted.mark == self.mark
            || last_admitted.mark == self.after;
        has_matching_mark && self.incarnation > last_admitted.incarnation
    }

    /// Returns whether the cluster has admitted a start that this folder has not seen, and so will refuse this one.
    ///
    /// `admitted` holds the last start that each of several replicas knows. A replica that lags reports an earlier
    /// start, which is no conflict, so a start counts only if it is certainly later than the folder's last one.
    pub(crate) fn is_outdated(&self, admitted: &[Start]) -> bool {
        let previous = admitted.iter().find(|start| start.mark == self.after);
        let is_later = |start: &Start| {
            self.after == 0
                || start.after == self.after
                || start.incarnation >= self.incarnation
                || previous.is_some_and(|previous| start.incarnation > previous.incarnation)
        };
        let conflicts = |start: &Start| start != self && !self.continues(start);
        admitted
            .iter()
            .any(|start| is_later(start) && conflicts(start))
    }
}

impl Decode<Version> for Start {
    fn decode<D: Decoder<Context = Version>>(decoder: &mut D) -> Result<Start, DecodeError> {
        let marked = *decoder.context() >= FIRST_VERSION_WITH_MARKS;
        let mut start = Start {
            incarnation: Decode::decode(decoder)?,
            ..Start::default()
        };
        if marked {
            start.mark = Decode::decode(decoder)?;
            start.after = Decode::decode(decoder)?;
        }
        Ok(start)
    }
}

bincode::impl_borrow_decode_with_context!(Start, Version);

/// Decodes the layout with marks, as calls between nodes carry it.
impl Decode<()> for Start {
    fn decode<D: Decoder<Context = ()>>(decoder: &mut D) -> Result<Start, DecodeError> {
        Decode::decode(&mut decoder.with_context(FIRST_VERSION_WITH_MARKS))
    }
}

bincode::impl_borrow_decode_with_context!(Start, ());

fn read(store: &StateStore) -> Result<Row, StorageError> {
    let bytes = store.get(roost_partition::META_TABLE, ROW)?;
    let row = bytes.map(|bytes| codec::decode::<Row>(ROW_VERSION, &bytes));
    Ok(row.transpose()?.map(|(_, row)| row).unwrap_or_default())
}

/// Writes the row and flushes it to disk.
fn write(store: &StateStore, row: &Row) -> Result<(), StorageError> {
    let mut batch = Batch::default();
    batch.put(
        roost_partition::META_TABLE,
        ROW,
        &codec::encode(ROW_VERSION, row),
    );
    store.write(batch)?;
    Ok(store.flush()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn start(incarnation: u64, mark: u64, after: u64) -> Start {
        Start {
            incarnation: Incarnation(incarnation),
            mark,
            after,
        }
    }

    #[test]
    fn a_start_is_outdated_only_by_one_that_its_folder_lacks() {
        let [first, second, third, fourth] = [1, 2, 3, 4].map(|n| start(n, n, n - 1));
        let never = Start::default();
        for (current, admitted, is_outdated) in [
            (first, [never, never], false),
            (fourth, [fourth, third], false),
            // Both replicas are behind.
            (fourth, [first, second], false),
            // The node stopped before it had recorded its admission.
            (start(5, 4, 3), [third, fourth], false),
            // An empty folder, at its first and at a later start.
            (start(1, 9, 0), [never, first], true),
            (start(7, 9, 0), [third, never], true),
            // A copy from the second start, before and after its replica has caught up.
            (start(3, 9, 2), [second, fourth], true),
            (start(7, 9, 2), [second, fourth], true),
            (start(7, 9, 2), [third, first], true),
        ] {
            assert_eq!(current.is_outdated(&admitted), is_outdated, "{current:?}");
        }
    }
}
