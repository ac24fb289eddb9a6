//! Accepts the connections that peers dial.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use super::connection::Connection;
use super::core::Core;
use super::foreign::ForeignNode;
use super::handshake::{HandshakeError, accept_hello};
use super::hello::Hello;
use super::identity::Standing;
use super::{metrics, reader};
use crate::net::transport::{Incoming, TransportError};

/// Pause after a failed accept: it usually means that the process is out of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);
/// How long a provisional node waits for further nodes of the former cluster before it tells a single one to exit.
const REMOVAL_DELAY: Duration = Duration::from_secs(10);

/// Accepts connections until the network shuts down.
pub(crate) async fn listen(core: Arc<Core>) {
    let stop = core.stop.clone();
    stop.run_until_cancelled(accept_all(core)).await;
}

async fn accept_all(core: Arc<Core>) {
    let handshakes = Arc::new(Semaphore::new(
        core.options.max_handshakes.clamp(1, 1 << 16),
    ));
    loop {
        let Ok(permit) = handshakes.clone().acquire_owned().await else {
            return;
        };
        match core.transport.accept_from().await {
            Ok(_) if *core.suspended.borrow() => {}
            Ok((peer, incoming)) => {
                let task_core = core.clone();
                let stop = core.stop.clone();
                core.tasks.spawn(async move {
                    let handshake_result = accept_handshake(&task_core, incoming);
                    let Some(established) = stop.run_until_cancelled(handshake_result).await else {
                        return;
                    };
                    drop(permit);
                    match established {
                        Ok(accepted) => serve(&task_core, accepted).await,
                        Err(error) => {
                            metrics::handshake_refused();
                            task_core.note_old_release(&error);
                            tracing::warn!(%peer, %error, "a connection was refused");
                        }
                    }
                });
            }
            Err(TransportError::Closed) => return,
            Err(error) => {
                tracing::error!(%error, "cannot accept peer connections");
                sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

struct Accepted {
    connection: Arc<Connection>,
    established: super::handshake::Established,
}

async fn accept_handshake(
    core: &Arc<Core>,
    incoming: Incoming,
) -> Result<Accepted, HandshakeError> {
    let handshake = async {
        let stream = incoming.await?;
        let not_after = stream.credential().not_after();
        let established = accept_hello(
            stream,
            |lane| core.hello(lane),
            |ours, theirs| admit(core, ours, theirs),
        )
        .await?;
        if let Some(not_after) = not_after {
            let mut known = core.certificates.lock();
            known.insert(established.hello.node, not_after);
        }
        Ok(established)
    };
    let handshake_result = timeout(core.options.dial_timeout, handshake).await;
    let established = handshake_result.unwrap_or(Err(HandshakeError::TimedOut))?;
    let window = core.receive_window();
    let connection = Connection::new(&established.hello, &core.options, window);
    Ok(Accepted {
        connection,
        established,
    })
}

/// Checks a peer's hello, and records a peer of another cluster.
fn admit(core: &Core, ours: &Hello, theirs: &Hello) -> Result<(), HandshakeError> {
    let peer = theirs.node;
    if peer == core.me {
        return Err(HandshakeError::SelfConnection);
    }
    if let Some((ours, other)) = ours.identity.conflict_with(&theirs.identity) {
        let node = ForeignNode {
            cluster: other,
            standing: theirs.standing,
        };
        core.record_foreign(peer, node);
        if !(core.is_removed(peer) && supersedes(core, other, theirs)) {
            return Err(HandshakeError::OtherCluster {
                peer,
                ours,
                theirs: other,
            });
        }
    }
    if core.is_removed(peer) {
        return Err(HandshakeError::Removed(peer));
    }
    check_incarnation(core, theirs)
}

/// Returns whether this cluster's removals also apply to the nodes of `cluster`, so that the nodes that a rescue has
/// declared lost exit. While the rescue is provisional, they apply only to a node that has stayed alone, and only if
/// this node has never yielded to the former cluster.
fn supersedes(core: &Core, cluster: u128, theirs: &Hello) -> bool {
    let has_quorum = |node: &ForeignNode| node.standing == Standing::Quorum;
    let gives_way = *core.standing.read() == Standing::Provisional
        && (core.has_yielded.load(Ordering::Relaxed)
            || core.foreign.seen_for(theirs.node) < REMOVAL_DELAY
            || core.foreign.current().values().any(has_quorum));
    core.descends_from(cluster) && theirs.standing != Standing::Provisional && !gives_way
}

/// Rejects a connection from an earlier run of a peer, so that it cannot replace one from the current run.
fn check_incarnation(core: &Core, theirs: &Hello) -> Result<(), HandshakeError> {
    let accepted = core.accepted.lock();
    match accepted.get(&(theirs.node, theirs.lane)) {
        Some(live) if live.incarnation() > theirs.incarnation => {
            Err(HandshakeError::StaleIncarnation(theirs.node))
        }
        _ => Ok(()),
    }
}

/// Runs the connection to its end. Closes it gracefully when the network shuts down.
async fn serve(core: &Arc<Core>, accepted: Accepted) {
    let Accepted {
        connection,
        established,
    } = accepted;
    let key = (connection.peer(), connection.lane());
    // A peer has one connection per lane, so it has abandoned the previous one.
    let previous = core.accepted.lock().insert(key, connection.clone());
    if let Some(previous) = previous {
        previous.close();
    }
    if core.is_removed(connection.peer()) {
        connection.close();
    }
    core.on_peer_connected(connection.peer(), connection.incarnation());
    let registered = Registered {
        core,
        connection: &connection,
    };
    let mut running = pin!(reader::run(
        &connection,
        Some(&*core.acceptor),
        established.io,
        established.decoder,
        &core.options,
        &core.lateness,
    ));
    let ended = tokio::select! {
        ended = &mut running => ended,
        () = core.stop.cancelled() => {
            connection.close();
            running.await
        }
    };
    drop(registered);
    tracing::debug!(
        peer = %connection.peer(), lane = connection.lane().name(), reason = %ended,
        "peer connection closed"
    );
}

/// Unregisters the connection on drop.
struct Registered<'a> {
    core: &'a Core,
    connection: &'a Arc<Connection>,
}

impl Drop for Registered<'_> {
    fn drop(&mut self) {
        let key = (self.connection.peer(), self.connection.lane());
        let mut accepted = self.core.accepted.lock();
        if accepted
            .get(&key)
            .is_some_and(|live| Arc::ptr_eq(live, self.connection))
        {
            accepted.remove(&key);
        }
    }
}
