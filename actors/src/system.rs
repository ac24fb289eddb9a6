//! Starts one hub on one node. This is the only module that wires all the others together.

mod dispatch;

use std::sync::Arc;
use std::time::Duration;

use roost_cluster::{Cluster, Hub};
use roost_model::document::SiteRole;
use roost_model::{Identity, PartitionId};

use crate::client::HubClient;
use crate::client::readers::renewal::renew_leases;
use crate::client::throttle::share_limits;
use crate::edge::DeviceClient;
use crate::leader::device::DeviceMessage;
use crate::leader::site::confirmation::confirm_role;
use crate::leader::term::LedPartitions;
use crate::node::metrics::Gauges;
use crate::node::session::table::Sessions;
use crate::node::timings::Timings;
use crate::node::{Context, NodeResources};
use crate::replica::maintain_files;
use crate::wire::session::CloseReason;
use dispatch::{Dispatcher, NodeService};

const LATE_SESSION_INTERVAL: Duration = Duration::from_millis(500);

/// One hub on one node. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ActorSystem {
    pub(crate) context: Arc<Context>,
    led: Arc<LedPartitions>,
}

impl ActorSystem {
    /// Starts the hub's background tasks, follows leadership changes, and serves other nodes' requests.
    pub(crate) fn for_hub(hub: Hub, timings: Timings, node: Arc<NodeResources>) -> ActorSystem {
        let led = Arc::new(LedPartitions::default());
        let dispatcher = Arc::new(Dispatcher(Arc::clone(&led)));
        let context = Arc::new(Context::new(hub, timings, node, dispatcher));
        context.hub.serve(Arc::new(NodeService {
            context: Arc::downgrade(&context),
            led: Arc::clone(&led),
        }));
        context.spawn(Arc::clone(&led).follow_replicas(Arc::clone(&context)));
        context.spawn(renew_leases(Arc::clone(&context)));
        context.spawn(share_limits(Arc::clone(&context)));
        context.spawn(maintain_files(Arc::clone(&context)));
        context.spawn(close_sessions_unless_primary(Arc::clone(&context)));
        context.spawn(confirm_role(Arc::clone(&context)));
        ActorSystem { context, led }
    }

    /// The service side of the hub.
    pub fn hub(&self) -> HubClient {
        HubClient {
            context: Arc::clone(&self.context),
        }
    }

    /// The device side, for this node's edge.
    pub fn devices(&self) -> DeviceClient {
        DeviceClient {
            context: Arc::clone(&self.context),
        }
    }

    /// Returns the cluster layer's handle to the hub.
    pub fn cluster_hub(&self) -> &Hub {
        &self.context.hub
    }

    /// Ends the sessions whose credentials have expired, or whose addresses were excluded while this node was unreachable.
    pub(crate) fn expire_sessions(&self) {
        let context = &self.context;
        let now = context.cluster.clock().now();
        context.sessions.expire(now, context.timings.token_grace);
        context.enforce_networks();
    }

    pub(crate) fn gauges(&self) -> Gauges {
        let context = &self.context;
        let led = self.led.all().into_iter();
        Gauges {
            sessions: context.sessions.len(),
            readers: context.readers.count(),
            device_actors: context.device_actors.count(),
            pumps: context.pumps.count(),
            connecting: context.admission.waiting.count(),
            queues: led
                .map(|leadership| leadership.reader().queue_statistics())
                .collect(),
        }
    }

    pub fn cluster(&self) -> &Cluster {
        &self.context.cluster
    }

    /// The sessions whose sockets this node holds.
    pub fn sessions(&self) -> &Sessions {
        &self.context.sessions
    }

    /// Makes a device's actor panic on its next request, if this node leads the device's partition. For the simulation.
    pub fn inject_device_panic(&self, partition: PartitionId, identity: Identity) {
        if let Some(leadership) = self.led.get(partition) {
            leadership.send_to_device(identity, DeviceMessage::InjectPanic);
        }
    }

    /// Closes the hub's sessions on this node, so that their devices reconnect elsewhere.
    pub fn close_sessions(&self) {
        self.context.sessions.close_all(CloseReason::Shutdown);
    }
}

/// Disconnects all devices while the site is not the primary, so that they reconnect to the other site.
async fn close_sessions_unless_primary(context: Arc<Context>) {
    loop {
        let has_stepped_down = |role| role != SiteRole::Primary;
        context.hub.wait_for_site_role(has_stepped_down).await;
        context.sessions.close_all(CloseReason::Shutdown);
        // A session that was being attached may still arrive.
        tokio::time::sleep(LATE_SESSION_INTERVAL).await;
    }
}
