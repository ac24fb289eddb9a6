//! Password hashes, in the formats of mosquitto's password files.

mod argon2id;

use std::fmt;
use std::num::NonZeroU32;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};
use ring::{digest, pbkdf2};
use thiserror::Error;

use self::argon2id::{Argon2idHash, MAX_MEMORY_KIB, MAX_WORK_KIB};
use crate::key::{KeyFingerprint, SymmetricKey};

const HASH_BYTES: usize = 64;
const MAX_SALT_BYTES: usize = 64;
/// The PBKDF2 iteration count for generated passwords. It is low, because a random password needs no key stretching and
/// a whole fleet may connect at once.
const GENERATED_ITERATIONS: u32 = 101;
const CHOSEN_ITERATIONS: u32 = 10_000;
/// Limits hashing to about 200 ms per connection.
const MAX_ITERATIONS: u32 = 250_000;
/// An encoded hash begins with its iterations, or with this value if it is Argon2id.
const ARGON2ID_TAG: u32 = u32::MAX;

/// A password hash in one of three formats: `$7$ITERATIONS$SALT$HASH`, which is PBKDF2-HMAC-SHA512; `$6$SALT$HASH`, one
/// round of SHA-512; or
/// `$argon2id$v=19$m=…,t=…,p=…$SALT$HASH`.
#[derive(Clone, PartialEq, Eq)]
pub struct PasswordHash(Scheme);

#[derive(Clone, PartialEq, Eq)]
enum Scheme {
    Sha512 {
        /// Zero for the form `$6$`.
        iterations: u32,
        salt: Vec<u8>,
        hash: [u8; HASH_BYTES],
    },
    Argon2id(Argon2idHash),
}

/// The error returned when a string is not the hash of a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum InvalidPasswordHash {
    #[error(
        "a password's hash must be $7$ITERATIONS$SALT$HASH, $6$SALT$HASH or $argon2id$v=19$m=M,t=T,p=P$SALT$HASH, \
         as mosquitto_passwd writes it"
    )]
    Form,
    #[error(
        "a password's hash must have 1 to {MAX_ITERATIONS} iterations; with Argon2id, m must be at most \
         {MAX_MEMORY_KIB}, and m times t at most {MAX_WORK_KIB}"
    )]
    Iterations,
}

impl PasswordHash {
    /// The maximum memory that verifying a password takes, in KiB.
    pub const MAX_MEMORY_KIB: u32 = MAX_MEMORY_KIB;

    /// Hashes a randomly generated password.
    pub fn of_generated(password: &[u8], salt: [u8; 12]) -> Self {
        Self::derive(password, &salt, GENERATED_ITERATIONS)
    }

    /// Hashes a user-chosen password. Takes several milliseconds.
    pub fn of_chosen(password: &[u8], salt: [u8; 12]) -> Self {
        Self::derive(password, &salt, CHOSEN_ITERATIONS)
    }

    fn derive(password: &[u8], salt: &[u8], iterations: u32) -> Self {
        let mut hash = [0; HASH_BYTES];
        match NonZeroU32::new(iterations) {
            Some(rounds) => pbkdf2::derive(
                pbkdf2::PBKDF2_HMAC_SHA512,
                rounds,
                salt,
                password,
                &mut hash,
            ),
            None => hash.copy_from_slice(
                digest::digest(&digest::SHA512, &[password, salt].concat()).as_ref(),
            ),
        }
        let salt = salt.to_vec();
        Self(Scheme::Sha512 {
            iterations,
            salt,
            hash,
        })
    }

    /// Returns whether `password` matches, comparing the hashes in constant time.
    pub fn verify(&self, password: &[u8]) -> bool {
        let is_equal = |given: &[u8]| {
            let pairs = given.iter().zip(self.bytes());
            std::hint::black_box(pairs.fold(0, |difference, (a, b)| difference | (a ^ b))) == 0
        };
        match &self.0 {
            Scheme::Sha512 {
                iterations, salt, ..
            } => is_equal(Self::derive(password, salt, MAX_ITERATIONS.min(*iterations)).bytes()),
            Scheme::Argon2id(stored) => stored.derive(password).as_deref().is_some_and(is_equal),
        }
    }

    /// Returns whether [`PasswordHash::verify`] is slow enough to stall other tasks on its thread.
    pub fn is_slow(&self) -> bool {
        match &self.0 {
            Scheme::Sha512 { iterations, .. } => *iterations > GENERATED_ITERATIONS,
            Scheme::Argon2id(_) => true,
        }
    }

    /// Returns the memory that verifying an Argon2id hash takes, in KiB; `None` for other hashes.
    pub fn argon2_memory_kib(&self) -> Option<u32> {
        match &self.0 {
            Scheme::Sha512 { .. } => None,
            Scheme::Argon2id(stored) => Some(stored.memory_kib.min(MAX_MEMORY_KIB)),
        }
    }

    /// Identifies the password in a session without revealing its hash.
    pub fn fingerprint(&self) -> KeyFingerprint {
        let prefix: [u8; 32] = std::array::from_fn(|at| self.bytes().get(at).copied().unwrap_or(0));
        SymmetricKey::from(prefix).fingerprint()
    }

    fn bytes(&self) -> &[u8] {
        match &self.0 {
            Scheme::Sha512 { hash, .. } => hash.as_slice(),
            Scheme::Argon2id(stored) => stored.hash.as_slice(),
        }
    }
}

impl Encode for PasswordHash {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        match &self.0 {
            Scheme::Sha512 {
                iterations,
                salt,
                hash,
            } => (iterations, salt, hash).encode(encoder),
            Scheme::Argon2id(stored) => (ARGON2ID_TAG, stored).encode(encoder),
        }
    }
}

impl<Context> Decode<Context> for PasswordHash {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        Ok(Self(match u32::decode(decoder)? {
            ARGON2ID_TAG => Scheme::Argon2id(Decode::decode(decoder)?),
            iterations => Scheme::Sha512 {
                iterations,
                salt: Decode::decode(decoder)?,
                hash: Decode::decode(decoder)?,
            },
        }))
    }
}

bincode::impl_borrow_decode!(PasswordHash);

impl FromStr for PasswordHash {
    type Err = InvalidPasswordHash;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Some(rest) = text.strip_prefix(argon2id::PREFIX) {
            let hash = Argon2idHash::parse(rest).ok_or(InvalidPasswordHash::Form)?;
            if !hash.is_within_limits() {
                return Err(InvalidPasswordHash::Iterations);
            }
            return Ok(Self(Scheme::Argon2id(hash)));
        }
        let (iterations, salt, hash) = match Vec::from_iter(text.splitn(6, '$'))[..] {
            ["", "6", salt, hash] => (0, salt, hash),
            ["", "7", iterations, salt, hash] => {
                let count = iterations.parse().ok();
                let count = count.filter(|count| (1..=MAX_ITERATIONS).contains(count));
                (count.ok_or(InvalidPasswordHash::Iterations)?, salt, hash)
            }
            _ => return Err(InvalidPasswordHash::Form),
        };
        let salt = STANDARD
            .decode(salt)
            .ok()
            .filter(|salt| salt.len() <= MAX_SALT_BYTES);
        let hash = STANDARD
            .decode(hash)
            .ok()
            .and_then(|hash| hash.try_into().ok());
        let (salt, hash) = salt.zip(hash).ok_or(InvalidPasswordHash::Form)?;
        Ok(Self(Scheme::Sha512 {
            iterations,
            salt,
            hash,
        }))
    }
}

impl fmt::Display for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (iterations, salt) = match &self.0 {
            Scheme::Sha512 {
                iterations, salt, ..
            } => (*iterations, STANDARD.encode(salt)),
            Scheme::Argon2id(stored) => return fmt::Display::fmt(stored, f),
        };
        let hash = STANDARD.encode(self.bytes());
        match iterations {
            0 => write!(f, "$6${salt}${hash}"),
            iterations => write!(f, "$7${iterations}${salt}${hash}"),
        }
    }
}

impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordHash(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;

    /// The password `secret`, hashed by libargon2.
    const ARGON2ID: &str = "$argon2id$v=19$m=64,t=2,p=2$AAECAwQFBgcICQoLDA0ODw$OAzCbiYJuQKZ20l60Wm1oXyqZByEK1UO4GU3aVPPCfk";

    #[test]
    fn an_argon2id_hash_is_verified_and_its_cost_is_limited() {
        let hash: PasswordHash = ARGON2ID.parse().unwrap();
        assert_eq!(hash.to_string(), ARGON2ID);
        assert!(hash.is_slow() && hash.verify(b"secret") && !hash.verify(b"Secret"));
        for cost in ["m=262145,t=1", "m=64,t=4000000000"] {
            let parsed = ARGON2ID.replace("m=64,t=2", cost).parse::<PasswordHash>();
            assert_eq!(parsed, Err(InvalidPasswordHash::Iterations));
        }
    }

    #[test]
    fn both_schemes_decode_and_sha512_keeps_its_layout() {
        let sha512 = PasswordHash::of_generated(b"secret", [7; 12]);
        let bytes: [u8; HASH_BYTES] = sha512.bytes().try_into().unwrap();
        let layout = (GENERATED_ITERATIONS, vec![7_u8; 12], bytes);
        assert_eq!(codec::encode(1, &sha512), codec::encode(1, &layout));
        for hash in [sha512, ARGON2ID.parse().unwrap()] {
            let (_, decoded): (_, PasswordHash) =
                codec::decode(1, &codec::encode(1, &hash)).unwrap();
            assert_eq!(decoded, hash);
        }
    }

    #[test]
    fn both_sha512_forms_round_trip_and_verify() {
        for iterations in [0, GENERATED_ITERATIONS] {
            let hash = PasswordHash::derive(b"secret", &[7; 12], iterations);
            assert_eq!(hash.to_string().parse(), Ok(hash.clone()));
            assert!(hash.verify(b"secret") && !hash.verify(b"Secret") && !hash.verify(b""));
        }
    }

    #[test]
    fn other_forms_and_excessive_iterations_are_refused() {
        let hash = PasswordHash::of_generated(b"secret", [7; 12]).to_string();
        for wrong in ["secret", "$argon2id$v=19$x$y", &hash[..hash.len() - 8]] {
            assert!(wrong.parse::<PasswordHash>().is_err(), "{wrong}");
        }
        let excessive = hash
            .replace("$101$", "$4000000000$")
            .parse::<PasswordHash>();
        assert_eq!(excessive, Err(InvalidPasswordHash::Iterations));
    }
}
