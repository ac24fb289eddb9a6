//! When gateways last relayed a message for an identity of this partition.
//!
//! This is not replicated state. The leader collects it, and proposes it to the gateways' own partitions.

use std::collections::BTreeMap;

use roost_model::{Grant, Timestamp};

use crate::table::identity;

/// The maximum number of gateways. Further ones are not recorded until the leader has collected these.
const MAX_GATEWAYS: usize = 65_536;

/// The time of each gateway's last relayed message, by its scope.
#[derive(Debug, Default)]
pub(super) struct Relays(BTreeMap<String, Timestamp>);

impl Relays {
    /// Records a message of the session with this identity key and grant, for each gateway that it has passed.
    pub(super) fn record(&mut self, key: &[u8], grant: &Grant, at: Timestamp) {
        let Grant::Gateway(grant) = grant else {
            return;
        };
        // The messages of a gateway's own modules count for it anyway.
        if identity::device_part(key) == identity::device_key(&grant.gateway) {
            return;
        }
        for scope in &grant.scopes {
            if let Some(last) = self.0.get_mut(scope) {
                *last = at;
            } else if self.0.len() < MAX_GATEWAYS {
                self.0.insert(scope.clone(), at);
            }
        }
    }

    pub(super) fn take(&mut self) -> Vec<(String, Timestamp)> {
        Vec::from_iter(std::mem::take(&mut self.0))
    }
}
