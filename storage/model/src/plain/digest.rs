//! The digest by which a repeated publish is told from another one with its packet identifier.

use bincode::{Decode, Encode};
use ring::digest::{Context, SHA256};

use super::publish::Publish;

/// The start of the SHA-256 of a publish's topic and payload. It is the value of a receipt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub struct PublishDigest([u8; 16]);

impl PublishDigest {
    pub fn of(publish: &Publish) -> Self {
        let mut context = Context::new(&SHA256);
        context.update(publish.topic.as_bytes());
        // A topic has no NUL.
        context.update(&[0]);
        context.update(&publish.payload);
        let hash = context.finish();
        Self(std::array::from_fn(|index| hash.as_ref()[index]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn publish(topic: &str, payload: &'static str) -> Publish {
        Publish {
            topic: topic.to_owned(),
            payload: payload.into(),
            ..Publish::default()
        }
    }

    #[test]
    fn the_digest_is_stable_and_covers_only_topic_and_payload() {
        let digest = PublishDigest::of(&publish("a", "bc"));
        assert_eq!(
            u128::from_be_bytes(digest.0),
            0x40bb_547d_936b_bd31_318e_e37a_c879_9e7e
        );
        assert_ne!(PublishDigest::of(&publish("ab", "c")), digest);
        let retained = Publish {
            retain: true,
            ..publish("a", "bc")
        };
        assert_eq!(PublishDigest::of(&retained), digest);
    }
}
