//! The lineage of a restored hub.

use super::{Document, DocumentKind, InvalidDocument};
use crate::lineage::{HubLineage, MAX_ANCESTORS};

impl Document for HubLineage {
    const KIND: DocumentKind = DocumentKind::HubLineage;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        if self.ids().skip(1).count() > MAX_ANCESTORS {
            let reason = format!("it lists more than {MAX_ANCESTORS} ancestors");
            return Err(InvalidDocument::Content(reason));
        }
        Ok(())
    }
}
