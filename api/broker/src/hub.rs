//! The broker's state for one hub.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roost_edge::{Edge, Refusal};
use roost_model::ETag;
use roost_model::document::{MqttLimits, MqttSettings};
use tokio_util::sync::CancellationToken;

use crate::kept::Quota;
use crate::profile::{Offline, Profile, get_profile, profile_versions};
use crate::tail::{Budget, Tails};

/// The log readers and cached settings that a hub's connections on this node share.
#[derive(Debug)]
pub(crate) struct Hub {
    /// An edge handle whose methods all act on this hub.
    pub(crate) edge: Edge,
    pub(crate) tails: Arc<Tails>,
    pub(crate) quota: Quota,
    settings: Mutex<Arc<Settings>>,
}

/// The hub's settings and profiles at one revision.
#[derive(Debug, Default)]
pub(crate) struct Settings {
    revision: Option<u64>,
    pub(crate) mqtt: MqttSettings,
    pub(crate) limits: MqttLimits,
    /// How long events are kept.
    pub(crate) retention: Duration,
    pub(crate) profiles: BTreeMap<String, ActiveProfile>,
    /// The names of the profiles that queue commands.
    pub(crate) queueing_profiles: Vec<String>,
}

/// A profile, and the signals that end its connections.
#[derive(Debug, Clone)]
pub(crate) struct ActiveProfile {
    pub(crate) profile: Arc<Profile>,
    /// The version that was last parsed; `None` for a built-in profile.
    etag: Option<ETag>,
    /// Cancelled when the profile's rules change.
    pub(crate) revoked: CancellationToken,
    /// Cancelled together with `revoked`, and also when the hub stops allowing connections without TLS.
    pub(crate) plaintext_revoked: CancellationToken,
}

impl Hub {
    pub(crate) fn new(edge: Edge, budget: Budget) -> Self {
        Self {
            tails: Tails::new(edge.client().clone(), budget),
            edge,
            quota: Quota::default(),
            settings: Mutex::default(),
        }
    }

    /// Returns the cached settings, for use on per-message paths.
    pub(crate) fn settings(&self) -> Arc<Settings> {
        Arc::clone(&self.settings.lock())
    }

    /// Reloads the settings if they have changed, and ends the connections that they no longer allow.
    pub(crate) fn refresh(&self) -> Result<Arc<Settings>, Refusal> {
        let mut current = self.settings.lock();
        let client = self.edge.client();
        let revision = Some(client.revision());
        if revision == current.revision {
            return Ok(Arc::clone(&current));
        }
        let mqtt = client.mqtt_settings();
        let retention = client.configuration()?.0.retention.age;
        let mut profiles = BTreeMap::new();
        let mut stale = current.profiles.clone();
        // A new copy from the other site can reuse an entity tag for other content.
        let are_etags_unique = client.cluster_hub().site().peer.is_none();
        for (name, etag) in profile_versions(client) {
            let mut active = match stale.get(&name) {
                Some(old) if are_etags_unique && old.etag == etag => old.clone(),
                old => {
                    let Some(named) = get_profile(client, &name)? else {
                        continue;
                    };
                    let unchanged = old
                        .filter(|old| old.profile.has_same_rules(&named.profile))
                        .cloned();
                    let active = unchanged.unwrap_or_else(|| ActiveProfile::new(named.profile));
                    ActiveProfile {
                        etag: named.etag,
                        ..active
                    }
                }
            };
            if stale
                .get(&name)
                .is_some_and(|old| Arc::ptr_eq(&old.profile, &active.profile))
            {
                stale.remove(&name);
            }
            if !mqtt.plaintext {
                active.plaintext_revoked.cancel();
            } else if active.plaintext_revoked.is_cancelled() {
                active.plaintext_revoked = active.revoked.child_token();
            }
            profiles.insert(name, active);
        }
        for changed in stale.values() {
            changed.revoked.cancel();
        }
        let queueing_profiles = profiles
            .iter()
            .filter(|(_, active)| active.profile.offline == Some(Offline::Queue));
        let queueing_profiles = queueing_profiles.map(|(name, _)| name.clone()).collect();
        *current = Arc::new(Settings {
            revision,
            mqtt,
            limits: client.mqtt_limits(),
            retention,
            profiles,
            queueing_profiles,
        });
        Ok(Arc::clone(&current))
    }

    /// Refreshes the settings at each change, until the hub is deleted.
    pub(crate) async fn watch_settings(&self) {
        let mut meta = self.edge.cluster_hub().cluster().meta();
        loop {
            if let Err(error) = self.refresh() {
                tracing::warn!(
                    hub = self.edge.hub_label(),
                    "cannot read the MQTT profiles: {error}"
                );
            }
            tokio::select! {
                biased;
                _ = self.edge.deleted() => return,
                changed = meta.changed() => if changed.is_err() { return },
            }
        }
    }
}

impl ActiveProfile {
    fn new(profile: Arc<Profile>) -> Self {
        let revoked = CancellationToken::new();
        Self {
            profile,
            etag: None,
            plaintext_revoked: revoked.child_token(),
            revoked,
        }
    }
}
