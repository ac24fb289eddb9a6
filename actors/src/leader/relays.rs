//! Counts the messages that gateways relay as their own, so that a working gateway is not silent.
//!
//! A child's messages are stored in the child's partition. Its leader reports them to the gateway's partition.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use roost_model::{EdgeScope, Identity, PartitionId, Timestamp};
use roost_partition::operation::RecordRelays;
use tokio::time::sleep;

use super::Leadership;
use crate::ask;

/// The time between reports, and the timeout of one. Together they are well below the shortest silence of an alarm rule.
const INTERVAL: Duration = Duration::from_secs(2);
/// The maximum number of gateways per log entry.
const BATCH_GATEWAYS: usize = 512;

/// The scopes of gateways, each with the time of its last relayed message.
type Relays = Vec<(String, Timestamp)>;

/// Leader task: reports which gateways have relayed messages to this partition. Sleeps while none has.
pub(super) async fn report_relays(leadership: Leadership) {
    let mut unreported = BTreeMap::<String, Timestamp>::new();
    loop {
        if unreported.is_empty() {
            leadership.reader().wait_for_relays().await;
        }
        sleep(INTERVAL).await;
        unreported.extend(leadership.reader().take_relays());
        let mut by_partition = BTreeMap::<PartitionId, Relays>::new();
        for (scope, at) in std::mem::take(&mut unreported) {
            let gateway = EdgeScope::parse(&scope).map(|scope| Identity::device(scope.device));
            if let Ok(gateway) = gateway
                && let Some(partition) = leadership.context.partition_of(&gateway)
            {
                by_partition.entry(partition).or_default().push((scope, at));
            }
        }
        let mut reports = Vec::new();
        for (partition, relays) in by_partition {
            reports.push(report(&leadership, partition, relays));
        }
        let failed = join_all(reports).await;
        unreported.extend(failed.into_iter().flatten());
    }
}

/// Sends `relays` to the partition of their gateways, and returns those that it may not have recorded.
async fn report(leadership: &Leadership, partition: PartitionId, mut relays: Relays) -> Relays {
    while !relays.is_empty() {
        let start = relays.len().saturating_sub(BATCH_GATEWAYS);
        let request = RecordRelays(relays[start..].to_vec());
        let recorded = Box::pin(ask::leader(
            &leadership.context,
            partition,
            request,
            INTERVAL,
        ));
        if let Err(error) = recorded.await {
            tracing::debug!(%error, %partition, "cannot record the messages that gateways have relayed");
            break;
        }
        relays.truncate(start);
    }
    relays
}
