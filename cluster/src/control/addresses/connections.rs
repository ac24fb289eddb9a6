//! Shares the list of connections to an address with the hub's other nodes.
//!
//! A holder that loses power or its network closes no connections, so idle devices would only notice at their next
//! keep-alive, which takes minutes with the SDKs. The next holder sends each listed connection a tickle ACK: an
//! unsolicited TCP acknowledgement that makes the client notice at once.

use std::collections::BTreeMap;
use std::error::Error;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use roost_model::{NodeId, codec};
use tokio::time::{sleep, timeout};

use crate::address_daemon::{AddressKeeper, ClientConnection, MAX_LISTED_CONNECTIONS};
use crate::metrics;
use crate::net::message_kinds;
use crate::net::rpc::{Lane, Stream};
use crate::shared::Shared;

const VERSION: u8 = 1;
/// Base interval between listings. It grows with each connection, which bounds the CPU share spent on listing.
const PUBLISH_INTERVAL: Duration = Duration::from_secs(1);
const INTERVAL_PER_CONNECTION: Duration = Duration::from_micros(200);
/// Maximum connections per message.
const CHUNK: usize = 2_000;
const SEND_TIMEOUT: Duration = Duration::from_secs(10);

/// Sends the list of connections to each other node of the hub whenever it has changed, or that node has restarted.
pub(super) async fn publish(shared: &Shared, daemon: &dyn AddressKeeper, ip: IpAddr) {
    let mut listed = Vec::new();
    let mut delivered = BTreeMap::new();
    loop {
        sleep(PUBLISH_INTERVAL + INTERVAL_PER_CONNECTION * listed.len() as u32).await;
        let Ok(mut connections) = daemon.connections(ip).await else {
            continue;
        };
        connections.sort_unstable();
        if connections != listed {
            listed = connections;
            delivered = BTreeMap::new();
        }
        let meta = shared.meta_state();
        let home = meta
            .addresses
            .get(&ip)
            .map(|record| meta.nodes_of(record.hub))
            .unwrap_or_default();
        let mut peers = shared.network.links().borrow().clone();
        peers.retain(|peer, incarnation| {
            home.contains(peer) && delivered.get(peer) != Some(incarnation)
        });
        let sent = join_all(
            peers
                .keys()
                .map(|peer| timeout(SEND_TIMEOUT, send(shared, *peer, ip, &listed))),
        )
        .await;
        let reached = peers
            .into_iter()
            .zip(sent)
            .filter(|(_, sent)| matches!(sent, Ok(Ok(()))));
        delivered.extend(reached.map(|(peer, _)| peer));
    }
}

async fn send(
    shared: &Shared,
    to: NodeId,
    ip: IpAddr,
    connections: &[ClientConnection],
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let header = codec::encode(VERSION, &ip).into();
    let stream = shared
        .network
        .open(to, Lane::Bulk, message_kinds::CONNECTIONS, header);
    let (mut sender, mut receiver) = stream.await?.split();
    for chunk in connections.chunks(CHUNK) {
        sender.send(codec::encode(VERSION, &chunk).into()).await?;
    }
    sender.finish().await?;
    receiver.recv().await?;
    Ok(())
}

/// Serves [`message_kinds::CONNECTIONS`]. Keeps the previous list if the new one is truncated.
pub(crate) async fn receive_connections(
    shared: Arc<Shared>,
    header: Bytes,
    stream: Stream,
) -> Option<()> {
    let (_, ip) = codec::decode(VERSION, &header).ok()?;
    let (sender, mut receiver) = stream.split();
    let mut connections = Vec::new();
    while let Some(chunk) = receiver.recv().await.ok()? {
        connections.extend(
            codec::decode::<Vec<ClientConnection>>(VERSION, &chunk)
                .ok()?
                .1,
        );
        connections.truncate(MAX_LISTED_CONNECTIONS);
    }
    shared.addresses.connections.lock().insert(ip, connections);
    sender.finish().await.ok()
}

/// Removes the previous holder's connection list and, if `is_needed`, sends tickle ACKs to its connections.
pub(super) async fn tickle(
    shared: &Shared,
    daemon: &dyn AddressKeeper,
    ip: IpAddr,
    is_needed: bool,
) {
    let listed = shared.addresses.connections.lock().remove(&ip);
    let Some(connections) = listed.filter(|listed| is_needed && !listed.is_empty()) else {
        return;
    };
    metrics::connections_tickled(connections.len());
    if let Err(error) = daemon.tickle(ip, connections).await {
        tracing::warn!(address = %ip, %error, "cannot send tickle ACKs to the former holder's idle clients");
    }
}
