//! This node's part of a hub's feed of operations: the newest records, in memory.
//!
//! Records are rate-limited per category and severity, so that refusals of unauthenticated clients are cheap and cannot
//! crowd out other records. The next record reports how many were suppressed.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roost_model::Gcra;
use roost_model::feed::{Category, FeedPage, FeedPosition, Operation, Severity};
use roost_model::memory::Buffer;
use tokio::sync::Notify;

use super::{Context, ServeAtNode};
use crate::wire::feed::ReadFeed;
use crate::wire::reply::ReplyPort;

const MAX_RECORDS: usize = 10_000;
const PAGE_RECORDS: usize = 1000;
/// The feed's size is estimated from one record in this many, to keep its lock short.
const SIZE_SAMPLE_STEP: usize = 97;
/// The approximate size of a node in a record's map of properties, which has room for eleven.
const PROPERTY_NODE_BYTES: usize = 11 * size_of::<(String, String)>();
/// Records allowed per second, for each category and severity.
const INFORMATION_PER_SECOND: u32 = 1000;
const ERRORS_PER_SECOND: u32 = 200;

#[derive(Debug)]
pub(crate) struct Feed {
    records: Arc<Mutex<Records>>,
    appended: Notify,
}

#[derive(Debug, Default)]
struct Records {
    buffer: VecDeque<Operation>,
    /// The sequence number of the newest record.
    last: u64,
    budgets: HashMap<(Category, Severity), Budget>,
}

#[derive(Debug, Default)]
struct Budget {
    rate: Gcra,
    suppressed: u64,
}

impl Default for Feed {
    fn default() -> Feed {
        let records = Arc::<Mutex<Records>>::default();
        Buffer::Feed.track(&records, |records| records.lock().estimated_bytes());
        Feed {
            records,
            appended: Notify::new(),
        }
    }
}

impl Records {
    fn estimated_bytes(&self) -> usize {
        let sample = self.buffer.iter().step_by(SIZE_SAMPLE_STEP);
        let sampled = sample.len().max(1);
        let mean = sample.map(heap_bytes).sum::<usize>() / sampled;
        self.buffer.capacity() * size_of::<Operation>() + self.buffer.len() * mean
    }

    fn push(&mut self, mut operation: Operation, second: u64) {
        let budget = self
            .budgets
            .entry((operation.category, operation.level))
            .or_default();
        let limit = match operation.level {
            Severity::Information => INFORMATION_PER_SECOND,
            _ => ERRORS_PER_SECOND,
        };
        let now = Duration::from_secs(second);
        if budget.rate.take(1, limit.into(), now).is_err() {
            budget.suppressed += 1;
            return;
        }
        operation.suppressed += std::mem::take(&mut budget.suppressed);
        if self.buffer.len() >= MAX_RECORDS {
            self.buffer.pop_front();
        }
        self.buffer.push_back(operation);
        self.last += 1;
    }

    fn page(&self, incarnation: u64, after: FeedPosition) -> FeedPage {
        let read = match after {
            FeedPosition::END => self.last,
            _ if after.incarnation == incarnation => after.sequence.min(self.last),
            _ => 0,
        };
        let dropped = self.last - self.buffer.len() as u64;
        let unread = self.buffer.range(read.saturating_sub(dropped) as usize..);
        let operations = Vec::from_iter(unread.take(PAGE_RECORDS).cloned());
        let sequence = read.max(dropped) + operations.len() as u64;
        FeedPage {
            operations,
            next: FeedPosition {
                incarnation,
                sequence,
            },
            missed: dropped.saturating_sub(read),
        }
    }
}

/// Returns the approximate size of a record's strings and properties.
fn heap_bytes(record: &Operation) -> usize {
    let optional = [
        &record.device_id,
        &record.module_id,
        &record.protocol,
        &record.peer,
        &record.reason,
        &record.tracking_id,
    ];
    let properties = &record.properties;
    let strings = (optional.into_iter().flatten())
        .chain([&record.operation])
        .chain(properties.keys())
        .chain(properties.values());
    let map = usize::from(!properties.is_empty()) * PROPERTY_NODE_BYTES;
    strings.map(String::capacity).sum::<usize>() + map
}

impl Context {
    /// Adds an operation to the feed, stamped with this node's id and time.
    pub(crate) fn record(&self, mut operation: Operation) {
        operation.time = self.cluster.clock().now();
        operation.node = self.cluster.me().get();
        let mut records = self.feed.records.lock();
        records.push(operation, self.throttle.started_at.elapsed().as_secs());
        drop(records);
        self.feed.appended.notify_waiters();
    }
}

impl ServeAtNode for ReadFeed {
    fn serve(self, context: &Arc<Context>, reply: ReplyPort<Self::Answer>) {
        let context = Arc::clone(context);
        context.runtime.clone().spawn(async move {
            let feed = &context.feed;
            let incarnation = context.cluster.incarnation().get();
            let appended = feed.appended.notified();
            let page = feed.records.lock().page(incarnation, self.after);
            if !page.operations.is_empty() || self.after == FeedPosition::END {
                return reply.send(page);
            }
            let _ =
                tokio::time::timeout(Duration::from_millis(self.wait_ms.into()), appended).await;
            let page = feed.records.lock().page(incarnation, self.after);
            reply.send(page);
        });
    }
}

#[cfg(test)]
mod tests {
    use roost_model::ErrorCode;

    use super::*;

    fn connect() -> Operation {
        Operation::new(Category::Connections, "deviceConnect")
    }

    #[test]
    fn suppressed_refusals_are_counted_and_do_not_displace_other_records() {
        let mut records = Records::default();
        let refusal = connect().failed(ErrorCode::IotHubUnauthorized, "wrong key");
        (0..5000).for_each(|_| records.push(refusal.clone(), 1));
        records.push(connect(), 1);
        records.push(refusal, 2);
        let page = records.page(1, FeedPosition::default());
        assert_eq!(page.operations.len(), ERRORS_PER_SECOND as usize + 2);
        let suppressed = page.operations.last().unwrap().suppressed;
        assert_eq!(suppressed, 5000 - u64::from(ERRORS_PER_SECOND));
    }

    #[test]
    fn a_lagging_reader_gets_the_number_of_missed_records() {
        let mut records = Records::default();
        (0..MAX_RECORDS as u64 + 10).for_each(|second| records.push(connect(), second));
        let page = records.page(
            1,
            FeedPosition {
                incarnation: 1,
                sequence: 3,
            },
        );
        assert_eq!(
            (page.missed, page.next.sequence),
            (7, 10 + PAGE_RECORDS as u64)
        );
        assert_eq!(records.page(1, page.next).missed, 0);
        assert_eq!(records.page(1, FeedPosition::END).operations, []);
    }
}
