//! Applies the options of a restore to the hub's record.

use std::sync::Arc;

use roost_cluster::HubRecord;
use roost_http::RestoreOptions;

/// Leaves in the record what the restored hub is to have. Home and floating IPs come back only when they are asked for:
/// the original may still hold them, and the nodes may be others.
pub fn adjust(hub: &mut HubRecord, options: &RestoreOptions) {
    let configuration = &mut hub.unit.settings.configuration;
    if let Some(name) = &options.name {
        hub.certificate.take_if(|_| *name != configuration.name);
        configuration.name = name.clone();
        configuration.aliases.clear();
    }
    if !options.homes {
        hub.home = options.nodes.clone();
    }
    if !options.addresses {
        hub.addresses.clear();
    }
    if let Some(routing) = hub.routing.as_mut().filter(|_| options.pause_routes) {
        Arc::make_mut(routing).document.pause_all();
    }
}
