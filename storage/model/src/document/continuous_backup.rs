//! The record that a hub is expected to have a continuous backup.

use bincode::{Decode, Encode};

use super::{Document, DocumentKind, InvalidDocument};

/// Exists if the hub has had a continuous backup, or was restored from an archive. Such a hub is reported while it has
/// no slot.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub struct ContinuousBackup;

impl Document for ContinuousBackup {
    const KIND: DocumentKind = DocumentKind::ContinuousBackup;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        Ok(())
    }
}
