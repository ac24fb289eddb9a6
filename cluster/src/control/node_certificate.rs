//! Replaces the certificate for links to other nodes while the node runs.

use std::time::Duration;

use bytes::{Buf as _, Bytes};
use futures::future::join_all;
use roost_model::{NodeId, Timestamp};

use crate::net::message_kinds::CERTIFICATE_EXPIRY;
use crate::net::transport::TransportError;
use crate::replica::raft::encoding::Malformed;
use crate::shared::{Cluster, Shared};

const CALL_TIMEOUT: Duration = Duration::from_secs(2);

// === impl Cluster ===

impl Cluster {
    /// Reloads this node's certificate, key and CAs if their files have changed or `is_forced`. Returns whether it did.
    /// Existing links stay open.
    ///
    /// # Errors
    /// The files are unusable, or the certificate is not valid for this node. The previous ones then stay in use.
    pub fn reload_node_certificate(&self, is_forced: bool) -> Result<bool, TransportError> {
        self.shared().network.refresh_certificates(is_forced)
    }

    /// Tells the connected nodes when this node's certificate expires. They would otherwise learn it only from a new link.
    pub async fn announce_node_certificate(&self) {
        let network = &self.shared().network;
        let certificates = network.certificates();
        let Some(not_after) = certificates.get(&self.me()) else {
            return;
        };
        let payload = Bytes::copy_from_slice(&not_after.0.to_le_bytes());
        let peers = certificates.keys().filter(|node| **node != self.me());
        join_all(
            peers
                .map(|node| network.call(*node, CERTIFICATE_EXPIRY, payload.clone(), CALL_TIMEOUT)),
        )
        .await;
    }
}

/// Handles [`CERTIFICATE_EXPIRY`].
pub(crate) fn handle_expiry(
    shared: &Shared,
    from: NodeId,
    mut payload: Bytes,
) -> Result<Bytes, Malformed> {
    let not_after = Timestamp(payload.try_get_u64_le()?);
    shared.network.note_certificate(from, not_after);
    Ok(Bytes::new())
}
