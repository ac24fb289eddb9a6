//! Reports a Kafka group that has expired.

use futures::future::try_join_all;
use roost_groups::Group;
use roost_model::feed::{Category, Operation, Severity};
use roost_model::{PartitionId, SequenceNumber};
use tokio::time::timeout;

use super::COUNT_TIMEOUT;
use crate::client::{HubClient, HubError};

/// Records how many stored events the group has not read, and the offsets from which its owner can still resume.
pub(super) async fn report(hub: HubClient, group: Group) {
    let (mut offsets, mut counts) = (Vec::new(), Vec::new());
    for (partition, commit) in &group.commits.partitions {
        offsets.push(format!("{partition}/{}", commit.offset));
        counts.push(count_unread(&hub, *partition, commit.offset));
    }
    let offsets = offsets.join(",");
    let unread = match timeout(COUNT_TIMEOUT, try_join_all(counts)).await {
        Ok(Ok(counts)) => counts.iter().sum::<u64>().to_string(),
        _ => "unknown".to_owned(),
    };
    let cause = "a Kafka group has expired: if it returns, its clients reset their position, by default to the end";
    tracing::warn!(hub = hub.unit().label(), group = ?group.id.as_str(), unread_events = unread, unread_from = offsets, "{cause}");
    let operation = Operation::new(Category::Connections, "kafkaGroupExpired")
        .with("group", &group.id)
        .with("unreadEvents", unread)
        .with("unreadFrom", offsets);
    hub.record(operation.because(Severity::Warning, cause));
}

async fn count_unread(
    hub: &HubClient,
    partition: PartitionId,
    offset: i64,
) -> Result<u64, HubError> {
    let info = hub.partition_info(partition).await?;
    let next = SequenceNumber(offset.try_into().unwrap_or(0)).max(info.begin_sequence);
    let gaps = hub.recorded_gaps(partition).await?;
    Ok(gaps.count_events(next..info.next_sequence))
}
