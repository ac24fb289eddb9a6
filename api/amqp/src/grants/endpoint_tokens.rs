//! Tokens that are limited to an endpoint of a device or module, such as `devices/d/messages/events`.
//!
//! The partition leader tracks only the token that a session relies on. All tokens of an identity therefore have one
//! signer, whose revocation ends the session and with it every link.

use std::collections::HashMap;
use std::sync::Arc;

use roost_edge::Credential;
use roost_model::{Identity, KeyFingerprint, SasToken, Timestamp};

use crate::address::DeviceNode;

/// The policy, if any, and the key that signed a token.
pub(crate) type Signer = (Option<String>, KeyFingerprint);

/// A verified token.
#[derive(Debug)]
pub(crate) struct EndpointToken {
    text: String,
    expires_at: Timestamp,
    pub(crate) signer: Signer,
}

/// The newest endpoint token for each identity and AMQP node.
#[derive(Debug, Default)]
pub(crate) struct EndpointTokens(HashMap<Identity, HashMap<DeviceNode, Arc<EndpointToken>>>);

// === impl EndpointToken ===

impl EndpointToken {
    pub(crate) fn credential(&self) -> Credential {
        Credential::Sas(self.text.clone())
    }

    fn is_valid(&self, now: Timestamp) -> bool {
        now < self.expires_at
    }
}

// === impl EndpointTokens ===

impl EndpointTokens {
    /// Returns the number of identities.
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn contains(&self, identity: &Identity) -> bool {
        self.0.contains_key(identity)
    }

    /// Stores a verified token for the nodes that it covers, and drops the identity's tokens from other signers.
    pub(super) fn insert(
        &mut self,
        identity: Identity,
        text: String,
        expires_at: Timestamp,
        signer: Signer,
    ) {
        let Ok(parsed) = SasToken::parse(&text) else {
            return;
        };
        let token = Arc::new(EndpointToken {
            text,
            expires_at,
            signer,
        });
        let nodes =
            DeviceNode::under_endpoint(parsed.endpoint()).map(|node| (node, Arc::clone(&token)));
        let tokens = self.0.entry(identity).or_default();
        tokens.retain(|_, other| other.signer == token.signer);
        tokens.extend(nodes);
    }

    /// Returns the valid token for a node.
    pub(crate) fn get(
        &self,
        identity: &Identity,
        node: DeviceNode,
        now: Timestamp,
    ) -> Option<&Arc<EndpointToken>> {
        self.0
            .get(identity)?
            .get(&node)
            .filter(|token| token.is_valid(now))
    }

    /// Returns the token of an identity that expires last.
    pub(crate) fn longest_lived(&self, identity: &Identity) -> Option<&Arc<EndpointToken>> {
        self.0
            .get(identity)?
            .values()
            .max_by_key(|token| token.expires_at)
    }

    /// Returns whether a new token for `endpoint` covers at least one AMQP node, and expires no earlier than the tokens
    /// that it does not replace.
    pub(crate) fn outlasts_others(
        &self,
        identity: &Identity,
        endpoint: &[String],
        expires_at: Timestamp,
    ) -> bool {
        let covered = Vec::from_iter(DeviceNode::under_endpoint(endpoint));
        let mut tokens = self.0.get(identity).into_iter().flatten();
        !covered.is_empty()
            && tokens.all(|(node, token)| covered.contains(node) || token.expires_at <= expires_at)
    }

    pub(super) fn remove_expired(&mut self, now: Timestamp) {
        self.0.retain(|_, tokens| {
            tokens.retain(|_, token| token.is_valid(now));
            !tokens.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use roost_model::SymmetricKey;

    use super::*;

    fn signer(letter: &str) -> Signer {
        let key = SymmetricKey::from_base64(&letter.repeat(32)).unwrap();
        (None, key.fingerprint())
    }

    #[test]
    fn a_token_signed_with_another_key_replaces_all_earlier_tokens() {
        let identity: Identity = "d".parse().unwrap();
        let mut tokens = EndpointTokens::default();
        for (endpoint, key) in [("messages", "B"), ("twin", "C")] {
            let text = format!("SharedAccessSignature sr=hub/devices/d/{endpoint}&sig=AAAA&se=1");
            tokens.insert(identity.clone(), text, Timestamp(9), signer(key));
        }
        let has = |node| tokens.get(&identity, node, Timestamp(0)).is_some();
        assert!(has(DeviceNode::Twin) && !has(DeviceNode::Events));
    }

    #[test]
    fn each_node_has_the_newest_token_that_covers_it_until_that_expires() {
        let identity: Identity = "d".parse().unwrap();
        let mut tokens = EndpointTokens::default();
        for (endpoint, expiry) in [
            ("messages", 20),
            ("messages/deviceBound", 10),
            ("files", 30),
        ] {
            let text = format!("SharedAccessSignature sr=hub/devices/d/{endpoint}&sig=AAAA&se=1");
            tokens.insert(identity.clone(), text, Timestamp(expiry), signer("B"));
        }
        let nodes = [
            DeviceNode::Events,
            DeviceNode::DeviceBound,
            DeviceNode::Twin,
        ];
        let allowed = |now| nodes.map(|node| tokens.get(&identity, node, Timestamp(now)).is_some());
        assert_eq!(allowed(9), [true, true, false]);
        assert_eq!(allowed(10), [true, false, false]);
        assert_eq!(
            tokens.longest_lived(&identity).unwrap().expires_at,
            Timestamp(20)
        );
        assert!(tokens.outlasts_others(&identity, &["messages".to_owned()], Timestamp(15)));
        assert!(!tokens.outlasts_others(&identity, &["twin".to_owned()], Timestamp(15)));
        tokens.remove_expired(Timestamp(20));
        assert!(tokens.is_empty());
    }
}
