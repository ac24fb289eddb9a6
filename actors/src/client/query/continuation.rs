//! Continuation tokens. A token encodes a position, so it is valid on any node and under any leader.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bincode::{Decode, Encode};
use ring::digest::{SHA256, digest};
use roost_cluster::FIRST_HUB;
use roost_model::{ErrorCode, HubId, codec};
use roost_partition::SortPlace;

use crate::wire::error::HubError;

const VERSION: u8 = 1;
/// The length of the checksum, which covers the token and the query.
const CHECKSUM_BYTES: usize = 8;

/// The content of `x-ms-continuation`. It is a position and grants no rights, so it has a checksum
/// over itself and the query, and no signature.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(super) struct Continuation {
    /// The number of rows returned on earlier pages.
    pub(super) delivered: u64,
    pub(super) position: Position,
}

/// The position just after a result row.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub(super) enum Position {
    /// A position in partition and key order. Without a key, it is the start of the partition.
    Key {
        partition: u16,
        after: Option<Vec<u8>>,
    },
    /// A position in the query's own order.
    Sorted(SortPlace),
}

impl Continuation {
    pub(super) fn write(&self, query: &str) -> String {
        let mut bytes = codec::encode(VERSION, self);
        let checksum = checksum(&bytes, query);
        bytes.extend_from_slice(&checksum);
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Reads a token that was written for the same query.
    pub(super) fn read(token: &str, query: &str) -> Result<Self, HubError> {
        let bytes = URL_SAFE_NO_PAD
            .decode(token)
            .map_err(|_| invalid_continuation())?;
        let (body, found) = bytes
            .len()
            .checked_sub(CHECKSUM_BYTES)
            .and_then(|at| bytes.split_at_checked(at))
            .ok_or_else(invalid_continuation)?;
        if checksum(body, query) != found {
            return Err(invalid_continuation());
        }
        codec::decode(VERSION, body)
            .map(|(_, continuation)| continuation)
            .map_err(|_| invalid_continuation())
    }
}

/// The text that a token's checksum covers: the query and its hub. Tokens of the first hub cover
/// the query alone, which nodes of 0.7 expect.
pub(super) fn scope(hub: HubId, query: &str) -> String {
    if hub == FIRST_HUB {
        query.to_owned()
    } else {
        format!("{hub}:{query}")
    }
}

pub(super) fn invalid_continuation() -> HubError {
    let reason = "the continuation is invalid, or belongs to another hub or query";
    HubError::new(ErrorCode::ArgumentInvalid, reason)
}

fn checksum(body: &[u8], query: &str) -> [u8; CHECKSUM_BYTES] {
    let all = [body, query.as_bytes()].concat();
    let mut checksum = [0; CHECKSUM_BYTES];
    checksum.copy_from_slice(&digest(&SHA256, &all).as_ref()[..CHECKSUM_BYTES]);
    checksum
}

#[cfg(test)]
mod tests {
    use roost_model::query::{Number, SortValue};

    use super::*;

    const QUERY: &str = "SELECT * FROM devices";

    fn continuations() -> [Continuation; 2] {
        let key = Position::Key {
            partition: 3,
            after: Some(b"dev".to_vec()),
        };
        let place = Position::Sorted(SortPlace {
            values: vec![
                SortValue::Text("x".repeat(roost_model::limits::QUERY_ORDER_BYTES)),
                SortValue::Number(Number::Float(0.5)),
            ],
            key: b"dev\0mod".to_vec(),
        });
        [key, place].map(|position| Continuation {
            delivered: 7,
            position,
        })
    }

    #[test]
    fn a_token_of_another_hub_is_refused() {
        let hubs = [FIRST_HUB, HubId(7), HubId(8)];
        for writer in hubs {
            let token = continuations()[0].write(&scope(writer, QUERY));
            for reader in hubs {
                let read = Continuation::read(&token, &scope(reader, QUERY));
                assert_eq!(read.is_ok(), reader == writer);
            }
        }
    }

    #[test]
    fn a_token_round_trips_with_the_same_query() {
        for continuation in continuations() {
            let token = continuation.write(QUERY);
            assert!(token.bytes().all(|byte| byte.is_ascii_graphic()));
            assert_eq!(Continuation::read(&token, QUERY), Ok(continuation));
        }
    }

    #[test]
    fn a_token_of_another_query_or_with_a_changed_character_is_refused() {
        for continuation in continuations() {
            let token = continuation.write(QUERY);
            assert!(Continuation::read(&token, "SELECT deviceId FROM devices").is_err());
            for at in 0..token.len() {
                let mut changed = token.clone().into_bytes();
                changed[at] = if changed[at] == b'A' { b'B' } else { b'A' };
                let changed = String::from_utf8(changed).unwrap();
                assert!(Continuation::read(&changed, QUERY).is_err(), "{at}");
            }
        }
        for token in ["", "AAAA", "not a token", "\u{e4}"] {
            let error = Continuation::read(token, QUERY).unwrap_err();
            assert_eq!(error.code(), ErrorCode::ArgumentInvalid, "{token}");
        }
    }
}
