//! Dispatches the calls and streams of peers by their kind.

mod hub_queue;

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use bytes::{Buf as _, Bytes};
use roost_engine::GroupId;
use roost_model::NodeId;
use tokio::runtime::Handle;

use self::hub_queue::{HubQueue, catch_panic};
use crate::backup;
use crate::control::hosting::replacement;
use crate::control::{
    addresses, bootstrap, clock_sync, disk_space, divergence, drain, failover, hosting, hub_admin,
    membership, moves, node_certificate, removal, report, server_certificates, store_reports,
    usage,
};
use crate::event_files::skip;
use crate::hub::reading::barrier;
use crate::net::message_kinds;
use crate::net::peer_call::serve;
use crate::net::refusal::{MALFORMED, NOT_READY, refused};
use crate::net::rpc::{Acceptor, Refused, Responder, Stream};
use crate::observe::{comparing, disks, restart, scrub};
use crate::recovery::{hub_rescue, receive_events};
use crate::replica::confirm;
use crate::shared::{Cluster, Shared};
use crate::site;
use crate::slot;
use crate::spawn::spawn_boxed;

/// Holds the cluster weakly, because the network that it serves belongs to the cluster.
pub(crate) struct Inbound {
    shared: Weak<Shared>,
    /// `None` if the layer above shares this runtime.
    hubs: Option<HubQueue<HubMessage>>,
}

/// A call or a stream for one hub.
struct HubMessage {
    from: NodeId,
    kind: u8,
    bytes: Bytes,
    channel: Channel,
}

enum Channel {
    Call(Responder),
    Stream(Stream),
}

// === impl Inbound ===

impl Inbound {
    /// `serving` is the runtime of the layer above, if the links run on another one.
    pub(crate) fn new(shared: Weak<Shared>, serving: Option<&Handle>) -> Inbound {
        let node = shared.clone();
        let dispatch = move |message: HubMessage| message.dispatch(&node);
        let hubs = serving.map(|runtime| HubQueue::start(runtime, dispatch));
        Inbound { shared, hubs }
    }

    fn pass_to_hub(&self, from: NodeId, kind: u8, bytes: Bytes, channel: Channel) {
        let message = HubMessage {
            from,
            kind,
            bytes,
            channel,
        };
        let Some(hubs) = &self.hubs else {
            return message.dispatch(&self.shared);
        };
        if message.is_inline(&self.shared) {
            return catch_panic(|| message.dispatch(&self.shared));
        }
        // If the queue is full, a stream is dropped, which resets it.
        if let Some(Channel::Call(reply)) = hubs.push(message).map(|message| message.channel) {
            let refusal = Refused::new(Refused::OVERLOADED, "too many pending calls");
            reply.send(Err(refusal));
        }
    }
}

impl Acceptor for Inbound {
    fn is_urgent_call(&self, kind: u8) -> bool {
        message_kinds::is_urgent_call(kind)
    }

    fn on_call(&self, from: NodeId, kind: u8, payload: Bytes, reply: Responder) {
        let Some(shared) = self.shared.upgrade() else {
            return reply.send(Err(refused(NOT_READY, "the node is stopping")));
        };
        shared.was_contacted.store(true, Ordering::Relaxed);
        let response = match kind {
            message_kinds::RELEASED => hosting::handle_released(&shared, from, payload),
            message_kinds::CONFIRM => confirm::handle_claims(&shared.server, from, payload),
            message_kinds::LEAVING => membership::handle_leaving(&shared, from, payload),
            message_kinds::LOST_LINK => failover::handle_lost_link(&shared, payload),
            message_kinds::CLOCK => Ok(clock_sync::handle_clock(&shared.clock)),
            message_kinds::CERTIFICATE_EXPIRY => {
                node_certificate::handle_expiry(&shared, from, payload)
            }
            message_kinds::SERVER_CERTIFICATES => Ok(server_certificates::handle_request(&shared)),
            message_kinds::SERVICE_CALL | message_kinds::CHECKSUM | message_kinds::HUB_ENVELOPE => {
                return self.pass_to_hub(from, kind, payload, Channel::Call(reply));
            }
            _ => {
                spawn_boxed(async move {
                    reply.send(handle_slow_call(&shared, from, kind, payload).await)
                });
                return;
            }
        };
        reply.send(response.map_err(|error| refused(MALFORMED, error)));
    }

    fn on_stream(&self, from: NodeId, kind: u8, header: Bytes, stream: Stream) {
        let Some(shared) = self.shared.upgrade() else {
            return;
        };
        shared.was_contacted.store(true, Ordering::Relaxed);
        let server = shared.server.clone();
        match kind {
            message_kinds::APPEND_STREAM | message_kinds::SNAPSHOT
                if shared.is_forming_elsewhere(from) => {}
            message_kinds::APPEND_STREAM => {
                let rate_of = rate_of(&shared);
                tokio::spawn(async move { server.append_stream(header, stream, rate_of).await });
            }
            message_kinds::SNAPSHOT => {
                let rate_of = rate_of(&shared);
                spawn_boxed(async move {
                    let group = header.clone().try_get_u32_le().unwrap_or_default();
                    let disk_bytes = disks::replica_bytes(&shared, from, group).await;
                    drop(shared);
                    server.snapshot(header, stream, disk_bytes, rate_of).await;
                });
            }
            message_kinds::STAGE_EVENTS => {
                spawn_boxed(receive_events(shared, header, stream));
            }
            message_kinds::CONNECTIONS => {
                spawn_boxed(addresses::receive_connections(shared, header, stream));
            }
            _ => self.pass_to_hub(from, kind, header, Channel::Stream(stream)),
        }
    }
}

// === impl HubMessage ===

impl HubMessage {
    /// Returns whether this is a call that its hub handles on the link's task.
    fn is_inline(&self, node: &Weak<Shared>) -> bool {
        let (Channel::Call(_), Some(shared)) = (&self.channel, node.upgrade()) else {
            return false;
        };
        let cluster = Cluster { shared };
        let Ok((hub, message_kinds::SERVICE_CALL, payload)) =
            cluster.open_envelope(self.kind, self.bytes.clone())
        else {
            return false;
        };
        hub.local
            .service()
            .is_some_and(|service| service.is_inline_call(&payload))
    }

    fn dispatch(self, node: &Weak<Shared>) {
        let Some(shared) = node.upgrade() else {
            return;
        };
        let cluster = Cluster { shared };
        let from = self.from;
        let kind = self.kind;
        match self.channel {
            Channel::Call(reply) => on_hub_call(&cluster, from, kind, self.bytes, reply),
            Channel::Stream(stream) => on_hub_stream(&cluster, from, kind, self.bytes, stream),
        }
    }
}

/// Returns a lookup of each group's copy rate. It holds the cluster weakly, because a replica owns its request stream.
fn rate_of(shared: &Arc<Shared>) -> impl Fn(GroupId) -> Option<u64> + use<> {
    let shared = Arc::downgrade(shared);
    move |group| moves::copy_rate(&*shared.upgrade()?, group)
}

/// Handles the calls that cannot be answered synchronously.
async fn handle_slow_call(
    shared: &Arc<Shared>,
    from: NodeId,
    kind: u8,
    payload: Bytes,
) -> Result<Bytes, Refused> {
    match kind {
        message_kinds::PROBE => Ok(bootstrap::handle_probe(shared, from).await),
        message_kinds::STARTS => {
            serve(payload, |call| bootstrap::handle_starts(shared, from, call)).await
        }
        message_kinds::LEADER_REPORTS => Ok(removal::handle_leader_reports(shared).await),
        message_kinds::COMMIT_INDEXES => barrier::handle_commit_indexes(shared, from, payload)
            .await
            .map_err(|error| refused(MALFORMED, error)),
        message_kinds::META_PROPOSE => shared.propose_meta_here(payload).await,
        message_kinds::AWAIT_REVISION => hub_admin::handle_await_revision(shared, payload).await,
        message_kinds::USAGE => usage::handle_usage(shared, payload).await,
        message_kinds::ADDRESSES => addresses::handle_request(shared, from, payload).await,
        message_kinds::HISTORY => {
            serve(payload, |call| {
                divergence::handle_request(shared, from, call)
            })
            .await
        }
        message_kinds::REPORT => serve(payload, |call| report::handle_request(shared, call)).await,
        message_kinds::STORES => {
            serve(payload, |call| store_reports::handle_request(shared, call)).await
        }
        message_kinds::SLOT => {
            serve(payload, |call| slot::leader::handle_request(shared, call)).await
        }
        message_kinds::LED_SLOTS => {
            serve(payload, |call| slot::status::handle_request(shared, call)).await
        }
        message_kinds::SITE_MODES => {
            serve(payload, |call| site::modes::handle_request(shared, call)).await
        }
        message_kinds::REPLAY_PROGRESS => {
            serve(payload, |call| site::progress::handle_request(shared, call)).await
        }
        message_kinds::ERASE_REPLICAS => {
            serve(payload, |call| replacement::handle_request(shared, call)).await
        }
        message_kinds::ERASE_EXCEPT_EVENTS => {
            replacement::handle_except_events(shared, payload).await
        }
        message_kinds::DRAIN => {
            serve(payload, |call| drain::handle_request(shared, from, call)).await
        }
        message_kinds::DISK_NOTICE => {
            serve(payload, |call| {
                disk_space::handle_notice(shared, from, call)
            })
            .await
        }
        message_kinds::DISK_REPORT => {
            serve(payload, |call| disks::handle_request(shared, call)).await
        }
        message_kinds::DAMAGED_EVENTS => {
            serve(payload, |call| skip::handle_request(shared, call)).await
        }
        message_kinds::RESTART_REPORT => {
            serve(payload, |call| restart::handle_request(shared, call)).await
        }
        message_kinds::HELD_EVENTS => {
            serve(payload, |call| hosting::handle_held_events(shared, call)).await
        }
        message_kinds::SCRUB => serve(payload, |call| scrub::handle_request(shared, call)).await,
        message_kinds::FORK => {
            serve(payload, |call| hub_rescue::handle_request(shared, call)).await
        }
        _ => handle_raft_call(shared, from, kind, payload).await,
    }
}

async fn handle_raft_call(
    shared: &Shared,
    from: NodeId,
    kind: u8,
    payload: Bytes,
) -> Result<Bytes, Refused> {
    if shared.is_forming_elsewhere(from) {
        return Err(refused(
            NOT_READY,
            "this node belongs to a restored cluster",
        ));
    }
    let lost = |node| node != shared.me && !shared.network.is_up(node);
    shared.server.call(kind, payload, lost).await
}

fn on_hub_call(cluster: &Cluster, from: NodeId, kind: u8, payload: Bytes, reply: Responder) {
    match cluster.open_envelope(kind, payload) {
        Ok((hub, message_kinds::SERVICE_CALL, payload)) => match hub.local.service() {
            Some(service) => service.call(
                from,
                payload,
                Box::new(move |response| reply.send(response)),
            ),
            None => reply.send(Err(refused(NOT_READY, "the node is starting"))),
        },
        Ok((hub, message_kinds::CHECKSUM, payload)) => {
            spawn_boxed(async move { reply.send(comparing::handle_checksum(&hub, payload).await) });
        }
        Ok(_) => reply.send(Err(refused(MALFORMED, "unknown kind of call"))),
        Err(refusal) => reply.send(Err(refusal)),
    }
}

/// Dispatches a hub's stream. Dropping it resets it, and the peer retries here or elsewhere.
fn on_hub_stream(cluster: &Cluster, from: NodeId, kind: u8, header: Bytes, stream: Stream) {
    let Ok((hub, kind, header)) = cluster.open_envelope(kind, header) else {
        return;
    };
    match kind {
        message_kinds::SERVICE_STREAM => {
            if let Some(service) = hub.local.service() {
                service.stream(from, header, stream);
            }
        }
        message_kinds::LOG_PAGE => drop(spawn_boxed(slot::log::serve_peer(hub, header, stream))),
        message_kinds::MISSING_EVENTS => {
            spawn_boxed(site::events::serve_peer(hub, header, stream));
        }
        message_kinds::BACKUP => drop(spawn_boxed(backup::serve_peer(hub, header, stream))),
        kind => tracing::warn!(%from, kind, "a stream of an unknown kind is reset"),
    }
}
