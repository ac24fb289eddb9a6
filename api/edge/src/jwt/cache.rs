//! A hub's verified access tokens, so that a signature is checked once instead of at every request.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use roost_model::Timestamp;
use roost_model::oidc::UserDirectory;

use super::token::Verified;

pub(super) const MAX_CACHE_BYTES: usize = 4 * 1024 * 1024;

/// The tokens that were verified against one version of the issuer configuration. The cache is cleared when it is full.
#[derive(Default)]
pub(crate) struct TokenCache {
    directory: Arc<UserDirectory>,
    tokens: HashMap<String, Verified>,
    bytes: usize,
}

impl TokenCache {
    /// Returns the result for a token that was verified against `directory` and has not expired.
    pub(crate) fn get(
        &self,
        directory: &Arc<UserDirectory>,
        token: &str,
        now: Timestamp,
    ) -> Option<&Verified> {
        let verified = self.tokens.get(token)?;
        (Arc::ptr_eq(directory, &self.directory) && now < verified.expires_at).then_some(verified)
    }

    /// Returns the approximate size of the cached tokens.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn insert(
        &mut self,
        directory: &Arc<UserDirectory>,
        token: &str,
        verified: Verified,
    ) {
        // The user's strings are copied from the token, so twice its length covers both.
        let bytes =
            2 * token.len() + size_of::<Verified>() + size_of_val(verified.user.groups.as_slice());
        if !Arc::ptr_eq(directory, &self.directory) || self.bytes + bytes > MAX_CACHE_BYTES {
            self.directory = Arc::clone(directory);
            self.tokens.clear();
            self.bytes = 0;
        }
        if self.tokens.insert(token.to_owned(), verified).is_none() {
            self.bytes += bytes;
        }
    }
}

/// Omits the tokens, which are credentials.
impl fmt::Debug for TokenCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenCache")
            .field("bytes", &self.bytes)
            .finish_non_exhaustive()
    }
}
