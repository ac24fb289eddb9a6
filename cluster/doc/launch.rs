/// Starts a cluster of one node with the hub `hub.example`, and waits until it is ready.
async fn launch(
    folder: &std::path::Path,
) -> Result<roost_cluster::Cluster, Box<dyn std::error::Error>> {
    use std::{sync::Arc, time::Duration};

    use roost_cluster::transport::memory::MemoryNetwork;
    use roost_cluster::{Cluster, HubDefinition, HubSettings, Storage, StorageConfig, SystemClock};
    use roost_model::{HubConfiguration, HubName, NodeId};

    // The in-memory transport opens no socket and reads no certificate.
    let address = "127.0.0.1:7600";
    let transport = Arc::new(MemoryNetwork::new().bind(NodeId(1), address));
    let settings = serde_json::from_value(serde_json::json!({
        "node_id": 1,
        "listen": address,
        "peers": [{ "id": 1, "address": address }],
        "certificates": { "ca": "", "certificate": "", "key": "" },
    }))?;
    let storage = StorageConfig {
        dir: folder.to_owned(),
        cache_bytes: 4 << 20,
    };
    let configuration = HubConfiguration::new(HubName::parse("hub.example")?);
    let hub = HubDefinition {
        partitions: 1,
        replication: 1,
        settings: HubSettings::new(configuration, Default::default()),
    };

    let storage = Storage::open(&storage, NodeId(1))?;
    let (clock, options) = (Arc::new(SystemClock), Default::default());
    let cluster = Cluster::launch(storage, settings, transport, clock, hub, options).await?;
    let ready = async {
        while !cluster.readiness().is_ready() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), ready).await?;
    Ok(cluster)
}
