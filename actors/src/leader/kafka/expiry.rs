//! Reports a Kafka group that has expired.

use std::sync::Arc;

use futures::future::join_all;
use roost_groups::Group;
use roost_model::feed::{Category, Operation, Severity};
use roost_model::{PartitionId, SequenceNumber, codec, plain};
use roost_partition::Gaps;

use super::COUNT_TIMEOUT;
use crate::ask;
use crate::node::Context;
use crate::wire::entries::ReadEntries;
use crate::wire::events::ReadPartitionInfo;

/// Records how many stored events the group has not read, and the offsets from which its owner can still resume.
pub(super) async fn report(context: Arc<Context>, group: Group) {
    let (mut offsets, mut counts) = (Vec::new(), Vec::new());
    for (partition, commit) in &group.commits.partitions {
        offsets.push(format!("{partition}/{}", commit.offset));
        counts.push(count_unread(&context, *partition, commit.offset));
    }
    let offsets = offsets.join(",");
    let unread: Option<u64> = join_all(counts).await.into_iter().sum();
    let unread = unread.map_or_else(|| "unknown".to_owned(), |count| count.to_string());
    let cause = "a Kafka group has expired: if it returns, its clients reset their position, by default to the end";
    tracing::warn!(hub = context.hub.label(), group = ?group.id.as_str(), unread_events = unread, unread_from = offsets, "{cause}");
    let operation = Operation::new(Category::Connections, "kafkaGroupExpired")
        .with("group", &group.id)
        .with("unreadEvents", unread)
        .with("unreadFrom", offsets);
    context.record(operation.because(Severity::Warning, cause));
}

async fn count_unread(context: &Arc<Context>, partition: PartitionId, offset: i64) -> Option<u64> {
    let info = ask::leader(context, partition, ReadPartitionInfo, COUNT_TIMEOUT)
        .await
        .ok()?;
    let entries = ask::leader(
        context,
        partition,
        ReadEntries(vec![Gaps::key()]),
        COUNT_TIMEOUT,
    );
    let gaps = match entries.await.ok()?.pop()? {
        Some(entry) => codec::decode(plain::VERSION, &entry.value).ok()?.1,
        None => Gaps::default(),
    };
    let next = SequenceNumber(offset.try_into().unwrap_or(0)).max(info.begin_sequence);
    Some(gaps.count_events(next..info.next_sequence))
}
