//! Testing a routing endpoint from this node.

use easy_ext::ext;
use roost_actors::node::sink::{Confinement, Destination, Report, Step};
use roost_actors::{HubClient, HubError};
use roost_cluster::FIRST_HUB;
use roost_model::routing::FailureKind;
use roost_model::{ErrorCode, NodeId, PartitionId};

/// Tests of routing endpoints.
#[ext(EndpointTestExt)]
pub impl HubClient {
    /// Tests an endpoint under the restrictions of its route workers, and returns this node's id with the findings. A
    /// message is sent only if `sends_message` is set.
    ///
    /// # Errors
    /// 404000 if there is no such endpoint, 429001 while this node runs too many tests, 503001 if it has no routing.
    async fn test_endpoint(
        &self,
        name: &str,
        sends_message: bool,
    ) -> Result<(NodeId, Report), HubError> {
        let context = &self.context;
        let routing = self.routing();
        let Some((kind, endpoint)) = routing.document.endpoints.get(name) else {
            let reason = format!("there is no endpoint {name:.64}");
            return Err(HubError::new(ErrorCode::GenericNotFound, reason));
        };
        let (Some(connector), Some(hub)) = (&context.node.connector, context.hub.name()) else {
            let reason = "message routing is not available on this node";
            return Err(HubError::new(ErrorCode::ServiceUnavailable, reason));
        };
        let destination = Destination {
            hub,
            // A partition that the hub lacks. With a real one, an MQTT broker would disconnect that partition's worker
            // for having the same client id, and a server could take a later event for a duplicate of the test message.
            partition: PartitionId(self.partition_count()),
            kind,
            endpoint: endpoint.clone(),
            file_name: String::new(),
        };
        let confinement = (context.hub.id() != FIRST_HUB).then(|| Confinement {
            nodes: context.node_addresses(),
            identity: routing.identity(),
            is_enforced: routing.is_confined(&endpoint.name),
            ..Confinement::default()
        });
        let message_time = sends_message.then(|| context.cluster.clock().now());
        let tested = connector.test(&destination, confinement.as_ref(), message_time);
        let mut report = tested.await.map_err(|failure| {
            let code = match failure.kind {
                FailureKind::Throttled => ErrorCode::ThrottlingException,
                _ => ErrorCode::ServiceUnavailable,
            };
            HubError::new(code, failure.reason)
        })?;
        if !routing.document.is_routed(&endpoint.name) {
            let detail = "no enabled route leads to the endpoint; `roost route create` adds one";
            report.warn(Step::Settings, detail, &[]);
        } else if endpoint.is_paused == Some(true) {
            let detail = "the endpoint is paused; `roost endpoint resume` continues delivery";
            report.warn(Step::Settings, detail, &[]);
        }
        Ok((context.cluster.me(), report))
    }
}
