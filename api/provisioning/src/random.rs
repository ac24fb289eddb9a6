//! New keys and id scopes.

use rand::Rng as _;
use roost_model::SymmetricKey;

/// Generates a 32-byte key, the longest that Tasmota can store.
pub(crate) fn key() -> SymmetricKey {
    let mut bytes = [0; 32];
    rand::rng().fill_bytes(&mut bytes);
    bytes.into()
}

/// Generates an id scope of the same length as Azure's. Azure's scopes begin with `0ne`, so they cannot collide with
/// this one.
pub(crate) fn id_scope() -> String {
    format!("0rs{:08X}", rand::rng().next_u32())
}

/// Generates an id that correlates an error response with its log line.
pub(crate) fn tracking_id() -> String {
    let mut rng = rand::rng();
    format!("{:016x}{:016x}", rng.next_u64(), rng.next_u64())
}
