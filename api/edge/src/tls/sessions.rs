//! Sessions remembered for clients that resume them without tickets (TLS 1.2).

use std::sync::Arc;

use rustls::server::{ServerSessionMemoryCache, StoresServerSessions};

/// How many are remembered.
const SESSIONS: usize = 10_000;
/// Bytes of the longest one. It holds the certificates that the client has shown, and unauthenticated clients may present any.
const LONGEST: usize = 4096;

/// All but the long ones, whose clients do a full handshake again.
#[derive(Debug)]
pub(super) struct ShortSessions(Arc<ServerSessionMemoryCache>);

impl ShortSessions {
    pub(super) fn new() -> Self {
        Self(ServerSessionMemoryCache::new(SESSIONS))
    }
}

impl StoresServerSessions for ShortSessions {
    fn put(&self, key: Vec<u8>, value: Vec<u8>) -> bool {
        value.len() <= LONGEST && self.0.put(key, value)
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
    fn a_long_session_is_not_remembered() {
        let sessions = ShortSessions::new();
        assert!(sessions.put(vec![1], vec![0; LONGEST]));
        assert!(!sessions.put(vec![2], vec![0; LONGEST + 1]));
        assert!(sessions.get(&[1]).is_some() && sessions.get(&[2]).is_none());
    }
}
