//! Released items that have been replaced.

pub(crate) mod command;
pub(crate) mod outcome;

use self::command::Command;
use self::outcome::{Answer, Outcome};
use crate::error::PartitionError;
use crate::operation::Operation;
use crate::partition::Partition;
use crate::position::{Payload, Position};
use crate::reader::{DeadLetterView, Reader};

/// The former name of [`DeadLetterView`].
#[deprecated(note = "renamed to `DeadLetterView`")]
pub type KeptLetter = DeadLetterView;

impl Partition {
    /// Applies entries in order, and returns the outcomes of each. Entries at or below the applied position are skipped.
    ///
    /// Refusals are outcomes. How entries are grouped into calls does not affect the stored data.
    ///
    /// # Errors
    /// Fails on an unreadable entry, a gap in the log, corrupt rows or a database error. The replica then stops:
    /// every later call fails with [`PartitionError::Stopped`], until [`Partition::adopt`] or a new
    /// [`Partition::open`].
    pub fn apply(
        &mut self,
        entries: Vec<(Position, Payload)>,
    ) -> Result<Vec<Answer>, PartitionError> {
        let applied = self.apply_entries(entries)?.into_iter();
        Ok(applied
            .map(|results| results.into_iter().map(Outcome::from).collect())
            .collect())
    }
}

impl Reader {
    /// Strips unchanged sections of exported twins from `commands`, so that reimporting an export is idempotent.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn leave_out_unchanged(&self, commands: &mut [Command]) -> Result<(), PartitionError> {
        let mut operations = Vec::from_iter(commands.iter().cloned().map(Operation::from));
        self.strip_unchanged_twins(&mut operations)?;
        for (command, operation) in commands.iter_mut().zip(operations) {
            *command = operation.into();
        }
        Ok(())
    }

    /// Returns the size of the stored twin that a command would rewrite or delete.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn twin_bytes_touched(&self, command: &Command) -> Result<usize, PartitionError> {
        self.affected_twin_bytes(&command.clone().into())
    }

    /// The former name of [`Reader::needs_compaction`].
    #[deprecated(note = "renamed to `needs_compaction`")]
    pub fn owes_room(&self) -> bool {
        self.needs_compaction()
    }
}
