//! The dashboard of a development cluster, and links that sign in to any dashboard.

use std::time::Duration;

use roost::clock;
use roost_http::DashboardConfig;
use roost_model::sas::encode_resource;
use roost_model::{ConnectionString, ConnectionSubject, sign};

use super::nodes::DevNode;

/// How long a sign-in link is valid.
pub(crate) const LINK_LIFETIME: Duration = Duration::from_secs(5 * 60);

/// Builds a link with a token for each key in the URL fragment, which browsers do not send to servers.
pub(crate) fn sign_in_link(url: &str, keys: &[ConnectionString], lifetime: Duration) -> String {
    let fields = |key: &ConnectionString| {
        let ConnectionSubject::Policy(policy) = &key.subject else {
            return None;
        };
        let resource = encode_resource(&key.host, &["ui", "sign-in"]);
        let token = sign(&resource, &key.key, clock::after(lifetime), Some(policy));
        Some(token.split_once(' ')?.1.to_owned())
    };
    let tokens: Vec<String> = keys.iter().filter_map(fields).collect();
    format!("{url}/#{}", tokens.join(","))
}

/// Returns a node's dashboard settings. Loopback-only listeners use plain HTTP, which avoids the browser's warning
/// about the development CA.
pub(super) fn config(node: &DevNode) -> DashboardConfig {
    let mut config = DashboardConfig::default();
    if let Some(port) = node.dashboard_port {
        config.listen = node.client_sockets(port);
        config.tls = config
            .listen
            .iter()
            .any(|socket| !socket.ip().is_loopback());
    }
    config
}

/// Returns the address of the node's dashboard for a browser on this machine.
pub(super) fn url(node: &DevNode) -> Option<String> {
    let scheme = if config(node).tls { "https" } else { "http" };
    Some(format!("{scheme}://{}", node.socket(node.dashboard_port?)))
}
