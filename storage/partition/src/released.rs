//! Names of the first release that have been replaced.

use crate::reader::{DeadLetterView, Reader};

/// The former name of [`DeadLetterView`].
#[deprecated(note = "renamed to `DeadLetterView`")]
pub type KeptLetter = DeadLetterView;

impl Reader {
    /// The former name of [`Reader::needs_compaction`].
    #[deprecated(note = "renamed to `needs_compaction`")]
    pub fn owes_room(&self) -> bool {
        self.needs_compaction()
    }
}
