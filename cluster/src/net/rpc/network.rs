//! A node's handle to its RPC multiplexer.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use roost_model::lineage::Lineage;
use roost_model::{Incarnation, Level, NodeId, Timestamp};
use rustls_pki_types::CertificateDer;
use tokio::sync::{broadcast, watch};
use tokio::time::{Instant, timeout};
use tokio_util::sync::DropGuard;

use super::acceptor::Acceptor;
use super::board::LinkEvent;
use super::call::CallError;
use super::core::Core;
use super::foreign::ForeignNodes;
use super::frame::MAX_PAYLOAD;
use super::hello::Lane;
use super::identity::{ClusterIdentity, Standing};
use super::link::Link;
use super::options::NetworkOptions;
use super::stream::Stream;
use super::{dialer, listener, metrics};
use crate::lateness::Lateness;
use crate::net::transport::{LinkCertificates, Transport, TransportError, not_after};

/// A handle for calls and streams to other nodes. Cheap to clone; when the last clone is dropped, all connections are
/// closed. An [`Acceptor`] should therefore not hold one, or only weakly.
#[derive(Clone)]
pub struct Network {
    inner: Arc<Inner>,
}

struct Inner {
    core: Arc<Core>,
    _stop: DropGuard,
}

// === impl Network ===

impl Network {
    /// Starts to accept connections; [`Network::set_peers`] makes it dial. To be called within a
    /// tokio runtime. Peers may call the acceptor before this returns.
    pub fn start(
        me: NodeId,
        transport: Arc<dyn Transport>,
        acceptor: Arc<dyn Acceptor>,
        options: NetworkOptions,
    ) -> Network {
        let core = Arc::new(Core::new(me, transport, acceptor, options));
        core.tasks.spawn(listener::listen(core.clone()));
        let measuring = core.lateness.clone().measure();
        core.tasks
            .spawn(core.stop.clone().run_until_cancelled_owned(measuring));
        let stop = core.stop.clone().drop_guard();
        Network {
            inner: Arc::new(Inner { core, _stop: stop }),
        }
    }

    /// Returns this node's id.
    pub fn me(&self) -> NodeId {
        self.inner.core.me
    }

    /// Returns the timer delay of the runtime on which the links run.
    pub(crate) fn lateness(&self) -> &Lateness {
        &self.inner.core.lateness
    }

    /// Returns the CAs trusted for node certificates; empty if the transport uses none.
    pub(crate) fn authorities(&self) -> Vec<CertificateDer<'static>> {
        self.inner.core.transport.authorities()
    }

    /// Returns the certificate expiry times of this node and of the peers that have connected.
    pub(crate) fn certificates(&self) -> BTreeMap<NodeId, Timestamp> {
        let core = &self.inner.core;
        let own = core.transport.certificate();
        let own = own.and_then(|own| Some((core.me, not_after(&own)?)));
        let mut expiries = core.certificates.lock().clone();
        expiries.extend(own);
        expiries
    }

    /// Replaces the expiry time that a peer's certificate had when the peer connected.
    pub(crate) fn note_certificate(&self, peer: NodeId, not_after: Timestamp) {
        self.inner.core.certificates.lock().insert(peer, not_after);
    }

    /// See [`Transport::link_certificates`].
    pub(crate) fn link_certificates(&self) -> Option<LinkCertificates> {
        self.inner.core.transport.link_certificates()
    }

    /// See [`Transport::refresh`].
    pub(crate) fn refresh_certificates(&self, is_forced: bool) -> Result<bool, TransportError> {
        let core = &self.inner.core;
        core.transport.refresh(core.me, is_forced)
    }

    /// Replaces the address book: nodes and where to dial them, `host:port`. Several addresses of a node are tried in
    /// turn. New nodes are dialed, removed ones disconnected and changed ones reconnected. This node itself is ignored.
    pub fn set_peers(&self, mut book: BTreeMap<NodeId, Vec<String>>) {
        let core = &self.inner.core;
        book.remove(&core.me);
        let mut peers = core.peers.write();
        if core.stop.is_cancelled() {
            return;
        }
        peers.retain(|node, peer| {
            let is_unchanged = book
                .get(node)
                .is_some_and(|addresses| *addresses == peer.control.addresses);
            if !is_unchanged {
                core.remove_peer(peer);
            }
            is_unchanged
        });
        for (node, addresses) in book {
            peers
                .entry(node)
                .or_insert_with(|| dialer::dial(core, node, &addresses));
        }
    }

    /// Replaces the list of nodes that were removed from the cluster: their connections end, and new ones are refused
    /// with that reason.
    pub fn turn_away(&self, nodes: &BTreeSet<NodeId>) {
        self.inner.core.turn_away(nodes);
    }

    /// Suspends or resumes networking. Suspending closes all connections and prevents new ones.
    pub(crate) fn set_suspended(&self, is_suspended: bool) {
        let core = &self.inner.core;
        core.suspended.send_replace(is_suspended);
        if is_suspended {
            core.disconnect(|_| true);
        }
    }

    pub(crate) fn is_suspended(&self) -> bool {
        *self.inner.core.suspended.borrow()
    }

    /// Closes the connections for which `condition` holds. It receives the cluster id that the peer named in the
    /// handshake.
    pub(crate) fn disconnect(&self, condition: impl Fn(Option<u128>) -> bool) {
        let core = &self.inner.core;
        core.disconnect(|connection| condition(connection.cluster()));
    }

    /// Returns the nodes that have recently answered for another cluster.
    pub(crate) fn foreign(&self) -> &ForeignNodes {
        &self.inner.core.foreign
    }

    pub(crate) fn standing(&self) -> Standing {
        *self.inner.core.standing.read()
    }

    /// Sets the standing that later handshakes carry.
    pub(crate) fn set_standing(&self, standing: Standing) {
        *self.inner.core.standing.write() = standing;
    }

    /// Returns whether the former cluster has ever been seen with enough nodes to acknowledge writes.
    pub(crate) fn has_yielded(&self) -> bool {
        self.inner.core.has_yielded.load(Ordering::Relaxed)
    }

    /// Records that this node yielded to the former cluster in an earlier run.
    pub(crate) fn set_yielded(&self) {
        self.inner.core.has_yielded.store(true, Ordering::Relaxed);
    }

    /// Returns the cluster that has reported this node's removal, if it is another than this node's.
    pub(crate) fn expelled_by(&self) -> Option<u128> {
        self.inner.core.expelled_by.get().copied()
    }

    /// Records the ancestry of a restored or rescued cluster. Only the first call has an effect.
    pub(crate) fn set_lineage(&self, lineage: Lineage<u128>) {
        self.inner.core.lineage.get_or_init(|| lineage);
    }

    /// Returns whether this node's cluster is known to be restored or rescued from `cluster`.
    pub(crate) fn descends_from(&self, cluster: u128) -> bool {
        self.inner.core.descends_from(cluster)
    }

    /// Returns the cluster id that handshakes carry.
    pub(crate) fn cluster(&self) -> Option<u128> {
        self.inner.core.identity.read().cluster
    }

    /// Sets the cluster identity that later handshakes carry.
    pub fn identify(&self, identity: ClusterIdentity) {
        *self.inner.core.identity.write() = identity;
    }

    /// Performs a handshake with a node outside the address book, to check that it is up and accepts this node. Returns
    /// its identity.
    ///
    /// # Errors
    /// A human-readable reason for the failure.
    pub async fn meet(&self, node: NodeId, address: &str) -> Result<ClusterIdentity, String> {
        let core = &self.inner.core;
        let established = core.initiate_handshake(node, address, Lane::Control).await;
        let established = established.map_err(|error| error.to_string())?;
        Ok(established.hello.identity)
    }

    /// The highest level that a node's release supports, if the node can be reached.
    pub fn newest_level(&self, node: NodeId) -> Option<Level> {
        self.inner.core.link_registry.newest_level(node)
    }

    /// Watches the last peer that was refused because its release is below the floor.
    pub(crate) fn old_peer(&self) -> watch::Receiver<Option<NodeId>> {
        self.inner.core.old_peer.subscribe()
    }

    /// Becomes true when a peer reports that this node was removed from the cluster.
    pub fn expelled(&self) -> watch::Receiver<bool> {
        self.inner.core.expelled.subscribe()
    }

    /// Calls a peer on the control lane and waits for its response. Dropping the future abandons
    /// the call; the peer is not notified. Calls that a task makes one after the other, without
    /// waiting for responses (each future polled before the next), arrive in that order.
    ///
    /// # Errors
    /// [`CallError`]. A peer that is known to be down is [`CallError::Unreachable`] at once, and
    /// so is this node itself.
    pub async fn call(
        &self,
        to: NodeId,
        kind: u8,
        payload: Bytes,
        deadline: Duration,
    ) -> Result<Bytes, CallError> {
        let called = async {
            check_size(&payload)?;
            let connection = self.link(to, Lane::Control)?.connection().await?;
            let is_urgent = self.inner.core.acceptor.is_urgent_call(kind);
            connection.call(kind, payload, is_urgent).await
        };
        let response = timeout(deadline, called)
            .await
            .unwrap_or(Err(CallError::TimedOut));
        if let Err(error) = &response {
            metrics::call_failed(error_label(error));
        }
        response
    }

    /// Opens a stream to a peer. Does not wait for the peer: if it refuses the stream, using it fails with
    /// [`StreamError::Reset`](super::StreamError::Reset).
    ///
    /// # Errors
    /// [`CallError::Unreachable`] without a link, [`CallError::Refused`] with
    /// [`Refused::OVERLOADED`](super::Refused::OVERLOADED) when too many streams are open,
    /// [`CallError::TooLarge`].
    pub async fn open(
        &self,
        to: NodeId,
        lane: Lane,
        kind: u8,
        header: Bytes,
    ) -> Result<Stream, CallError> {
        check_size(&header)?;
        let connection = self.link(to, lane)?.connection().await?;
        Ok(Stream::new(
            connection.open(kind, header).await?,
            connection,
        ))
    }

    /// Whether the control link that this node dialed to a peer is up.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.inner.core.link_registry.is_up(node)
    }

    /// Returns when the link to `node` came up, or `None` if it is down.
    pub(crate) fn up_since(&self, node: NodeId) -> Option<Instant> {
        self.inner.core.link_registry.up_since(node)
    }

    /// Watches the connected peers and their incarnations. A link that breaks and recovers between two reads is missed.
    pub fn links(&self) -> watch::Receiver<BTreeMap<NodeId, Incarnation>> {
        self.inner.core.link_registry.links()
    }

    /// Subscribes to link changes.
    pub fn link_events(&self) -> broadcast::Receiver<LinkEvent> {
        self.inner.core.link_registry.events()
    }

    /// Closes all connections and waits until every task has ended. Calls and streams in flight fail.
    pub async fn shutdown(&self) {
        let core = &self.inner.core;
        core.stop.cancel();
        let peers = std::mem::take(&mut *core.peers.write());
        peers.values().for_each(|peer| core.remove_peer(peer));
        core.tasks.close();
        core.tasks.wait().await;
    }

    fn link(&self, to: NodeId, lane: Lane) -> Result<Arc<Link>, CallError> {
        let peers = self.inner.core.peers.read();
        let peer = peers.get(&to).ok_or(CallError::Unreachable)?;
        Ok(match lane {
            Lane::Control => peer.control.clone(),
            Lane::Bulk => peer.bulk.clone(),
            Lane::Tunnel => peer.tunnel.clone(),
        })
    }
}

fn check_size(payload: &Bytes) -> Result<(), CallError> {
    match payload.len() {
        length if length > MAX_PAYLOAD => Err(CallError::TooLarge(length)),
        _ => Ok(()),
    }
}

fn error_label(error: &CallError) -> &'static str {
    match error {
        CallError::Unreachable => "unreachable",
        CallError::TimedOut => "timed_out",
        CallError::Refused { .. } => "refused",
        CallError::Closed => "closed",
        CallError::TooLarge(_) => "too_large",
    }
}

impl fmt::Debug for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Network")
            .field("me", &self.me())
            .finish_non_exhaustive()
    }
}
