//! Links to the hub's files, which a job hands to each target in place of `"${file:NAME}"`.

use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bincode::{Decode, Encode};
use bytes::Buf as _;
use serde::Serialize;

use super::error::InvalidJob;
use crate::file::{CONTAINER, FileContent, FileName};
use crate::id::{Generation, HubName, PartitionId};
use crate::key::SymmetricKey;
use crate::time::Timestamp;

const MAC_BYTES: usize = 16;
/// The size of a keyed credential hash. In a token that is bound to credentials, `mac` holds two such hashes, followed
/// by a signature that also covers them.
const HASH_BYTES: usize = 3;

/// A file as it was when the job was created.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct JobFile {
    pub name: FileName,
    pub content: FileContent,
    pub sha256: [u8; 32],
}

/// The download link sent to a target.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct FileLink {
    pub url: String,
    pub size: u64,
    /// The file's hash, in lower-case hex.
    pub sha256: String,
    pub expires: String,
}

/// The last segment of a link: 58 characters of base64url that identify a job's target, a file and an expiry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct LinkToken {
    pub partition: PartitionId,
    /// The job's number.
    pub job: u64,
    /// Identifies the target within its partition.
    pub generation: Generation,
    /// The index in the job's files.
    pub file: u8,
    pub expires_at: Timestamp,
    mac: [u8; MAC_BYTES],
}

impl LinkToken {
    pub fn new(
        key: &SymmetricKey,
        (partition, job, generation): (PartitionId, u64, Generation),
        file: u8,
        expires_at: Timestamp,
    ) -> Self {
        let mut token = Self {
            partition,
            job,
            generation,
            file,
            expires_at,
            mac: [0; MAC_BYTES],
        };
        let signature = key.sign(&token.signed_bytes());
        token.mac.copy_from_slice(&signature[..MAC_BYTES]);
        token
    }

    /// Returns whether `key` signed the token, comparing in constant time.
    pub fn is_signed_by(&self, key: &SymmetricKey) -> bool {
        is_prefix(&self.mac, key.sign(&self.signed_bytes()))
    }

    /// Returns a token bound to two credentials, which may be equal.
    #[must_use]
    pub fn bind(mut self, key: &SymmetricKey, credentials: &[Vec<u8>; 2]) -> Self {
        let hashes = credentials
            .each_ref()
            .map(|bytes| self.credential_hash(key, bytes));
        for (slot, hash) in self.mac.chunks_mut(HASH_BYTES).zip(hashes) {
            slot.copy_from_slice(&hash[..HASH_BYTES]);
        }
        let signature = self.bound_signature(key);
        self.mac[2 * HASH_BYTES..].copy_from_slice(&signature[..MAC_BYTES - 2 * HASH_BYTES]);
        self
    }

    /// Returns whether [`LinkToken::bind`] has signed the token with this key.
    pub fn is_bound(&self, key: &SymmetricKey) -> bool {
        is_prefix(&self.mac[2 * HASH_BYTES..], self.bound_signature(key))
    }

    /// Returns whether the token is bound to this credential.
    pub fn is_bound_to(&self, key: &SymmetricKey, credential: &[u8]) -> bool {
        let hash = self.credential_hash(key, credential);
        let mut slots = self.mac.chunks(HASH_BYTES).take(2);
        self.is_bound(key) && slots.any(|slot| is_prefix(slot, hash))
    }

    fn credential_hash(&self, key: &SymmetricKey, credential: &[u8]) -> [u8; 32] {
        key.sign(&[&self.signed_bytes()[..], &[0], credential].concat())
    }

    fn bound_signature(&self, key: &SymmetricKey) -> [u8; 32] {
        key.sign(&[&self.signed_bytes()[..], &[1], &self.mac[..2 * HASH_BYTES]].concat())
    }

    /// Returns the link to `file`, which must be the one that the token names.
    pub fn link(&self, hub: &HubName, file: &JobFile) -> FileLink {
        FileLink {
            url: format!("https://{hub}/{CONTAINER}/d/{self}"),
            size: file.content.size,
            sha256: hex::encode(file.sha256),
            expires: self.expires_at.to_iso(),
        }
    }

    fn signed_bytes(&self) -> Vec<u8> {
        let numbers = [self.job, self.generation.get(), self.expires_at.0].map(u64::to_be_bytes);
        [
            &self.partition.get().to_be_bytes()[..],
            numbers.as_flattened(),
            &[self.file],
        ]
        .concat()
    }

    fn read(mut bytes: &[u8]) -> Option<Self> {
        Some(Self {
            partition: PartitionId(bytes.try_get_u16().ok()?),
            job: bytes.try_get_u64().ok()?,
            generation: Generation(bytes.try_get_u64().ok()?),
            expires_at: Timestamp(bytes.try_get_u64().ok()?),
            file: bytes.try_get_u8().ok()?,
            mac: bytes.try_into().ok()?,
        })
    }
}

impl fmt::Display for LinkToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&URL_SAFE_NO_PAD.encode([&self.signed_bytes()[..], &self.mac].concat()))
    }
}

impl FromStr for LinkToken {
    type Err = InvalidJob;

    fn from_str(text: &str) -> Result<Self, InvalidJob> {
        let token = URL_SAFE_NO_PAD
            .decode(text)
            .ok()
            .as_deref()
            .and_then(Self::read);
        token.ok_or_else(|| InvalidJob("the hub has issued no such link".to_owned()))
    }
}

/// Compares a truncated signature in constant time.
fn is_prefix(bytes: &[u8], signature: [u8; 32]) -> bool {
    let pairs = bytes.iter().zip(signature);
    pairs.fold(0, |differences, (a, b)| differences | (a ^ b)) == 0
}

/// Returns the distinct names in the placeholders of a JSON text, in order.
pub fn named_files(json: &str) -> Vec<String> {
    let mut names = Vec::from_iter(placeholders(json).map(|(_, name)| name));
    names.sort();
    names.dedup();
    names
}

/// Replaces each placeholder in `json` with its link, preserving all other bytes.
pub fn with_links(json: &str, link: impl Fn(&str) -> Option<FileLink>) -> String {
    let mut output = String::new();
    let mut copied = 0;
    for (range, name) in placeholders(json) {
        if let Some(Ok(link)) = link(&name).as_ref().map(serde_json::to_string) {
            output.extend([&json[copied..range.start], &link]);
            copied = range.end;
        }
    }
    output + &json[copied..]
}

/// Returns the strings that are values and have the form `${file:NAME}`, however they are escaped.
fn placeholders(json: &str) -> impl Iterator<Item = (Range<usize>, String)> {
    let mut at = 0;
    let strings = std::iter::from_fn(move || {
        let start = at + json[at..].find('"')?;
        let mut values = serde_json::Deserializer::from_str(&json[start..]).into_iter::<String>();
        let text = values.next()?.ok()?;
        at = start + values.byte_offset();
        Some((start..at, text))
    });
    strings.filter_map(|(range, text)| {
        let name = text.strip_prefix("${file:")?.strip_suffix('}')?;
        let is_key = json[range.end..].trim_start().starts_with(':');
        (!is_key).then(|| (range, name.to_owned()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bound_token_matches_only_its_credentials_and_tampering_is_detected() {
        let key = SymmetricKey::from([1; 32]);
        let unbound = LinkToken::new(&key, (PartitionId(1), 2, Generation(3)), 0, Timestamp(4));
        assert!(unbound.is_signed_by(&key) && !unbound.is_bound(&key));
        let token = unbound.bind(&key, &[b"a".to_vec(), b"b".to_vec()]);
        assert!(token.is_bound_to(&key, b"a") && token.is_bound_to(&key, b"b"));
        assert!(!token.is_bound_to(&key, b"c") && !token.is_signed_by(&key));
        for index in 0..MAC_BYTES {
            let mut altered = token;
            altered.mac[index] ^= 1;
            assert!(!altered.is_bound(&key));
        }
    }
}
