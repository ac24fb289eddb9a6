//! Guesses the addresses at which the primary reaches the standby's cluster.

use roost_admin::NodeStatus;
use roost_model::HubName;

use crate::cli::standby::peer::parse_address;
use crate::service::{is_loopback, without_port};

/// More addresses would only prolong a call while the site is down.
const MAX_GUESSED_ADDRESSES: usize = 8;

/// Returns the hosts through which the command reaches the cluster, then the hosts of its nodes with the same port.
/// `names` are those of the hub, which lead to its primary.
pub(super) fn of_cluster(
    hosts: &[String],
    nodes: &[NodeStatus],
    names: &[&HubName],
) -> Vec<String> {
    let port = hosts
        .first()
        .map_or("", |host| &host[without_port(host).len()..]);
    let of_nodes = nodes
        .iter()
        .map(|node| format!("{}{port}", without_port(&node.address)));
    let is_hub_name = |host: &str| names.iter().any(|name| name.matches(host));
    let own = hosts.iter().filter(|host| !is_hub_name(host)).cloned();
    let mut addresses = Vec::new();
    for host in own.chain(of_nodes) {
        let address = parse_address(&host).ok();
        let address = address.filter(|address| !addresses.contains(address));
        addresses.extend(address);
    }
    // A loopback address works only if both sites are on one machine.
    if !addresses.iter().all(|address| is_loopback(address)) {
        addresses.retain(|address| !is_loopback(address));
    }
    addresses.truncate(MAX_GUESSED_ADDRESSES);
    addresses
}

#[cfg(test)]
mod tests {
    use super::*;

    fn guess(hosts: &[&str], nodes: &[&str]) -> Vec<String> {
        let hosts = Vec::from_iter(hosts.iter().map(|host| (*host).to_owned()));
        let nodes = Vec::from_iter(nodes.iter().map(|host| NodeStatus {
            address: format!("{host}:7600"),
            ..NodeStatus::default()
        }));
        of_cluster(&hosts, &nodes, &[&HubName::parse("hub.example").unwrap()])
    }

    #[test]
    fn the_nodes_follow_the_commands_own_address_and_have_its_port() {
        assert_eq!(
            guess(&["10.1.0.2:8443"], &["10.1.0.1", "10.1.0.2"]),
            ["10.1.0.2:8443", "10.1.0.1:8443"]
        );
        assert_eq!(
            guess(&["b.example"], &["[fd00::1]"]),
            ["b.example:443", "[fd00::1]:443"]
        );
    }

    #[test]
    fn addresses_that_would_lead_the_primary_to_itself_are_left_out() {
        assert_eq!(guess(&["hub.example"], &["node1"]), ["node1:443"]);
        assert_eq!(guess(&["localhost"], &["node1"]), ["node1:443"]);
        assert_eq!(guess(&["127.0.1.1"], &["127.0.1.1"]), ["127.0.1.1:443"]);
    }
}
