//! The messages of an export stream: `[version][page]` from the leader, the last page empty.

use bincode::{Decode, Encode};

/// A page of identities; an empty one ends the export.
#[derive(Debug, Default, Encode, Decode)]
pub(crate) struct ExportPage {
    pub(crate) rows: Vec<ExportRow>,
}

/// One identity's rows, as the leader stores them.
#[derive(Debug, Encode, Decode)]
pub(crate) struct ExportRow {
    pub(crate) record: Vec<u8>,
    /// `None` if the twin was never changed.
    pub(crate) twin: Option<Vec<u8>>,
}
