//! Requests about the signing keys of OpenID Connect providers.

use bincode::{Decode, Encode};
use roost_model::PartitionId;

/// The partition whose leader fetches the key sets.
pub(crate) const KEY_SET_PARTITION: PartitionId = PartitionId(0);

/// Fetches an issuer's key set, unless it has this key or was fetched too recently. Returns a revision of the hub that
/// includes the result.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct FindSigningKey {
    pub(crate) issuer: String,
    pub(crate) key_id: String,
}
