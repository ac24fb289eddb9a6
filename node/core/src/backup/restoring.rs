//! Applies the options of a restore to the hub's record.

use std::sync::Arc;

use roost_cluster::HubRecord;
use roost_http::RestoreOptions;

/// Applies `options` to the hub record. Home nodes and floating IPs are restored only on request, because the original
/// hub may still hold the IPs and the nodes may differ.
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
