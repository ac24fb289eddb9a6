//! Starts the hub's layers within a node's process.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use roost_actors::sink::Connector;
use roost_actors::{ActorSystem, FileStorage, Hubs, Timings};
use roost_cluster::{
    Cluster, ClusterSettings, HubDefinition, LaunchOptions, Storage, Zone, blocking,
};
use roost_edge::Edge;
use roost_model::{HubName, NodeId};

use crate::clock::NodeClock;
use crate::network::SimNetwork;

/// A node's configuration.
#[derive(Debug, Clone)]
pub(crate) struct NodePlan {
    pub config: ClusterSettings,
    pub zone: Option<Zone>,
    pub definition: HubDefinition,
    pub hub: HubName,
    pub timings: Timings,
    /// Opens the endpoints of routes.
    pub connector: Option<Arc<dyn Connector>>,
}

/// The interfaces that a running node offers to its clients. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Services {
    pub node: NodeId,
    pub hubs: Hubs,
    /// The first hub, unless [`super::SimNode::services_of`] has chosen another one.
    pub system: ActorSystem,
    pub edge: Edge,
}

pub(super) async fn start(
    plan: NodePlan,
    (storage, dir): (Storage, PathBuf),
    network: SimNetwork,
    clock: NodeClock,
    services: Arc<OnceLock<Services>>,
) -> anyhow::Result<()> {
    let node = plan.config.me();
    let transport = Arc::new(network.bind(node));
    let clock = Arc::new(clock);
    // Nodes report the host's free space. With a reserve, placement would depend on how full the host's disk is.
    let launch = LaunchOptions::default()
        .zone(plan.zone)
        .placement_reserve_bytes(Some(0));
    let (config, definition) = (plan.config, plan.definition);
    let cluster = Cluster::launch(storage, config, transport, clock, definition, launch).await?;
    let options = roost_files::Options {
        min_free_bytes: 0,
        run_blocking: |operation| Box::pin(blocking::run(operation)),
        sync: false,
        ..Default::default()
    };
    let files = Some(FileStorage { dir, options });
    let hubs = Hubs::start(
        cluster,
        plan.timings,
        plan.connector,
        files,
        Some(roost_broker::find_unread),
    );
    let system = hubs.first();
    let edge = Edge::for_hubs(&hubs, plan.hub);
    let offered = Services {
        node,
        hubs,
        system,
        edge,
    };
    // This is the only writer, so `set` cannot fail.
    let _ = services.set(offered);
    Ok(())
}
