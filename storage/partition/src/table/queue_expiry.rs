//! The index of messages by expiry time: `time u64 BE, sequence u64 BE, identity
//! key`. A sweep thus reads only the rows that are due.
//!
//! A row's *key suffix* is its key without the replica's prefix.

use roost_model::{Identity, Timestamp};

use super::queue::Sequence;
use crate::error::PartitionError;

/// A placeholder: the key holds all the data.
pub(crate) const VALUE: [u8; 1] = [1];

pub(crate) fn suffix(expires_at: Timestamp, sequence: Sequence, identity_key: &[u8]) -> Vec<u8> {
    let mut suffix = Vec::with_capacity(16 + identity_key.len());
    suffix.extend_from_slice(&expires_at.as_millis().to_be_bytes());
    suffix.extend_from_slice(&sequence.to_be_bytes());
    suffix.extend_from_slice(identity_key);
    suffix
}

/// Returns the first key suffix of the messages that expire at or after a moment.
pub(crate) fn from(at: Timestamp) -> [u8; 8] {
    at.as_millis().to_be_bytes()
}

/// Returns the first key suffix of the messages that expire after a moment.
pub(crate) fn after(at: Timestamp) -> [u8; 8] {
    at.as_millis().saturating_add(1).to_be_bytes()
}

/// Returns the message that a key suffix names.
pub(crate) fn parse(suffix: &[u8]) -> Result<(Identity, Sequence), PartitionError> {
    let truncated = || PartitionError::row("queue expiry", "a key is truncated");
    let rest = suffix.get(8..).ok_or_else(truncated)?;
    let (sequence, identity) = rest.split_first_chunk().ok_or_else(truncated)?;
    let identity = super::identity::parse_key(identity)?;
    Ok((identity, u64::from_be_bytes(*sequence)))
}

#[cfg(test)]
mod tests {
    use roost_model::identity_key;

    use super::*;

    #[test]
    fn an_earlier_expiry_comes_first_and_reads_back() {
        let identity: Identity = "dev/mod".parse().unwrap();
        let key = identity_key(&identity);
        let early = suffix(Timestamp(9), 300, &key);
        let late = suffix(Timestamp(10), 2, &key);
        assert!(early < late);
        assert!(from(Timestamp(10)).as_slice() <= late.as_slice());
        assert!(early.as_slice() < after(Timestamp(9)).as_slice());
        assert!(late.as_slice() >= after(Timestamp(9)).as_slice());
        assert_eq!(parse(&early).unwrap(), (identity, 300));
        assert!(parse(&early[..12]).is_err());
        assert!(parse(&early[..16]).is_err());
    }
}
