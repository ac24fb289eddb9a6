//! Tokens that are limited to an endpoint of a device or module, such as `devices/d/messages/events`.
//!
//! A session relies on one token, whose expiry or revocation ends it. Its links may rely on others, which the
//! connection must verify again from time to time.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use roost_edge::{Credential, Edge};
use roost_model::{ErrorCode, Identity, SasToken, Timestamp};

use crate::address::DeviceNode;

/// A verified token.
#[derive(Debug)]
pub(crate) struct EndpointToken {
    text: String,
    expires_at: Timestamp,
    is_revoked: AtomicBool,
    is_being_verified: AtomicBool,
}

/// The newest token for each node, of the identities that have put a token for an endpoint.
#[derive(Debug, Default)]
pub(crate) struct EndpointTokens(HashMap<Identity, HashMap<DeviceNode, Arc<EndpointToken>>>);

// === impl EndpointToken ===

impl EndpointToken {
    pub(crate) fn credential(&self) -> Credential {
        Credential::Sas(self.text.clone())
    }

    /// Asks the identity's leader whether the token has been revoked, unless such a request is in flight.
    pub(crate) async fn revalidate(&self, edge: &Edge, identity: &Identity) {
        if self.is_being_verified.swap(true, Ordering::Relaxed) {
            return;
        }
        let host = edge.hub().to_string();
        let proved = Box::pin(edge.prove(identity.clone(), &host, self.credential())).await;
        if proved.is_err_and(|refusal| refusal.code() == ErrorCode::IotHubUnauthorized) {
            self.is_revoked.store(true, Ordering::Relaxed);
        }
        self.is_being_verified.store(false, Ordering::Relaxed);
    }

    fn is_valid(&self, now: Timestamp) -> bool {
        now < self.expires_at && !self.is_revoked.load(Ordering::Relaxed)
    }
}

// === impl EndpointTokens ===

impl EndpointTokens {
    /// Returns the number of identities.
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn contains(&self, identity: &Identity) -> bool {
        self.0.contains_key(identity)
    }

    /// Stores a verified token for the nodes that it covers.
    pub(super) fn insert(&mut self, identity: Identity, text: String, expires_at: Timestamp) {
        let Ok(parsed) = SasToken::parse(&text) else {
            return;
        };
        let token = Arc::new(EndpointToken {
            text,
            expires_at,
            is_revoked: AtomicBool::new(false),
            is_being_verified: AtomicBool::new(false),
        });
        let nodes = DeviceNode::below(parsed.endpoint()).map(|node| (node, Arc::clone(&token)));
        self.0.entry(identity).or_default().extend(nodes);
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

    /// Returns an identity's tokens, each once, in the order of their expiry.
    pub(crate) fn all(&self, identity: &Identity) -> Vec<Arc<EndpointToken>> {
        let tokens = self.0.get(identity).into_iter().flat_map(HashMap::values);
        let mut tokens = Vec::from_iter(tokens.cloned());
        tokens.sort_by_key(|token| (token.expires_at, Arc::as_ptr(token).addr()));
        tokens.dedup_by_key(|token| Arc::as_ptr(token).addr());
        tokens
    }

    /// Returns whether a token for `endpoint` covers a node, and lasts as long as those that it does not replace.
    pub(crate) fn outlasts_others(
        &self,
        identity: &Identity,
        endpoint: &[String],
        expires_at: Timestamp,
    ) -> bool {
        let covered = Vec::from_iter(DeviceNode::below(endpoint));
        let mut tokens = self.0.get(identity).into_iter().flatten();
        !covered.is_empty()
            && tokens.all(|(node, token)| covered.contains(node) || token.expires_at <= expires_at)
    }

    pub(super) fn forget_invalid(&mut self, now: Timestamp) {
        self.0.retain(|_, tokens| {
            tokens.retain(|_, token| token.is_valid(now));
            !tokens.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
            tokens.insert(identity.clone(), text, Timestamp(expiry));
        }
        let nodes = [
            DeviceNode::Events,
            DeviceNode::DeviceBound,
            DeviceNode::Twin,
        ];
        let allowed = |now| nodes.map(|node| tokens.get(&identity, node, Timestamp(now)).is_some());
        assert_eq!(allowed(9), [true, true, false]);
        assert_eq!(allowed(10), [true, false, false]);
        assert_eq!(tokens.all(&identity).len(), 2);
        assert!(tokens.outlasts_others(&identity, &["messages".to_owned()], Timestamp(15)));
        assert!(!tokens.outlasts_others(&identity, &["twin".to_owned()], Timestamp(15)));
        tokens.forget_invalid(Timestamp(20));
        assert!(tokens.is_empty());
    }
}
