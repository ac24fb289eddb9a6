//! The stored form of a hub's OpenID Connect issuers.

use super::{Document, DocumentKind, InvalidDocument};
use crate::oidc::UserDirectory;

impl Document for UserDirectory {
    const KIND: DocumentKind = DocumentKind::UserDirectory;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        self.check()
            .map_err(|error| InvalidDocument::Content(error.to_string()))
    }
}
