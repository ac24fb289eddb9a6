//! The name that the cluster's operator gave to a hub.

use bincode::{Decode, Encode};

use super::{Document, DocumentKind, InvalidDocument};
use crate::id::HubName;

/// A hub's original host name, stored before its owner first renames it. Only this name is reserved for the hub's own
/// clients, because other hubs' clients may already connect to a name that the owner chooses.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct OriginalName(String);

impl OriginalName {
    /// Creates the document.
    pub fn new(name: &HubName) -> Self {
        Self(name.as_str().to_owned())
    }

    /// Returns whether `name` is the original name.
    pub fn matches(&self, name: &HubName) -> bool {
        name.matches(&self.0)
    }
}

impl Document for OriginalName {
    const KIND: DocumentKind = DocumentKind::OriginalName;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        HubName::parse(&self.0)
            .map(drop)
            .map_err(|error| InvalidDocument::Content(error.to_string()))
    }
}
