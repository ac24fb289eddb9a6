//! The nodes of a development cluster: addresses, ports and files.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use super::DevError;
use super::settings::Settings;

/// The ports of every node. The SDKs hard-code the first three, so each node gets its own address instead.
pub(super) const MQTT_PORT: u16 = 8883;
pub(super) const AMQP_PORT: u16 = 5671;
pub(super) const HTTPS_PORT: u16 = 443;
pub(super) const PLAINTEXT_PORT: u16 = 1883;
pub(super) const CLUSTER_PORT: u16 = 7600;
pub(super) const METRICS_PORT: u16 = 9600;

/// One node of the cluster.
#[derive(Debug, Clone)]
pub(super) struct DevNode {
    pub(super) id: u8,
    pub(super) address: Ipv4Addr,
    /// The client-facing addresses: the node's own, and the one given with `--listen`.
    client_addresses: Vec<Ipv4Addr>,
    /// The port of the dashboard, once a free one is found.
    pub(super) dashboard_port: Option<u16>,
    /// The port for Kafka clients, once a free one is found.
    pub(super) kafka_port: Option<u16>,
    /// Whether it also accepts MQTT without TLS.
    pub(super) accepts_plaintext: bool,
    /// The path of `node-{id}.toml`.
    pub(super) config: PathBuf,
    /// Standard output and standard error of the process that `roost dev` starts.
    pub(super) log: PathBuf,
    /// The node's data folder.
    pub(super) storage: PathBuf,
}

impl DevNode {
    pub(super) fn socket(&self, port: u16) -> SocketAddr {
        SocketAddr::new(IpAddr::V4(self.address), port)
    }

    /// Returns the sockets of a listener for devices and back ends.
    pub(super) fn client_sockets(&self, port: u16) -> Vec<SocketAddr> {
        let addresses = self.client_addresses.iter();
        addresses.map(|&address| (address, port).into()).collect()
    }

    /// Returns the sockets of its listener for MQTT without TLS, if it has one.
    pub(super) fn plaintext_sockets(&self) -> Vec<SocketAddr> {
        if self.accepts_plaintext {
            self.client_sockets(PLAINTEXT_PORT)
        } else {
            Vec::new()
        }
    }

    /// Returns the URL of the node's readiness probe.
    pub(super) fn readiness_url(&self) -> String {
        format!("http://{}/readyz", self.socket(METRICS_PORT))
    }
}

/// Returns the data folder of node `id`.
pub(super) fn storage_of(directory: &Path, id: u8) -> PathBuf {
    directory.join(format!("node-{id}"))
}

/// Returns the path of the configuration file for node `id`.
pub(super) fn config_of(directory: &Path, id: u8) -> PathBuf {
    directory.join(format!("node-{id}.toml"))
}

/// Returns the nodes that the settings describe. The first also accepts clients at `listen`.
///
/// # Errors
/// The loopback network has too few addresses for the nodes, or `listen` takes the ports of another node.
pub(super) fn plan(
    directory: &Path,
    settings: &Settings,
    listen: Option<Ipv4Addr>,
) -> Result<Vec<DevNode>, DevError> {
    let first = settings.first_address;
    let no_room = || DevError::Addresses {
        first,
        nodes: settings.nodes,
    };
    let last = u32::from(first)
        .checked_add(u32::from(settings.nodes))
        .ok_or_else(no_room)?;
    if settings.nodes == 0 || !first.is_loopback() || !Ipv4Addr::from(last).is_loopback() {
        return Err(no_room());
    }
    let address = |id: u8| Ipv4Addr::from(u32::from(first) + u32::from(id) - 1);
    if let Some(listen) = listen
        && (2..=settings.nodes).any(|id| listen.is_unspecified() || listen == address(id))
    {
        let nodes = settings.nodes;
        return Err(DevError::ListenOverlaps { listen, nodes });
    }
    let node = |id: u8| DevNode {
        id,
        address: address(id),
        client_addresses: match listen.filter(|&listen| id == 1 && listen != first) {
            Some(all) if all.is_unspecified() => vec![all],
            Some(extra) => vec![first, extra],
            None => vec![address(id)],
        },
        dashboard_port: None,
        kafka_port: None,
        accepts_plaintext: false,
        config: config_of(directory, id),
        log: directory.join(format!("node-{id}.log")),
        storage: storage_of(directory, id),
    };
    Ok((1..=settings.nodes).map(node).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(nodes: u8, first_address: Ipv4Addr) -> Settings {
        Settings {
            nodes,
            hub: "h".to_owned(),
            partitions: 1,
            first_address,
            hostname: None,
            is_trial: false,
        }
    }

    #[test]
    fn each_node_has_the_next_loopback_address() {
        let nodes = plan(Path::new("/d"), &settings(3, Ipv4Addr::LOCALHOST), None).unwrap();
        let addresses: Vec<String> = nodes
            .iter()
            .map(|node| node.socket(MQTT_PORT).to_string())
            .collect();
        assert_eq!(
            addresses,
            ["127.0.0.1:8883", "127.0.0.2:8883", "127.0.0.3:8883"]
        );
        assert_eq!(nodes[2].config, Path::new("/d/node-3.toml"));
    }

    #[test]
    fn the_first_node_listens_at_the_extra_address_unless_another_node_needs_it() {
        let sockets = |nodes, listen: &str| {
            let settings = settings(nodes, Ipv4Addr::LOCALHOST);
            let nodes = plan(Path::new("/d"), &settings, listen.parse().ok()).ok()?;
            let sockets = nodes.iter().map(|node| node.client_sockets(1));
            Some(format!("{:?}", Vec::from_iter(sockets)))
        };
        for (nodes, listen, expected) in [
            (1, "0.0.0.0", Some("[[0.0.0.0:1]]")),
            (1, "127.0.0.1", Some("[[127.0.0.1:1]]")),
            (
                2,
                "10.0.0.7",
                Some("[[127.0.0.1:1, 10.0.0.7:1], [127.0.0.2:1]]"),
            ),
            (2, "0.0.0.0", None),
            (2, "127.0.0.2", None),
        ] {
            assert_eq!(sockets(nodes, listen).as_deref(), expected, "{listen}");
        }
    }

    #[test]
    fn nodes_outside_the_loopback_network_are_refused() {
        for (nodes, first) in [
            (0, Ipv4Addr::LOCALHOST),
            (1, Ipv4Addr::new(10, 0, 0, 1)),
            (3, Ipv4Addr::new(127, 255, 255, 253)),
            (1, Ipv4Addr::BROADCAST),
        ] {
            let error = plan(Path::new("/d"), &settings(nodes, first), None).unwrap_err();
            assert!(
                matches!(error, DevError::Addresses { .. }),
                "{nodes} from {first}"
            );
        }
    }
}
