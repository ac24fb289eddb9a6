//! The stored form of a hub's OpenID Connect issuers, and of the users who have signed in.

use super::{Document, DocumentKind, InvalidDocument};
use crate::codec::{self, CodecError};
use crate::oidc::{KnownUsers, UserDirectory};

/// Version 2 appends the names of the issuers that allow ID tokens. It is written only if there are any.
impl Document for UserDirectory {
    const KIND: DocumentKind = DocumentKind::UserDirectory;
    const VERSION: u8 = 2;

    fn encode_stored(&self) -> Vec<u8> {
        let issuers = self.issuers.iter();
        let allowing = issuers.filter(|(_, issuer)| issuer.settings.allows_id_tokens);
        let names = Vec::from_iter(allowing.map(|(name, _)| name));
        if names.is_empty() {
            codec::encode(1, self)
        } else {
            codec::encode(2, &(self, names))
        }
    }

    fn decode_stored(bytes: &[u8]) -> Result<Self, CodecError> {
        if codec::version(bytes) == Some(1) {
            return codec::decode_versioned(1, bytes);
        }
        let (mut directory, names): (Self, Vec<String>) =
            codec::decode_versioned(Self::VERSION, bytes)?;
        for (name, issuer) in &mut directory.issuers {
            issuer.settings.allows_id_tokens = names.contains(name);
        }
        Ok(directory)
    }

    fn validate(&self) -> Result<(), InvalidDocument> {
        self.check()
            .map_err(|error| InvalidDocument::Content(error.to_string()))
    }
}

impl Document for KnownUsers {
    const KIND: DocumentKind = DocumentKind::KnownUsers;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        Ok(())
    }
}
