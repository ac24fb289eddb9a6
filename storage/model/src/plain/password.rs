//! Hashes of passwords, in the forms of mosquitto's password files.

use std::fmt;
use std::num::NonZeroU32;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bincode::{Decode, Encode};
use ring::{digest, pbkdf2};
use thiserror::Error;

use crate::key::{KeyFingerprint, SymmetricKey};

const HASH_BYTES: usize = 64;
const MAX_SALT_BYTES: usize = 64;
/// Low, because a random password needs no key stretching and a whole fleet may connect at once.
const GENERATED_ITERATIONS: u32 = 101;
const CHOSEN_ITERATIONS: u32 = 10_000;
/// About a fifth of a second for each connection.
const MAX_ITERATIONS: u32 = 250_000;

/// `$7$ITERATIONS$SALT$HASH`, which is PBKDF2-HMAC-SHA512, or `$6$SALT$HASH`, one round of SHA-512.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct PasswordHash {
    /// Zero for the form `$6$`.
    iterations: u32,
    salt: Vec<u8>,
    hash: [u8; HASH_BYTES],
}

/// The error returned when a string is not the hash of a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum InvalidPasswordHash {
    #[error(
        "a password's hash must be $7$ITERATIONS$SALT$HASH or $6$SALT$HASH, as mosquitto_passwd writes it"
    )]
    Form,
    #[error("a password's hash must have 1 to {MAX_ITERATIONS} iterations")]
    Iterations,
}

impl PasswordHash {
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
        Self {
            iterations,
            salt,
            hash,
        }
    }

    /// Returns whether `password` matches, comparing the hashes in constant time.
    pub fn verify(&self, password: &[u8]) -> bool {
        let given = Self::derive(password, &self.salt, self.iterations.min(MAX_ITERATIONS));
        let pairs = given.hash.iter().zip(&self.hash);
        std::hint::black_box(pairs.fold(0, |difference, (a, b)| difference | (a ^ b))) == 0
    }

    /// Returns whether [`PasswordHash::verify`] is slow enough to stall other tasks on its thread.
    pub fn is_slow(&self) -> bool {
        self.iterations > GENERATED_ITERATIONS
    }

    /// Names the password in a session without revealing its hash.
    pub fn fingerprint(&self) -> KeyFingerprint {
        let half: [u8; 32] = std::array::from_fn(|at| self.hash[at]);
        SymmetricKey::from(half).fingerprint()
    }
}

impl FromStr for PasswordHash {
    type Err = InvalidPasswordHash;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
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
        Ok(Self {
            iterations,
            salt,
            hash,
        })
    }
}

impl fmt::Display for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let salt = STANDARD.encode(&self.salt);
        let hash = STANDARD.encode(self.hash);
        match self.iterations {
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

    #[test]
    fn a_hash_of_either_form_reads_back_and_knows_its_password() {
        for iterations in [0, GENERATED_ITERATIONS] {
            let hash = PasswordHash::derive(b"secret", &[7; 12], iterations);
            assert_eq!(hash.to_string().parse(), Ok(hash.clone()));
            assert!(hash.verify(b"secret") && !hash.verify(b"Secret") && !hash.verify(b""));
        }
    }

    #[test]
    fn other_forms_and_endless_iterations_are_refused() {
        let hash = PasswordHash::of_generated(b"secret", [7; 12]).to_string();
        for wrong in ["secret", "$argon2id$v=19$x$y", &hash[..hash.len() - 8]] {
            assert!(wrong.parse::<PasswordHash>().is_err(), "{wrong}");
        }
        let endless = hash
            .replace("$101$", "$4000000000$")
            .parse::<PasswordHash>();
        assert_eq!(endless, Err(InvalidPasswordHash::Iterations));
    }
}
