//! Attached sessions.

use std::collections::BTreeSet;

use roost_model::{
    ConnectionEpoch, GatewayGrant, Grant, Identity, IdentityRecord, Incarnation, NodeId, Timestamp,
    identity_key,
};

use super::Reader;
use crate::error::PartitionError;
use crate::session::{EndedSession, SessionState};
use crate::session_summary::SessionSummary;
use crate::table;

impl Reader {
    /// Returns the identity's session, if one is attached. Does not touch the disk.
    pub fn session(&self, identity: &Identity) -> Option<SessionState> {
        self.shared
            .sessions
            .read()
            .get(&identity_key(identity))
            .cloned()
    }

    /// Updates a device's connection and activity timestamps from its plain MQTT clients. Returns whether any client is
    /// connected.
    pub fn complete_from_clients(&self, record: &mut IdentityRecord) -> bool {
        let key = identity_key(&record.identity);
        self.shared
            .sessions
            .read()
            .complete_from_clients(&key, record)
    }

    /// Returns all attached sessions, in the order of identities. Does not touch the disk.
    ///
    /// # Errors
    /// Fails if a session's key is corrupt.
    pub fn sessions(&self) -> Result<Vec<(Identity, SessionState)>, PartitionError> {
        self.sessions_where(|_| true)
    }

    /// Returns the epoch of the identity's session, if one is attached. Does not touch the disk.
    pub fn session_epoch(&self, identity: &Identity) -> Option<ConnectionEpoch> {
        let sessions = self.shared.sessions.read();
        sessions
            .get(&identity_key(identity))
            .map(|state| state.epoch)
    }

    /// Returns the epoch of the newest session that was attached.
    pub fn last_epoch(&self) -> ConnectionEpoch {
        self.row().last_epoch
    }

    /// Returns the nodes that hold sessions. Does not touch the disk.
    pub fn session_nodes(&self) -> BTreeSet<NodeId> {
        let sessions = self.shared.sessions.read();
        sessions.index().summaries.keys().copied().collect()
    }

    /// Calls `read` with the summary of a node's sessions. It runs under the sessions lock and must be fast.
    pub fn with_session_summary<T>(
        &self,
        node: NodeId,
        read: impl FnOnce(&SessionSummary) -> T,
    ) -> T {
        let sessions = self.shared.sessions.read();
        let empty = SessionSummary::default();
        read(sessions.index().summaries.get(&node).unwrap_or(&empty))
    }

    /// Returns whether any session belongs to an earlier incarnation of `node`.
    pub fn has_sessions_before(&self, node: NodeId, incarnation: Incarnation) -> bool {
        let sessions = self.shared.sessions.read();
        let earlier = (node, Incarnation(0))..(node, incarnation);
        sessions
            .index()
            .incarnations
            .range(earlier)
            .next()
            .is_some()
    }

    /// Returns the distinct grants of the sessions that gateways have opened.
    pub fn gateway_grants(&self) -> Vec<GatewayGrant> {
        let sessions = self.shared.sessions.read();
        sessions.index().gateways.keys().cloned().collect()
    }

    /// Returns the scope of each gateway that has relayed a message since the last call, and the time of its last one.
    pub fn take_relays(&self) -> Vec<(String, Timestamp)> {
        self.shared.sessions.write().take_relays()
    }

    /// Waits until [`Reader::take_relays`] has something to return. Only one task may wait at a time.
    pub async fn wait_for_relays(&self) {
        std::future::poll_fn(|context| self.shared.sessions.write().poll_relays(context)).await;
    }

    /// Returns the distinct grants of the sessions that policies have authorized.
    pub fn policy_grants(&self) -> Vec<Grant> {
        let sessions = self.shared.sessions.read();
        let policies = sessions.index().policies.iter();
        policies.map(|(grant, _)| grant.clone()).collect()
    }

    /// Returns whether a CA has authorized any session.
    pub fn has_authority_grants(&self) -> bool {
        self.shared.sessions.read().index().certificates > 0
    }

    /// Like [`Reader::sessions_where`], but returns only identifying fields, oldest first. Much cheaper in bulk.
    ///
    /// # Errors
    /// Fails if a session's key is corrupt.
    pub fn session_names_where(
        &self,
        mut predicate: impl FnMut(&SessionState) -> bool,
    ) -> Result<Vec<EndedSession>, PartitionError> {
        let mut found = {
            let sessions = self.shared.sessions.read();
            let matching = sessions.iter().filter(|(_, state)| predicate(state));
            let names =
                matching.map(|(key, state)| Ok(state.ended(table::identity::parse_key(key)?)));
            names.collect::<Result<Vec<_>, PartitionError>>()?
        };
        found.sort_unstable_by_key(|session| session.epoch);
        Ok(found)
    }

    /// Returns the sessions that satisfy `predicate`, which runs under the sessions lock and must be fast. No disk I/O.
    ///
    /// # Errors
    /// Fails if a session's key is corrupt.
    pub fn sessions_where(
        &self,
        predicate: impl Fn(&SessionState) -> bool,
    ) -> Result<Vec<(Identity, SessionState)>, PartitionError> {
        let mut found: Vec<(Box<[u8]>, SessionState)> = {
            let sessions = self.shared.sessions.read();
            let matching = sessions.iter().filter(|(_, state)| predicate(state));
            matching
                .map(|(key, state)| (key.into(), state.clone()))
                .collect()
        };
        found.sort_unstable_by(|(left, _), (right, _)| left.cmp(right));
        found
            .into_iter()
            .map(|(key, state)| Ok((table::identity::parse_key(&key)?, state)))
            .collect()
    }
}
