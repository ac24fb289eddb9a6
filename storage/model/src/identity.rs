//! The identity registry's record of a device or module.

mod ending;

use thiserror::Error;

use crate::channel::Channels;
use crate::codec::{self, CodecError};
pub use crate::edge_scope::{EDGE_AGENT, EDGE_HUB, EDGE_MODULE_OWNER, EdgeScope, InvalidScope};
pub use ending::{DetachReason, Ending};

use crate::etag::ETag;
use crate::id::{Generation, Identity};
use crate::key::SymmetricKeys;
use crate::text::{is_blank, tidy};
use crate::time::Timestamp;
use crate::x509::{CertificateError, CertificateFacts, thumbprints};

/// The status reason of an identity that provisioning has disabled while it moves to another hub.
pub const MOVING_REASON: &str = "provisioning: moving to another hub";
/// The start of the status reason of an identity that provisioning has created and not yet enabled.
pub const PENDING_REASON_PREFIX: &str = "provisioning: not yet assigned by operation ";

/// Returns whether a status reason indicates that provisioning has disabled the identity, and will enable it.
pub fn is_reserved_status_reason(reason: &str) -> bool {
    reason == MOVING_REASON || reason.starts_with(PENDING_REASON_PREFIX)
}

/// The error returned when a string is not a certificate thumbprint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum InvalidThumbprint {
    #[error("a thumbprint is 40 (SHA-1) or 64 (SHA-256) hexadecimal digits, this one has {0}")]
    Length(usize),
    #[error(
        "a thumbprint is 40 (SHA-1) or 64 (SHA-256) hexadecimal digits, and {0:?} is not such a digit"
    )]
    Character(char),
}

/// The thumbprints of the certificates that an identity may present; SHA-1 or SHA-256, hexadecimal.
#[derive(Debug, Clone, PartialEq, Eq, Default, bincode::Encode, bincode::Decode)]
pub struct Thumbprints {
    pub primary: Option<String>,
    pub secondary: Option<String>,
}

impl Thumbprints {
    /// Validates and normalizes both thumbprints with [`tidy_thumbprint`].
    pub fn parse(
        primary: Option<&str>,
        secondary: Option<&str>,
    ) -> Result<Self, InvalidThumbprint> {
        Ok(Self {
            primary: primary.map(tidy_thumbprint).transpose()?,
            secondary: secondary.map(tidy_thumbprint).transpose()?,
        })
    }

    /// Returns whether a certificate's thumbprint (SHA-1 or SHA-256, hexadecimal, any case) is one of these.
    pub fn contains(&self, thumbprint: &str) -> bool {
        [&self.primary, &self.secondary]
            .into_iter()
            .flatten()
            .any(|known| known.eq_ignore_ascii_case(thumbprint))
    }
}

impl Thumbprints {
    /// Checks only that a DER certificate is within its validity period and matches a thumbprint.
    ///
    /// # Errors
    /// Fails if the certificate is malformed, outside its validity period or has a different thumbprint.
    pub fn check(&self, der: &[u8], now: Timestamp) -> Result<CertificateFacts, CertificateError> {
        let facts = CertificateFacts::read(der)?;
        facts.check_validity(now)?;
        let [sha1, sha256] = thumbprints(der);
        if self.contains(&sha1) | self.contains(&sha256) {
            Ok(facts)
        } else {
            Err(CertificateError::OtherThumbprint(sha256))
        }
    }
}

/// Labels that tools print before a thumbprint, in lower case; longer ones first.
const THUMBPRINT_LABELS: [&str; 8] = [
    "sha2-256",
    "sha-256",
    "sha256",
    "sha-1",
    "sha1",
    "fingerprint",
    "thumbprint",
    "=",
];

/// Normalizes a thumbprint to 40 or 64 upper-case hex digits. Strips the colons, whitespace, invisible characters and
/// labels added by openssl, PowerShell, keytool and the Windows certificate dialog.
///
/// ```
/// # use roost_model::tidy_thumbprint;
/// let shown = format!("sha256 Fingerprint={}", ["ab"; 32].join(":"));
/// assert_eq!(tidy_thumbprint(&shown).unwrap(), "AB".repeat(32));
/// ```
///
/// # Errors
/// Fails on a wrong length or a non-hexadecimal character.
pub fn tidy_thumbprint(text: &str) -> Result<String, InvalidThumbprint> {
    let is_separator = |char: char| is_blank(char) || matches!(char, ':' | '-');
    let mut rest = tidy(text);
    while let Some(after_label) = THUMBPRINT_LABELS.iter().find_map(|label| {
        let start = rest.get(..label.len())?;
        start
            .eq_ignore_ascii_case(label)
            .then(|| &rest[label.len()..])
    }) {
        rest = after_label.trim_start_matches(is_separator);
    }
    let digits: String = rest.chars().filter(|char| !is_separator(*char)).collect();
    if let Some(other) = digits.chars().find(|char| !char.is_ascii_hexdigit()) {
        return Err(InvalidThumbprint::Character(other));
    }
    match digits.len() {
        40 | 64 => Ok(digits.to_ascii_uppercase()),
        other => Err(InvalidThumbprint::Length(other)),
    }
}

/// An identity's authentication method.
///
/// Source: IoT Hub developer guide, identity registry, `authentication`.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum Authentication {
    /// Tokens signed with one of two keys.
    Sas(SymmetricKeys),
    /// A client certificate known by its thumbprint.
    SelfSigned(Thumbprints),
    /// A client certificate issued by a registered CA, with the id as its common name.
    CertificateAuthority,
    /// None: the identity can't connect with a credential of its own.
    None,
}

impl Authentication {
    /// Returns `authentication.type` in identity documents.
    pub const fn type_name(&self) -> &'static str {
        match self {
            Self::Sas(_) => "sas",
            Self::SelfSigned(_) => "selfSigned",
            Self::CertificateAuthority => "certificateAuthority",
            Self::None => "none",
        }
    }
}

/// Whether an identity may connect at all.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default, bincode::Encode, bincode::Decode)]
pub enum Status {
    #[default]
    Enabled,
    Disabled,
}

impl Status {
    /// Returns `status` in identity documents.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Enabled => "enabled",
            Self::Disabled => "disabled",
        }
    }

    /// Reads `enabled` or `disabled` in any case (SDKs differ in it).
    pub fn parse(text: &str) -> Option<Self> {
        [Self::Enabled, Self::Disabled]
            .into_iter()
            .find(|status| status.name().eq_ignore_ascii_case(text))
    }
}

/// The registry's record of a device or module. Stored through [`crate::codec`] with [`Self::VERSION`].
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct IdentityRecord {
    pub identity: Identity,
    /// Differs from the generation of any earlier identity of the same id, unless a restore or an import kept it.
    pub generation: Generation,
    /// Changed by every update.
    pub etag: ETag,
    pub status: Status,
    /// At most 128 characters.
    pub status_reason: Option<String>,
    pub status_updated_at: Timestamp,
    pub authentication: Authentication,
    /// Marks an Edge device (`capabilities.iotEdge`).
    pub iot_edge: bool,
    /// An Edge device's own scope, or the scope of a leaf device's parent.
    pub device_scope: Option<String>,
    /// The scope of an Edge device's parent.
    pub parent_scopes: Vec<String>,
    pub created_at: Timestamp,
    pub connection_state_updated_at: Timestamp,
    /// When the identity last connected, received or sent over MQTT.
    pub last_activity_at: Timestamp,
    /// The subscriptions of the last connection, if it asked for a persistent session (MQTT 3.1.1, 3.1.2.4). While the
    /// identity is connected, its session record has the current subscriptions.
    pub subscriptions: Option<Channels>,
    /// How the last session ended, if there was one.
    pub last_ending: Option<Ending>,
    /// The manager of a module, such as `iotEdge`.
    pub managed_by: Option<String>,
    /// The Plug and Play model id of the last connection. An attached session's value takes precedence.
    pub model_id: Option<String>,
}

impl IdentityRecord {
    /// Returns the effective status. A module inherits its device's, and is disabled if the device is gone.
    ///
    /// # Errors
    /// The error of `read_device`.
    pub fn effective_status<E>(
        &self,
        read_device: impl FnOnce(&Identity) -> Result<Option<IdentityRecord>, E>,
    ) -> Result<Status, E> {
        if !self.identity.is_module() {
            return Ok(self.status);
        }
        let device = read_device(&Identity::device(self.identity.device.clone()))?;
        Ok(device.map_or(Status::Disabled, |device| device.status))
    }

    /// The newest stored layout. Version 1 had no model id.
    pub const VERSION: u8 = 2;

    /// Reads a stored record, whatever its version.
    ///
    /// # Errors
    /// Same as [`codec::decode`].
    pub fn read(stored: &[u8]) -> Result<Self, CodecError> {
        let record = match codec::version(stored) {
            // Version 1 lacks the trailing `model_id`, so append an encoded `None`.
            Some(1) => codec::decode(Self::VERSION, &[stored, &[0]].concat()),
            _ => codec::decode(Self::VERSION, stored),
        };
        record.map(|(_, record)| record)
    }

    pub fn is_enabled(&self) -> bool {
        self.status == Status::Enabled
    }
}

#[cfg(test)]
mod tests;
