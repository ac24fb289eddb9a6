//! Removes a file from the hub.

use bincode::{Decode, Encode};
use roost_model::file::{FileCondition, FileName, FileRefusal};

use super::{FileOpError, FileOutcome};
use crate::context::Context;
use crate::file_rows::FileRows;

/// Deletes a file, but not its copy in an object store.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct DeleteFile {
    pub name: FileName,
    pub condition: FileCondition,
}

impl DeleteFile {
    pub(super) fn apply(self, context: &mut Context<'_>) -> Result<FileOutcome, FileOpError> {
        let mut rows = FileRows::open(&mut context.tx)?;
        let file = rows.file(&self.name)?.ok_or(FileRefusal::NotFound)?;
        if !self.condition.allows(Some(&file), None) {
            return Err(FileRefusal::ConditionNotMet.into());
        }
        rows.remove_file(&file)?;
        rows.save();
        Ok(FileOutcome::Done)
    }
}
