//! Caches the hub's `access` settings, and closes the sessions and streams that its IP filter excludes.

use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use roost_model::ErrorCode;
use roost_model::document::{AccessSettings, DocumentKey, NetworkList, StoredDocument};
use roost_model::network::peer_address;

use super::Context;
use super::device_stream::hosted::StreamCut;
use super::session::EdgeSession;
use crate::wire::session::CloseReason;

#[derive(Debug, Default)]
pub(crate) struct AccessCache {
    /// The stored document, and its decoded form. Its entity tag is no key, because the copy that replaces a demoted
    /// site's data may have the same tag for other settings.
    latest: RwLock<(Option<StoredDocument>, Arc<AccessSettings>)>,
    /// The device networks against which all sessions were last checked.
    enforced: Mutex<NetworkList>,
}

impl Context {
    /// Returns the section `access`, which is decoded once for each change.
    pub fn access(&self) -> Arc<AccessSettings> {
        let meta = self.meta_state();
        let stored = meta.document(self.hub.id(), &DocumentKey::of::<AccessSettings>(""));
        let latest = self.access_cache.latest.read();
        if latest.0.as_ref() == stored {
            return Arc::clone(&latest.1);
        }
        drop(latest);
        let access = stored.map(|stored| {
            stored.read::<AccessSettings>().unwrap_or_else(|error| {
                tracing::error!(%error, "cannot decode the access settings; refusing all clients");
                AccessSettings::deny_all()
            })
        });
        let access = Arc::new(access.unwrap_or_default());
        *self.access_cache.latest.write() = (stored.cloned(), Arc::clone(&access));
        access
    }

    /// Closes the sessions and streams of excluded addresses. Sessions are checked only when the list of allowed device
    /// networks has changed.
    pub(crate) fn enforce_networks(&self) {
        let mut enforced = self.access_cache.enforced.lock();
        let access = self.access();
        let devices = &access.device_networks;
        if *enforced != *devices {
            self.sessions
                .for_each(|session| close_if_excluded(session, devices));
            enforced.clone_from(devices);
        }
        if devices.is_any() && access.service_networks.is_any() {
            return;
        }
        for stream in self.streams.hosted.all() {
            let summary = stream.summary();
            for (peer, networks) in [
                (summary.service_peer, &access.service_networks),
                (summary.device_peer, devices),
            ] {
                if peer.is_some_and(|peer| !networks.allows(peer_address(&peer))) {
                    let reason = "the hub's IP filter excludes one end of the stream".to_owned();
                    stream.cut(StreamCut::Revoked(reason));
                }
            }
        }
    }
}

/// Closes the session unless `networks` allows its address. The session of a plain MQTT gateway's child has no address,
/// and ends with the gateway's session.
pub(crate) fn close_if_excluded(session: &EdgeSession, networks: &NetworkList) {
    if session.address.is_some() && !networks.allows(session.address) {
        session.close(CloseReason::Revoked(ErrorCode::IotHubUnauthorizedAccess));
    }
}
