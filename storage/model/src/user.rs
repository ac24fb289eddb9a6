//! A person or program that an identity provider has authenticated.

use std::fmt;

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

/// The claims that identify a user and select their roles.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode, Serialize, Deserialize,
)]
pub struct User {
    /// The name of the issuer in the hub.
    pub issuer: String,
    /// The claim `iss`.
    pub issuer_url: String,
    /// The claim `sub`.
    pub subject: String,
    /// The display name, which may be empty. It is not used for identification.
    pub name: String,
    /// The groups by which roles are looked up.
    pub groups: Vec<String>,
    /// Whether the provider left the groups out of the token because there are too many.
    pub groups_omitted: bool,
    /// The generation of the issuer that verified the claims. Zero matches no issuer.
    pub generation: u64,
}

impl User {
    /// Creates a user from verified claims.
    pub fn new(
        issuer: String,
        issuer_url: String,
        subject: String,
        name: String,
        groups: Vec<String>,
    ) -> Self {
        Self {
            issuer,
            issuer_url,
            subject,
            name,
            groups,
            groups_omitted: false,
            generation: 0,
        }
    }

    /// Returns a suffix for the message that refuses this user an action. It is empty unless the groups were omitted.
    pub fn groups_hint(&self) -> &'static str {
        if self.groups_omitted {
            "; the provider left the groups out of the token because there are too many"
        } else {
            ""
        }
    }
}

impl fmt::Display for User {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.subject.escape_debug(), self.issuer)
    }
}
