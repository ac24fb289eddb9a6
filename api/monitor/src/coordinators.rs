//! Collects the Kafka groups of a hub from the partitions that coordinate them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::join_all;
use roost_actors::HubClient;
use roost_groups::GroupSummary;
use roost_model::PartitionId;
use roost_service::prelude::*;
use tokio::time::{Instant, timeout_at};

use crate::survey::Survey;

/// The longest wait for a leader that has just sent its report.
const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(1);
/// Responses are discarded after this long without a request, because the groups may have committed in the meantime.
const MAX_REQUEST_INTERVAL: Duration = Duration::from_secs(60);

/// The latest response of each coordinator. It is reused while the coordinator is unavailable, since its groups cannot
/// commit then.
#[derive(Debug, Clone, Default)]
pub(crate) struct Coordinators {
    groups: BTreeMap<PartitionId, Vec<Arc<GroupSummary>>>,
    requested_at: Option<Instant>,
}

impl Coordinators {
    /// Adds the Kafka groups to `survey`. Partitions that have no leader in it are not asked.
    pub(crate) async fn collect(
        &mut self,
        hub: &HubClient,
        survey: &mut Survey,
        timeout: Duration,
    ) {
        let now = Instant::now();
        let deadline = now + timeout.min(COORDINATOR_TIMEOUT);
        let mut requests = Vec::new();
        for replica in survey.partitions().filter(|replica| replica.leads) {
            requests.push(groups_in(hub.clone(), replica.partition, deadline));
        }
        let responses = BTreeMap::from_iter(join_all(requests).await.into_iter().flatten());
        survey.unavailable_coordinators = (0..hub.partition_count())
            .filter(|id| !responses.contains_key(&PartitionId(*id)))
            .collect();
        survey.kafka_groups = self.update(responses, now);
    }

    /// Stores the responses, and returns all known groups sorted by id.
    fn update(
        &mut self,
        responses: BTreeMap<PartitionId, Vec<GroupSummary>>,
        now: Instant,
    ) -> Vec<Arc<GroupSummary>> {
        let previous = self.requested_at.replace(now);
        if previous.is_some_and(|at| now.duration_since(at) > MAX_REQUEST_INTERVAL) {
            self.groups.clear();
        }
        for (partition, groups) in responses {
            self.groups
                .insert(partition, groups.into_iter().map(Arc::new).collect());
        }
        let mut all = Vec::from_iter(self.groups.values().flatten().cloned());
        all.sort_unstable_by(|left, right| left.id.cmp(&right.id));
        all
    }
}

async fn groups_in(
    hub: HubClient,
    partition: PartitionId,
    deadline: Instant,
) -> Option<(PartitionId, Vec<GroupSummary>)> {
    let response = timeout_at(deadline, hub.kafka_groups_in(partition).boxed()).await;
    Some((partition, response.ok()?.ok()?))
}

#[cfg(test)]
mod tests {
    use roost_groups::GroupState;
    use roost_model::kafka::GroupId;

    use super::*;

    fn group(id: &str) -> GroupSummary {
        GroupSummary {
            id: GroupId::parse(id).unwrap(),
            protocol: None,
            protocol_type: String::new(),
            state: GroupState::Empty,
            member_count: 0,
            offsets: BTreeMap::new(),
            expires_at: None,
        }
    }

    #[test]
    fn an_unavailable_coordinator_keeps_its_groups_unless_they_may_be_outdated() {
        let mut coordinators = Coordinators::default();
        let start = Instant::now();
        let mut respond = |seconds: u64, partition: u16, id: &str| {
            let responses = BTreeMap::from([(PartitionId(partition), vec![group(id)])]);
            let groups = coordinators.update(responses, start + Duration::from_secs(seconds));
            Vec::from_iter(groups.iter().map(|group| group.id.to_string()))
        };
        assert_eq!(respond(0, 0, "a"), ["a"]);
        assert_eq!(respond(50, 1, "A"), ["A", "a"]);
        assert_eq!(respond(100, 1, "b"), ["a", "b"]);
        assert_eq!(respond(200, 1, "b"), ["b"]);
    }
}
