//! Writes the files that the nodes need before they start.

use std::net::{IpAddr, Ipv6Addr};
use std::path::{Path, PathBuf};

use roost::daemon::config::{HubConfig, LogConfig, NodeConfig};
use roost::files::{self, Access};
use roost::policies::Policies;
use roost_actors::Timings;
use roost_amqp::AmqpConfig;
use roost_cluster::transport::tcp::CertificatePaths;
use roost_cluster::{ClusterSettings, PeerConfig, RaftTimings, StorageConfig};
use roost_edge::{Network, ProxyConfig, TlsSettings};
use roost_http::HttpConfig;
use roost_kafka::KafkaConfig;
use roost_model::{ByteSize, HubName, Level, Limits, SymmetricKey};
use roost_mqtt::MqttConfig;
use roost_sinks::RoutingConfig;

use super::nodes::{AMQP_PORT, CLUSTER_PORT, DevNode, HTTPS_PORT, METRICS_PORT, MQTT_PORT};
use super::rsa::{self, RsaCertificate};
use super::settings::Settings;
use super::{CERTIFICATE_LIFETIME, DevError, dashboard, policies};
use crate::pki::{Authority, KeyKind, ServerName};

/// The block cache size, kept small because the nodes share one machine.
const CACHE_SIZE: ByteSize = ByteSize::mebibytes(128);

/// Names for the machine itself that the certificate covers besides the hub's.
const LOCAL_NAMES: [&str; 2] = ["localhost", "roost.local"];

/// The prepared files that the manifest refers to.
#[derive(Debug)]
pub(super) struct Prepared {
    pub(super) ca: PathBuf,
    pub(super) policies: Policies,
    pub(super) rsa: RsaCertificate,
}

/// Creates the CA and the policies on the first start, and the certificates and configurations on every start.
///
/// # Errors
/// The folder cannot be written, or holds damaged files.
pub(super) fn prepare(
    directory: &Path,
    settings: &Settings,
    nodes: &[DevNode],
    key: Option<&SymmetricKey>,
) -> Result<Prepared, DevError> {
    let policies_file = directory.join("policies.toml");
    let policies = policies::load_or_create(&policies_file, key)?;
    // A hub with a host name is for real devices, some of which verify only RSA. Generating that key delays the start.
    let kind = match &settings.hostname {
        Some(name) if name.as_str() != "localhost" => rsa::KEY_KIND,
        _ => KeyKind::P256,
    };
    let authority = Authority::load_or_create(directory, "Roost development authority", kind)?;
    let names = server_names(settings, nodes);
    let distribution_point = authority.distribution_point(&[server_name(&settings.host())]);
    let authority = authority.with_revocation_list(distribution_point.clone(), Vec::new());
    let server = authority
        .issue_server(&names, CERTIFICATE_LIFETIME)?
        .write(directory, "server")?;
    let rsa = RsaCertificate {
        directory: directory.to_owned(),
        names: names.clone(),
        distribution_point,
    };
    if rsa.key().is_file() {
        rsa.issue(&authority)?;
    }
    let peers = peers(nodes);
    let routed = directory.join("routed");
    files::create_folder(&routed)?;
    let hub = hub(settings, &names, policies_file)?;
    for node in nodes {
        let certificates = link_certificates(&authority, directory, node.id.into())?;
        let config = NodeConfig {
            cluster: cluster(settings, node, &peers, certificates),
            node: Default::default(),
            storage: StorageConfig {
                dir: node.storage.clone(),
                cache_bytes: CACHE_SIZE.bytes() as usize,
            },
            hub: hub.clone(),
            tls: TlsSettings {
                certificate: server.certificate.clone(),
                key: server.key.clone(),
                additional: vec![rsa.files()],
            },
            mqtt: MqttConfig {
                listen: node.client_sockets(MQTT_PORT),
                plaintext_listen: node.plaintext_sockets(),
                ..MqttConfig::default()
            },
            amqp: AmqpConfig {
                listen: node.client_sockets(AMQP_PORT),
                ..AmqpConfig::default()
            },
            https: HttpConfig {
                listen: node.client_sockets(HTTPS_PORT),
                probes: Some(node.socket(METRICS_PORT)),
                ..HttpConfig::default()
            },
            kafka: kafka(node),
            dashboard: dashboard::config(node),
            proxy: ProxyConfig::default(),
            addresses: Default::default(),
            routing: routing(&routed, settings.is_trial),
            files: Default::default(),
            sessions: Timings::default(),
            limits: Limits::default(),
            log: LogConfig::default(),
            otlp: Default::default(),
        };
        files::write(&node.config, &config.to_toml()?, Access::Everyone)?;
    }
    Ok(Prepared {
        ca: authority.certificate_file().to_owned(),
        policies,
        rsa,
    })
}

fn cluster(
    settings: &Settings,
    node: &DevNode,
    peers: &[PeerConfig],
    certificates: CertificatePaths,
) -> ClusterSettings {
    ClusterSettings {
        name: settings.hub.clone(),
        node_id: node.id.into(),
        listen: node.socket(CLUSTER_PORT),
        advertise: None,
        certificates,
        peers: peers.to_vec(),
        raft: RaftTimings::default(),
        clock_settle: ClusterSettings::CLOCK_SETTLE,
        newest_level: Level::NEWEST,
        trusts_disks: false,
    }
}

fn kafka(node: &DevNode) -> KafkaConfig {
    let sockets = node.kafka_port.map(|port| node.client_sockets(port));
    KafkaConfig {
        listen: sockets.unwrap_or_default(),
        ..KafkaConfig::default()
    }
}

fn link_certificates(
    authority: &Authority,
    directory: &Path,
    id: u64,
) -> Result<CertificatePaths, DevError> {
    let link = authority
        .issue_node(id, CERTIFICATE_LIFETIME)?
        .write(directory, &format!("node-{id}"))?;
    Ok(CertificatePaths {
        ca: authority.certificate_file().to_owned(),
        certificate: link.certificate,
        key: link.key,
    })
}

fn hub(
    settings: &Settings,
    names: &[ServerName],
    policies_file: PathBuf,
) -> Result<HubConfig, DevError> {
    Ok(HubConfig {
        // `::1` is in the certificate, but no connection string can hold it.
        aliases: names
            .iter()
            .filter_map(|name| HubName::parse(&name.to_string()).ok())
            .collect(),
        partitions: settings.partitions,
        policies_file: Some(policies_file),
        ..HubConfig::new(HubName::parse(&settings.hub)?)
    })
}

fn peers(nodes: &[DevNode]) -> Vec<PeerConfig> {
    let peer = |node: &DevNode| PeerConfig {
        id: u64::from(node.id),
        address: node.socket(CLUSTER_PORT).to_string(),
    };
    nodes.iter().map(peer).collect()
}

fn server_name(name: &str) -> ServerName {
    match name.parse() {
        Ok(address) => ServerName::Address(address),
        Err(_) => ServerName::Dns(name.to_ascii_lowercase()),
    }
}

/// Returns every name and address at which a client may reach the hub.
fn server_names(settings: &Settings, nodes: &[DevNode]) -> Vec<ServerName> {
    let mut names = vec![server_name(&settings.hub)];
    let local = LOCAL_NAMES
        .iter()
        .map(|name| ServerName::Dns((*name).to_owned()));
    let addresses = nodes
        .iter()
        .map(|node| ServerName::Address(IpAddr::V4(node.address)));
    let ipv6 = ServerName::Address(IpAddr::V6(Ipv6Addr::LOCALHOST));
    for name in local
        .chain(addresses)
        .chain([ipv6, server_name(&settings.host())])
    {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

/// Returns the routing settings. A non-default list of denied networks lets every hub reach a server on this machine.
/// A trial is denied all networks, which stops endpoints, webhooks and object stores alike.
fn routing(folder: &Path, is_trial: bool) -> RoutingConfig {
    let mut config = RoutingConfig::default();
    let denied: &[&str] = if is_trial {
        &["0.0.0.0/0", "::/0"]
    } else {
        &["0.0.0.0/8"]
    };
    config
        .denied_networks
        .extend(denied.iter().flat_map(|text| text.parse::<Network>()));
    RoutingConfig {
        folder: Some(folder.to_owned()),
        ..config
    }
}
#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::super::nodes;
    use super::*;

    #[test]
    fn every_configuration_loads_and_names_the_files_that_were_made() {
        let folder = tempfile::tempdir().unwrap();
        let settings = Settings {
            nodes: 3,
            hub: "Hub.Example.com".to_owned(),
            partitions: 4,
            first_address: Ipv4Addr::LOCALHOST,
            hostname: Some("hub.test".parse().unwrap()),
            is_trial: false,
        };
        let nodes = nodes::plan(folder.path(), &settings, None).unwrap();
        prepare(folder.path(), &settings, &nodes, None).unwrap();
        let ca = std::fs::read(folder.path().join("ca.pem")).unwrap();
        let prepared = prepare(folder.path(), &settings, &nodes, None).unwrap();
        assert_eq!(std::fs::read(&prepared.ca).unwrap(), ca, "the CA is kept");
        // NetX Duo verifies only RSA, and finds no name after an address.
        let pem = std::fs::read(folder.path().join("server.pem")).unwrap();
        let der = roost_model::x509::certificates_from(&pem)
            .unwrap()
            .remove(0);
        let find = |part: &[u8]| {
            der.windows(part.len())
                .position(|window| window == part)
                .unwrap()
        };
        find(b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0b"); // sha256WithRSAEncryption
        assert!(find(b"\x82\x08hub.test") < find(&[0x87, 4, 127, 0, 0, 1]));
        for node in &nodes {
            let config = NodeConfig::load(&node.config).unwrap();
            assert_eq!(config.cluster.node_id, u64::from(node.id));
            assert_eq!(config.cluster.peers.len(), 3);
            assert_eq!(config.cluster.advertised(), node.socket(7600).to_string());
            assert_eq!(config.hub.partitions, 4);
            for name in [
                "hub.test",
                "localhost",
                "roost.local",
                "127.0.0.1",
                "127.0.0.3",
            ] {
                assert!(
                    config
                        .hub
                        .aliases
                        .iter()
                        .any(|alias| alias.as_str() == name),
                    "{name}"
                );
            }
            for file in [
                &config.cluster.certificates.ca,
                &config.cluster.certificates.certificate,
                &config.cluster.certificates.key,
                &config.tls.certificate,
                &config.tls.key,
                config.hub.policies_file.as_ref().unwrap(),
            ] {
                assert!(file.is_file(), "{}", file.display());
            }
        }
    }
}
