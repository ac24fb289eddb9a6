//! The TLS session cache, for clients that resume without tickets (TLS 1.2).

use std::sync::Arc;

use rustls::server::{ServerSessionMemoryCache, StoresServerSessions};

const MAX_SESSIONS: usize = 10_000;
/// Maximum size of a cached session. A session includes the client's certificates, whose size an unauthenticated client
/// controls.
const MAX_SESSION_BYTES: usize = 4096;

/// A session cache that skips oversized sessions. Their clients do a full handshake instead.
#[derive(Debug)]
pub(super) struct BoundedSessionCache(Arc<ServerSessionMemoryCache>);

impl BoundedSessionCache {
    pub(super) fn new() -> Self {
        Self(ServerSessionMemoryCache::new(MAX_SESSIONS))
    }
}

impl StoresServerSessions for BoundedSessionCache {
    fn put(&self, key: Vec<u8>, value: Vec<u8>) -> bool {
        value.len() <= MAX_SESSION_BYTES && self.0.put(key, value)
    }

    fn get(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.0.get(key)
    }

    fn take(&self, key: &[u8]) -> Option<Vec<u8>> {
        self.0.take(key)
    }

    fn can_cache(&self) -> bool {
        self.0.can_cache()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_oversized_session_is_not_cached() {
        let sessions = BoundedSessionCache::new();
        assert!(sessions.put(vec![1], vec![0; MAX_SESSION_BYTES]));
        assert!(!sessions.put(vec![2], vec![0; MAX_SESSION_BYTES + 1]));
        assert!(sessions.get(&[1]).is_some() && sessions.get(&[2]).is_none());
    }
}
