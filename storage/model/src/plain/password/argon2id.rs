//! Argon2id hashes (RFC 9106) in the PHC string format.

use std::fmt;
use std::ops::RangeInclusive;

use argon2::{Algorithm, Argon2, Params, Version};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use bincode::{Decode, Encode};

pub(super) const PREFIX: &str = "$argon2id$v=19$";
/// The maximum memory cost, 256 MiB. mosquitto uses 46 MiB and one pass.
pub(super) const MAX_MEMORY_KIB: u32 = 1 << 18;
/// The maximum product of memory cost and passes. Hashing time is proportional to this product.
pub(super) const MAX_WORK_KIB: u32 = 1 << 20;
const SALT_BYTES: RangeInclusive<usize> = 8..=64;
const HASH_BYTES: RangeInclusive<usize> = 16..=64;

#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub(super) struct Argon2idHash {
    pub(super) memory_kib: u32,
    passes: u32,
    parallelism: u32,
    salt: Vec<u8>,
    pub(super) hash: Vec<u8>,
}

impl Argon2idHash {
    /// Parses `m=…,t=…,p=…$SALT$HASH`, the text after [`PREFIX`].
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (memory_kib, rest) = text.strip_prefix("m=")?.split_once(",t=")?;
        let (passes, rest) = rest.split_once(",p=")?;
        let (parallelism, rest) = rest.split_once('$')?;
        let (salt, hash) = rest.split_once('$')?;
        let decode = |text: &str, lengths: RangeInclusive<usize>| {
            let bytes = STANDARD_NO_PAD.decode(text.trim_end_matches('=')).ok()?;
            lengths.contains(&bytes.len()).then_some(bytes)
        };
        let parsed = Self {
            memory_kib: memory_kib.parse().ok()?,
            passes: passes.parse().ok()?,
            parallelism: parallelism.parse().ok()?,
            salt: decode(salt, SALT_BYTES)?,
            hash: decode(hash, HASH_BYTES)?,
        };
        parsed.params().is_some().then_some(parsed)
    }

    pub(super) fn is_within_limits(&self) -> bool {
        self.memory_kib <= MAX_MEMORY_KIB
            && self.memory_kib.saturating_mul(self.passes) <= MAX_WORK_KIB
    }

    /// Hashes `password` with this salt and cost. Returns `None` if the cost is invalid or allocation fails.
    pub(super) fn derive(&self, password: &[u8]) -> Option<Vec<u8>> {
        let params = self.params().filter(|_| self.is_within_limits())?;
        let mut hash = vec![0; self.hash.len()];
        Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
            .hash_password_into(password, &self.salt, &mut hash)
            .ok()?;
        Some(hash)
    }

    fn params(&self) -> Option<Params> {
        Params::new(
            self.memory_kib,
            self.passes,
            self.parallelism,
            Some(self.hash.len()),
        )
        .ok()
    }
}

impl fmt::Display for Argon2idHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let salt = STANDARD_NO_PAD.encode(&self.salt);
        let hash = STANDARD_NO_PAD.encode(&self.hash);
        write!(
            f,
            "{PREFIX}m={},t={},p={}${salt}${hash}",
            self.memory_kib, self.passes, self.parallelism
        )
    }
}
