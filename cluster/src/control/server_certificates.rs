//! The certificates that the nodes present to clients. Each node has its own files, so each has to be asked.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use roost_model::{NodeId, Timestamp, codec};

use crate::net::message_kinds::SERVER_CERTIFICATES;
use crate::shared::{Cluster, Shared};

const VERSION: u8 = 1;
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

// === impl Cluster ===

impl Cluster {
    /// Sets the subject and expiry time of each certificate that this node presents to clients.
    pub fn publish_server_certificates(&self, certificates: Vec<(String, Timestamp)>) {
        *self.shared().server_certificates.lock() = certificates;
    }

    /// The certificates that the other nodes have published. Leaves out those that do not answer within two seconds.
    pub async fn peer_server_certificates(&self) -> BTreeMap<NodeId, Vec<(String, Timestamp)>> {
        let shared = self.shared();
        let meta = shared.meta_state();
        let responses = join_all(meta.nodes.keys().map(|node| query_expiries(shared, *node))).await;
        let responses = meta.nodes.keys().zip(responses);
        responses
            .filter_map(|(node, response)| Some((*node, response?)))
            .collect()
    }
}

async fn query_expiries(shared: &Shared, node: NodeId) -> Option<Vec<(String, Timestamp)>> {
    let network = &shared.network;
    if node == shared.me {
        return None;
    }
    let call = network.call(node, SERVER_CERTIFICATES, Bytes::new(), QUERY_TIMEOUT);
    let (_, certificates) = codec::decode(VERSION, &call.await.ok()?).ok()?;
    Some(certificates)
}

/// Handles [`SERVER_CERTIFICATES`].
pub(crate) fn handle_request(shared: &Shared) -> Bytes {
    codec::encode(VERSION, &*shared.server_certificates.lock()).into()
}
