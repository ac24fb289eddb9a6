//! New keys and id scopes.

use rand::RngCore as _;
use roost_model::SymmetricKey;

/// A key of 32 bytes: Tasmota has no room for a longer one.
pub(crate) fn key() -> SymmetricKey {
    let mut bytes = [0; 32];
    rand::rng().fill_bytes(&mut bytes);
    bytes.into()
}

/// A scope as long as Azure's. Those begin with `0ne`, so none of them is ever taken.
pub(crate) fn id_scope() -> String {
    format!("0rs{:08X}", rand::rng().next_u32())
}

/// An id that ties an error's answer to its log line.
pub(crate) fn tracking_id() -> String {
    let mut rng = rand::rng();
    format!("{:016x}{:016x}", rng.next_u64(), rng.next_u64())
}
