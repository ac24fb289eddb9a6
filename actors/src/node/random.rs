//! Random values. They are generated before an operation is proposed, because `apply` must be deterministic.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rand::TryRng as _;
use rand::rngs::SysRng;
use roost_model::{ErrorCode, SymmetricKey, SymmetricKeys, limits};

use crate::wire::error::Refused;

/// Random bytes in a verification code.
const CODE_BYTES: usize = 24;

/// A random number.
///
/// # Errors
/// 500001 if the OS random source fails.
pub fn next_u64() -> Result<u64, Refused> {
    let mut bytes = [0; 8];
    fill(&mut bytes)?;
    Ok(u64::from_ne_bytes(bytes))
}

/// Sixteen random bytes, for an id or a secret.
///
/// # Errors
/// 500001 if the OS random source fails.
pub fn next_16_bytes() -> Result<[u8; 16], Refused> {
    let mut bytes = [0; 16];
    fill(&mut bytes).map(|()| bytes)
}

/// Generates a primary and a secondary key.
///
/// # Errors
/// 500001 if the OS random source fails.
pub fn symmetric_keys() -> Result<SymmetricKeys, Refused> {
    Ok(SymmetricKeys {
        primary: symmetric_key()?,
        secondary: symmetric_key()?,
    })
}

/// Generates a symmetric key.
///
/// # Errors
/// 500001 if the OS random source fails.
pub fn symmetric_key() -> Result<SymmetricKey, Refused> {
    let mut bytes = vec![0; limits::GENERATED_KEY_BYTES];
    fill(&mut bytes)?;
    SymmetricKey::from_bytes(bytes).map_err(|_| unavailable())
}

/// An unguessable code, in hexadecimal.
///
/// # Errors
/// 500001 if the OS random source fails.
pub fn verification_code() -> Result<String, Refused> {
    let mut bytes = [0; CODE_BYTES];
    fill(&mut bytes)?;
    Ok(hex::encode_upper(bytes))
}

/// Generates a 256-bit bearer token in unpadded URL-safe Base64, because the C SDK splits tokens at `/`, `&` and `=`.
pub(crate) fn token() -> Result<String, Refused> {
    let mut bytes = [0; 32];
    fill(&mut bytes)?;
    Ok(URL_SAFE_NO_PAD.encode(bytes))
}

fn fill(bytes: &mut [u8]) -> Result<(), Refused> {
    SysRng.try_fill_bytes(bytes).map_err(|_| unavailable())
}

fn unavailable() -> Refused {
    let reason = "the operating system's random number generator failed";
    Refused::rejected(ErrorCode::ServerError, reason)
}
