//! One endpoint in one partition. One page is under way at a time, which keeps the order of each device.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use roost_model::routing::{
    Failure, FailureKind, FileSettings, HubRouting, LaneId, LaneRecord, RoutedMessage, Selector,
};
use roost_model::{ETag, SequenceNumber};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::Instrument as _;

use super::pages::{self, Selection};
use super::{backlog, first_event};
use crate::leader::Leadership;
use crate::node::routing::LaneMetrics;
use crate::node::sink::{Destination, Sink, Verdict};

/// A lane that has caught up reads once in this time, so that its batches grow with the load.
const LINGER: Duration = Duration::from_millis(50);
/// A connection without messages is closed after this time.
const IDLE: Duration = Duration::from_secs(60);
/// For a connection or a request, and for a part of a file.
const TIMEOUT: Duration = Duration::from_secs(30);
const FILE_TIMEOUT: Duration = Duration::from_secs(120);
/// The pause after a failure doubles from the first to the last.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LAST_PAUSE: Duration = Duration::from_secs(60);
/// The longest pause that an endpoint may ask for.
const LONGEST_PAUSE: Duration = Duration::from_secs(3600);
/// A lane logs one line of a kind in this time.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

pub(super) struct Lane {
    pub(super) leadership: Leadership,
    pub(super) id: LaneId,
    /// The version that `selector` was compiled from.
    pub(super) routing: ETag,
    pub(super) destination: Destination,
    pub(super) sink: Option<Box<dyn Sink>>,
    pub(super) metrics: LaneMetrics,
    selector: Arc<Selector>,
    /// Conditions that were undefined before this place are counted. A page is read again after each failure.
    counted_to: SequenceNumber,
    /// Failures in a row.
    failures: u32,
    /// By [`Notice`].
    logged_at: [Option<Instant>; 4],
}

/// The kinds of log lines that are rationed.
#[derive(Clone, Copy)]
enum Notice {
    Failure,
    SetAside,
    Undefined,
    Lost,
}

impl Lane {
    pub(super) fn new(
        leadership: Leadership,
        id: LaneId,
        routing: &HubRouting,
        destination: Destination,
    ) -> Self {
        let (hub, endpoint) = (&destination.hub, &destination.endpoint.name);
        Self {
            selector: Arc::new(Selector::new(&routing.document, endpoint, hub.short())),
            metrics: LaneMetrics::new(hub.as_str(), endpoint, destination.partition),
            leadership,
            id,
            routing: routing.etag,
            destination,
            sink: None,
            counted_to: SequenceNumber::FIRST,
            failures: 0,
            logged_at: [None; 4],
        }
    }

    pub(super) fn run(mut self) -> impl Future<Output = ()> {
        let Destination {
            hub,
            partition,
            endpoint,
            kind,
            ..
        } = &self.destination;
        let span = tracing::error_span!("routing", %hub, endpoint = %endpoint.name, %partition);
        let files = kind.writes_files().then(|| FileSettings::of(endpoint));
        let is_paused = endpoint.is_paused == Some(true);
        let deliver = async move {
            loop {
                self.wait_for_events().await;
                let delivered = match &files {
                    _ if is_paused => self.stand_still().await,
                    Some(settings) => self.write_file(settings).await,
                    None => self.forward_page().await,
                };
                if let Err(failure) = delivered {
                    self.back_off(failure).await;
                }
            }
        };
        deliver.instrument(span)
    }

    pub(super) fn inspect<T: Default>(&self, look: impl FnOnce(&LaneRecord) -> T) -> T {
        self.leadership.state.lanes.inspect(self.id, look)
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut LaneRecord)) {
        self.leadership.state.lanes.update(self.id, change);
    }

    pub(super) fn place(&self) -> SequenceNumber {
        self.inspect(|record| record.next)
    }

    fn observe(&self) {
        let since = self.inspect(|record| record.failing_since);
        let failing = since.map(|since| self.leadership.now().since(since));
        self.metrics.observe(
            backlog(&self.leadership, self.place()),
            failing.unwrap_or_default(),
        );
    }

    async fn wait_for_events(&mut self) {
        self.observe();
        let (place, mut appended) = (self.place(), self.leadership.handle.appended());
        loop {
            let has_come = async { appended.wait_for(|next| *next > place).await.is_ok() };
            match timeout(IDLE, has_come).await {
                Ok(true) => return,
                // The replica is closed, and the term ends with it.
                Ok(false) => std::future::pending().await,
                Err(_) => self.sink = None,
            }
        }
    }

    async fn stand_still(&mut self) -> Result<(), Failure> {
        self.skip_lost(self.leadership.reader().bounds().begin);
        sleep(TIMEOUT).await;
        Ok(())
    }

    async fn forward_page(&mut self) -> Result<(), Failure> {
        let (began, end) = (Instant::now(), self.leadership.reader().bounds().next);
        let page = self.select(self.place()..SequenceNumber(u64::MAX)).await?;
        self.skip_lost(page.covers.start);
        for run in page.runs(self.size_limit()) {
            self.forward(run).await?;
        }
        self.advance(page.covers.end, 0);
        if page.covers.end >= end {
            sleep_until(began + LINGER).await;
        }
        Ok(())
    }

    async fn forward(&mut self, mut rest: &[RoutedMessage]) -> Result<(), Failure> {
        while !rest.is_empty() {
            let was_connected = self.sink.is_some();
            let (settled, accepted) = match self.send(rest).await {
                // The endpoint may have closed a connection that was idle.
                Err(failure) if was_connected && failure.kind == FailureKind::Transient => {
                    self.send(rest).await?
                }
                sent => sent?,
            };
            if let Some(last) = rest[..settled].last() {
                self.advance(last.sequence.next(), accepted);
            }
            rest = &rest[settled..];
        }
        Ok(())
    }

    /// The endpoint's messages in the first page of a range.
    pub(super) async fn select(
        &mut self,
        range: Range<SequenceNumber>,
    ) -> Result<Selection, Failure> {
        let page = pages::select(&self.leadership, &self.selector, range, self.counted_to).await?;
        if self
            .leadership
            .context
            .routing()
            .is_none_or(|newest| newest.etag != self.routing)
        {
            // The page may have events that came after the change; the lane's successor reads them.
            std::future::pending::<()>().await;
        }
        self.counted_to = self.counted_to.max(page.covers.end);
        self.metrics.undefined.increment(page.undefined);
        if let Some((route, event)) = &page.first_undefined
            && self.may_log(Notice::Undefined)
        {
            tracing::info!(
                route,
                event,
                "a condition is undefined for a message, so this route does not take it; `roost route test --event` shows it"
            );
        }
        Ok(page)
    }

    pub(super) fn size_limit(&self) -> usize {
        let limit = self.destination.endpoint.max_message_size_in_bytes;
        limit.map_or(usize::MAX, |limit| limit as usize)
    }

    /// Sends the first messages of one of [`Selection::runs`]. Gives how many are settled, and how many of these the
    /// endpoint has taken.
    pub(super) async fn send(
        &mut self,
        messages: &[RoutedMessage],
    ) -> Result<(usize, u64), Failure> {
        let (size, limit) = (messages[0].size(), self.size_limit());
        let verdicts = match size > limit {
            true => vec![Verdict::Refused(format!(
                "it has {size} bytes, and maxMessageSizeInBytes is {limit}"
            ))],
            false => self.send_to_sink(messages).await?,
        };
        let mut accepted = 0;
        for (message, verdict) in messages.iter().zip(&verdicts) {
            match verdict {
                Verdict::Accepted => accepted += 1,
                Verdict::Refused(reason) => self.set_aside(message, reason),
            }
        }
        Ok((verdicts.len().min(messages.len()), accepted))
    }

    /// Connects first if there is no sink. A sink that fails is dropped.
    async fn send_to_sink(&mut self, messages: &[RoutedMessage]) -> Result<Vec<Verdict>, Failure> {
        let patience = self.patience();
        let mut sink = match (self.sink.take(), &self.leadership.context.node.connector) {
            (Some(sink), _) => sink,
            (None, Some(connector)) => {
                within(patience, connector.connect(&self.destination)).await?
            }
            (None, None) => {
                return Err(Failure::new(
                    FailureKind::InternalError,
                    "this node delivers no routes",
                ));
            }
        };
        let verdicts = within(patience, sink.send(messages, self.leadership.now())).await?;
        self.sink = Some(sink);
        Ok(verdicts)
    }

    pub(super) fn patience(&self) -> Duration {
        if self.destination.kind.writes_files() {
            FILE_TIMEOUT
        } else {
            TIMEOUT
        }
    }

    /// Notes that everything before `next` is settled, `accepted` messages just now.
    pub(super) fn advance(&mut self, next: SequenceNumber, accepted: u64) {
        let now = self.leadership.now();
        self.metrics.delivered.increment(accepted);
        self.update(|record| {
            (record.next, record.seal, record.failing_since) = (next, None, None);
            if accepted > 0 {
                record.note_success(now);
            }
        });
        if std::mem::take(&mut self.failures) > 0 {
            self.logged_at[Notice::Failure as usize] = None;
            tracing::info!("the endpoint takes messages again");
        }
    }

    fn set_aside(&mut self, message: &RoutedMessage, reason: &str) {
        let (reason, now) = (
            self.destination.endpoint.redact(reason),
            self.leadership.now(),
        );
        self.metrics.set_aside.increment(1);
        self.update(|record| record.note_set_aside(message.sequence, &reason, now));
        if self.may_log(Notice::SetAside) {
            let (event, identity) = (message.id(), &message.sender);
            tracing::warn!(event, %identity, reason, "the endpoint can never take a message, which is set aside");
        }
    }

    /// Moves on to `begin` if retention has passed the lane.
    pub(super) fn skip_lost(&mut self, begin: SequenceNumber) {
        let lost = begin.get().saturating_sub(self.place().get());
        if lost > 0 {
            let now = self.leadership.now();
            self.update(|record| record.skip_to(begin, now));
            self.metrics.lost.increment(lost);
            if self.may_log(Notice::Lost) {
                tracing::error!(
                    lost,
                    "retention has taken events before the endpoint came to them"
                );
            }
        }
    }

    async fn back_off(&mut self, mut failure: Failure) {
        self.sink = None;
        failure.reason = self.destination.endpoint.redact(&failure.reason);
        let pause = pause_after(
            self.failures,
            self.destination.partition.get(),
            failure.retry_after,
        );
        self.failures += 1;
        self.metrics.failures.increment(1);
        if self.may_log(Notice::Failure) {
            let (reason, is_urgent) = (&failure.reason, self.is_near_retention().await);
            match is_urgent {
                true => tracing::error!(
                    reason,
                    "the endpoint fails, and its oldest message has used up half of its retention"
                ),
                false => tracing::warn!(reason, "the endpoint fails; its messages wait"),
            }
        }
        let now = self.leadership.now();
        self.update(|record| record.note_failure(failure, now));
        self.observe();
        sleep(pause).await;
    }

    /// Whether the lane is half of the way to losing events, by their age or their size.
    fn is_near_retention(&self) -> impl Future<Output = bool> + use<> {
        let (leadership, place) = (self.leadership.clone(), self.place());
        async move {
            let (Some(settings), Ok(Some((_, oldest)))) =
                (leadership.settings(), first_event(&leadership, place).await)
            else {
                return false;
            };
            let (kept, reader) = (&settings.configuration.retention, leadership.reader());
            let share = backlog(&leadership, place) as f64
                / backlog(&leadership, SequenceNumber::FIRST) as f64;
            leadership.now().since(oldest) > kept.age / 2
                || share * reader.event_bytes() as f64 > kept.partition_size.bytes() as f64 / 2.0
        }
    }

    fn may_log(&mut self, notice: Notice) -> bool {
        let last = &mut self.logged_at[notice as usize];
        let is_due = last.is_none_or(|last| last.elapsed() >= LOG_INTERVAL);
        if is_due {
            *last = Some(Instant::now());
        }
        is_due
    }
}

pub(super) async fn within<T>(
    patience: Duration,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let silent = |_| {
        Failure::new(
            FailureKind::Timeout,
            format!("no answer within {patience:?}"),
        )
    };
    timeout(patience, work).await.map_err(silent)?
}

/// Shortened by up to a quarter according to the partition, so that an endpoint's lanes do not all try at once.
fn pause_after(earlier_failures: u32, partition: u16, asked: Option<Duration>) -> Duration {
    let doubled = FIRST_PAUSE.saturating_mul(2u32.saturating_pow(earlier_failures));
    let own = doubled.min(LAST_PAUSE) * u32::from(32 - partition % 8) / 32;
    own.max(asked.unwrap_or_default().min(LONGEST_PAUSE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_a_minute_unless_the_endpoint_asks_for_more() {
        let seconds = |failures, asked: Option<u64>| {
            pause_after(failures, 0, asked.map(Duration::from_secs)).as_secs()
        };
        assert_eq!(
            [0, 1, 5, 6, 999].map(|count| seconds(count, None)),
            [1, 2, 32, 60, 60]
        );
        assert_eq!(
            [0, 90, u64::MAX].map(|asked| seconds(1, Some(asked))),
            [2, 90, 3600]
        );
        assert_eq!(pause_after(6, 4, None), Duration::from_millis(52_500));
    }
}
