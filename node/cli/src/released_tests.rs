//! Checks that configuration literals written for release 0.1 still work.
//!
//! These literals must keep compiling: a new setting does not belong in them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use roost_cluster::transport::tcp::{CertificatePaths, TcpTransport};
use roost_cluster::{
    Cluster, ClusterConfig, HubSettings, NewUnit, PeerConfig, RaftTimings, StorageConfig,
    SystemClock,
};
use roost_edge::TlsConfig;
use roost_model::{EventSources, HubConfiguration, HubName, Limits, NodeId, Retention};

use crate::pki::Authority;

#[tokio::test]
async fn literals_of_the_first_release_load_a_certificate_and_start_a_node() {
    let folder = tempfile::tempdir().unwrap();
    let authority = Authority::load_or_create(folder.path(), "test").unwrap();
    let issued = authority.issue_node(1, Duration::from_secs(3600)).unwrap();
    let files = issued.write(folder.path(), "node-1").unwrap();

    let tls = TlsConfig {
        certificate: files.certificate.clone(),
        key: files.key.clone(),
    };
    tls.load().unwrap();

    let address = "127.0.0.1:0";
    let config = ClusterConfig {
        name: "roost".to_owned(),
        node_id: 1,
        listen: address.parse().unwrap(),
        advertise: None,
        peers: vec![PeerConfig {
            id: 1,
            address: address.to_owned(),
        }],
        certificates: CertificatePaths {
            ca: authority.certificate_file().to_owned(),
            certificate: files.certificate,
            key: files.key,
        },
        raft: RaftTimings {
            snapshot_after: 100,
            ..RaftTimings::default()
        },
        trusts_disks: false,
    };
    assert_eq!(config.advertised(), address);
    let storage = StorageConfig {
        dir: folder.path().join("data"),
        cache_bytes: 8 << 20,
    };
    let hub = HubConfiguration {
        name: HubName::parse("hub.test").unwrap(),
        aliases: Vec::new(),
        events: EventSources::default(),
        retention: Retention::default(),
        limits: Limits::default(),
    };
    let unit = NewUnit {
        partitions: 1,
        replication: 1,
        settings: HubSettings::new(hub, BTreeMap::new()),
    };
    let transport = Arc::new(TcpTransport::bind(config.listen, &config.certificates).unwrap());
    let started = Cluster::start(config, &storage, transport, Arc::new(SystemClock), unit);
    let cluster = started.await.unwrap();
    assert_eq!(cluster.me(), NodeId(1));
    cluster.shutdown().await;
}
