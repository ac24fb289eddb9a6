//! Counts the device requests refused in the last five minutes, using the nodes' feeds.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use futures::future::join_all;
use roost_actors::HubClient;
use roost_admin::monitor::RefusalCount;
use roost_model::feed::{Category, FeedPosition, Operation, Severity};
use roost_model::{ErrorCode, NodeId, Timestamp};
use tokio::time::{Instant, timeout_at};

const REFUSAL_WINDOW: Duration = Duration::from_secs(300);
/// The maximum number of refusals kept per node.
const MAX_REFUSALS: usize = 10_000;

/// Recent refusals by node, updated incrementally from the feeds on each query.
#[derive(Debug, Default)]
pub(crate) struct RecentRefusals(BTreeMap<NodeId, NodeRefusals>);

#[derive(Debug, Default)]
struct NodeRefusals {
    position: FeedPosition,
    recent: VecDeque<Refusal>,
}

#[derive(Debug)]
struct Refusal {
    time: Timestamp,
    code: u32,
    device: Option<String>,
}

impl RecentRefusals {
    /// Reads the nodes' feeds until `deadline` at the latest, and returns the refusal counts by code.
    pub(crate) async fn count(&mut self, hub: &HubClient, deadline: Instant) -> Vec<RefusalCount> {
        let nodes = hub.nodes();
        self.0.retain(|node, _| nodes.contains(node));
        for node in nodes {
            self.0.entry(node).or_default();
        }
        let reads: Vec<_> = self
            .0
            .iter_mut()
            .map(|(node, refusals)| refusals.read_new(hub, *node, deadline))
            .collect();
        join_all(reads).await;
        let since = hub
            .cluster_hub()
            .cluster()
            .clock()
            .now()
            .saturating_sub(REFUSAL_WINDOW);
        let mut by_code: BTreeMap<u32, (u64, BTreeSet<&str>)> = BTreeMap::new();
        for refusals in self.0.values_mut() {
            refusals.recent.retain(|refusal| refusal.time > since);
            for Refusal { code, device, .. } in &refusals.recent {
                let (count, devices) = by_code.entry(*code).or_default();
                *count += 1;
                devices.extend(device.as_deref());
            }
        }
        let counts = by_code
            .into_iter()
            .map(|(code, (count, devices))| RefusalCount {
                code,
                name: ErrorCode::from_number(code)
                    .map_or("Unknown", ErrorCode::name)
                    .to_owned(),
                count,
                devices: devices.len() as u64,
            });
        let mut counts: Vec<_> = counts.collect();
        counts.sort_by_key(|refusals| std::cmp::Reverse(refusals.count));
        counts
    }
}

impl NodeRefusals {
    async fn read_new(&mut self, hub: &HubClient, node: NodeId, deadline: Instant) {
        while let Ok(Ok(page)) =
            timeout_at(deadline, hub.read_feed(node, self.position, Duration::ZERO)).await
        {
            self.position = page.next;
            let is_last = page.operations.is_empty() || Instant::now() >= deadline;
            self.recent
                .extend(page.operations.into_iter().filter_map(refusal));
            self.recent
                .drain(..self.recent.len().saturating_sub(MAX_REFUSALS));
            if is_last {
                return;
            }
        }
    }
}

fn refusal(operation: Operation) -> Option<Refusal> {
    let is_device_request = matches!(
        operation.category,
        Category::Connections | Category::DeviceTelemetry
    );
    // A limit in `count` mode does not refuse the request.
    let is_served = operation
        .properties
        .get("mode")
        .is_some_and(|mode| mode == "count");
    let is_device_refusal = is_device_request && !is_served;
    let code = operation
        .code
        .filter(|_| is_device_refusal && operation.level == Severity::Error)?;
    Some(Refusal {
        time: operation.time,
        code,
        device: operation.device_id,
    })
}
