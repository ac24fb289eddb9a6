//! How the starts of a node are told apart.
//!
//! A node may have acknowledged things until its last moment, so a data folder that is older than its last start
//! must never serve again. A count does not tell: an older copy that is started often enough has counted as far. So
//! each start that the cluster lets in has a mark, drawn by lot, and the next one names it.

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
const MARKED: Version = Version(3);

/// A start of a node, as it tells the cluster of it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode)]
pub struct Start {
    /// How often the data folder was opened, this time included; zero before the first time.
    pub incarnation: Incarnation,
    /// Drawn anew once the cluster has let a start in; the same until then. Zero: unknown.
    pub mark: u64,
    /// The mark of the last start that was let in, as far as the folder knows; zero before there was one.
    pub after: u64,
}

/// The marks that the data folder stores.
#[derive(Debug, Default, Encode, Decode)]
struct Row {
    mark: u64,
    /// The last mark of which the node knows that it was let in.
    let_in: u64,
}

// === impl Start ===

impl Start {
    /// The start of a node that opens its folder for this time.
    pub(crate) fn next(
        store: &StateStore,
        incarnation: Incarnation,
    ) -> Result<Start, StorageError> {
        let mut row = read(store)?;
        if row.mark == row.let_in {
            row.mark = rand::random_range(1..=u64::MAX);
            write(store, &row)?;
        }
        Ok(Start {
            incarnation,
            mark: row.mark,
            after: row.let_in,
        })
    }

    /// Remembers that the cluster has let this start in.
    pub(crate) fn let_in(&self, store: &StateStore) -> Result<(), StorageError> {
        let row = Row {
            mark: self.mark,
            let_in: self.mark,
        };
        write(store, &row)
    }

    /// Whether the folder of this start has seen the last start that the cluster knows of.
    pub(crate) fn continues(&self, known: &Start) -> bool {
        let seen = known.mark == 0 || known.mark == self.mark || known.mark == self.after;
        seen && self.incarnation > known.incarnation
    }
}

impl Decode<Version> for Start {
    fn decode<D: Decoder<Context = Version>>(decoder: &mut D) -> Result<Start, DecodeError> {
        let marked = *decoder.context() >= MARKED;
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

fn read(store: &StateStore) -> Result<Row, StorageError> {
    let bytes = store.get(roost_partition::META_TABLE, ROW)?;
    let row = bytes.map(|bytes| codec::decode::<Row>(ROW_VERSION, &bytes));
    Ok(row.transpose()?.map(|(_, row)| row).unwrap_or_default())
}

/// On disk when this returns.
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
