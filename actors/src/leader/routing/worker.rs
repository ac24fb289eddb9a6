//! The route worker of one endpoint in one partition. One page is in flight at a time, which keeps per-device order.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use roost_cluster::FIRST_HUB;
use roost_model::feed::{Category, Operation, Severity};
use roost_model::routing::{
    EndpointType, Failure, FailureKind, HubRouting, RouteWorkerId, RouteWorkerRecord,
    RoutedMessage, Selector,
};
use roost_model::{ETag, SequenceNumber, Timestamp};
use tokio::time::{Instant, timeout};

use super::alert_state::AlertState;
use super::backlog;
use super::cleared::ClearedAlarms;
use super::handover::Handover;
use super::legacy_format::LegacyFormat;
use super::notifications::Notifications;
use super::pages::{self, Selection};
use super::rules::{END, RouteHistory, Rules};
use super::table::Control;
use super::window::Window;
use crate::leader::Leadership;
use crate::node::routing::RouteWorkerMetrics;
use crate::node::sink::{Confinement, Destination, Sink, Verdict};

/// Timeout for connecting or sending a batch. Sinks time out slightly earlier, and return their partial results.
const SINK_TIMEOUT: Duration = Duration::from_secs(35);
/// Timeout for writing one part of a file.
const FILE_TIMEOUT: Duration = Duration::from_secs(120);
/// The minimum interval between a worker's log lines of one kind.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

pub(super) struct RouteWorker {
    pub(super) leadership: Leadership,
    pub(super) id: RouteWorkerId,
    /// The version of the routing that `selector` was compiled from.
    pub(super) routing: ETag,
    pub(super) destination: Destination,
    pub(super) sink: Option<Box<dyn Sink>>,
    pub(super) metrics: RouteWorkerMetrics,
    pub(super) window: Window,
    pub(super) control: Arc<Control>,
    /// Events after the cursor that are delivered or dead-lettered, and are not sent again.
    pub(super) settled: BTreeSet<SequenceNumber>,
    pub(super) probe: Option<ProbeState>,
    /// Refusals of events before this offset are final: the endpoint has accepted others since it first refused them.
    pub(super) final_refusals_before: SequenceNumber,
    /// The number of backoff delays since the last success.
    pub(super) failures: u32,
    pub(super) alerts: AlertState,
    pub(super) notifications: Notifications,
    /// The current routes and enrichments.
    pub(super) selector: Arc<Selector>,
    /// `None` until the upgrade to 0.8 is finished, when all events are judged by `selector`.
    history: Option<RouteHistory>,
    /// Whether an enabled route leads to the endpoint now.
    pub(super) is_routed: bool,
    /// The start and the end of each range after the cursor that has no events.
    pub(super) damaged: BTreeMap<SequenceNumber, SequenceNumber>,
    /// Restrictions on the sink's connections. `None` for the first hub.
    confinement: Option<Confinement>,
    has_short_ids: bool,
    legacy_format: Option<LegacyFormat>,
    /// The offset up to which conditions that evaluated to undefined have been counted. Prevents double counting when
    /// a page is read again after a failure.
    counted_to: SequenceNumber,
    /// When each [`LogKind`] was last logged.
    logged_at: [Option<Instant>; 5],
}

/// Refusals with no success after them: either the messages or the endpoint may be at fault.
#[derive(Debug, Clone, Copy)]
pub(super) struct ProbeState {
    pub(super) since: Timestamp,
    pub(super) refusals: usize,
    /// The endpoint has refused all of its messages between the cursor and here.
    pub(super) probed_to: SequenceNumber,
}

/// The kinds of rate-limited log lines.
#[derive(Clone, Copy)]
pub(super) enum LogKind {
    Failure,
    DeadLetter,
    Undefined,
    Lost,
    Held,
}

impl RouteWorker {
    pub(super) fn new(
        leadership: Leadership,
        id: RouteWorkerId,
        routing: &HubRouting,
        destination: Destination,
        history: Option<RouteHistory>,
    ) -> Self {
        let hub = &destination.hub;
        let endpoint = &destination.endpoint.name;
        let control = leadership.state.route_workers.control(id);
        let confinement = (leadership.context.hub.id() != FIRST_HUB).then(|| Confinement {
            identity: routing.identity(),
            is_enforced: routing.is_confined(endpoint),
            ..Confinement::default()
        });
        if destination.kind != EndpointType::Alertmanager {
            *control.cleared.lock() = ClearedAlarms::default();
        }
        let handover = control.handover.lock().take();
        let (settled, sink) = handover
            .map(|handover| handover.accept(&destination, confinement.as_ref()))
            .unwrap_or_default();
        Self {
            selector: Arc::new(Selector::new(&routing.document, endpoint, hub.short())),
            history,
            is_routed: routing.document.is_routed(endpoint),
            damaged: BTreeMap::new(),
            metrics: RouteWorkerMetrics::new(hub.as_str(), endpoint, destination.partition),
            alerts: AlertState::new(&destination, routing),
            notifications: Notifications::new(&destination),
            confinement,
            has_short_ids: routing.has_short_ids(endpoint),
            legacy_format: (!routing.has_plain_format(endpoint))
                .then(|| LegacyFormat::new(destination.kind)),
            control,
            leadership,
            id,
            routing: routing.etag,
            destination,
            sink,
            window: Window::default(),
            settled,
            probe: None,
            final_refusals_before: SequenceNumber::FIRST,
            counted_to: SequenceNumber::FIRST,
            failures: 0,
            logged_at: [None; 5],
        }
    }

    pub(super) fn inspect<T: Default>(
        &self,
        read_record: impl FnOnce(&RouteWorkerRecord) -> T,
    ) -> T {
        self.leadership
            .state
            .route_workers
            .inspect(self.id, read_record)
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut RouteWorkerRecord)) {
        self.leadership.state.route_workers.update(self.id, change);
    }

    pub(super) fn cursor(&self) -> SequenceNumber {
        self.inspect(|record| record.next)
    }

    pub(super) fn update_metrics(&self) {
        let since = self.inspect(|record| record.failing_since);
        let failing = since.map(|since| self.leadership.now().since(since));
        self.metrics.observe(
            backlog(&self.leadership, self.cursor()),
            failing.unwrap_or_default(),
        );
    }

    /// Waits until the stream has the event at `cursor`.
    pub(super) fn wait_for_append(
        &self,
        cursor: SequenceNumber,
    ) -> impl Future<Output = ()> + use<> {
        let mut appended = self.leadership.handle.appended();
        async move {
            if appended.wait_for(|next| *next > cursor).await.is_err() {
                // The replica is closed, and the term ends with it.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Returns the backlog's estimated size and half of the retention size limit, both in bytes.
    pub(super) fn backlog_bytes(&self) -> (u64, u64) {
        let leadership = &self.leadership;
        let share = backlog(leadership, self.cursor()) as f64
            / backlog(leadership, SequenceNumber::FIRST).max(1) as f64;
        let retained = leadership.settings().map(|settings| {
            settings
                .configuration
                .retention
                .size_limit(leadership.level())
        });
        (
            (share * leadership.reader().event_bytes() as f64) as u64,
            retained.unwrap_or(u64::MAX) / 2,
        )
    }

    /// Returns the endpoint's unsettled messages in the first page of `range`.
    pub(super) async fn select(
        &mut self,
        range: Range<SequenceNumber>,
    ) -> Result<Selection, Failure> {
        let rules = self.rules_at(range.start).await?;
        self.select_among(&rules, range, |_| true).await
    }

    pub(super) async fn rules_at(&mut self, event: SequenceNumber) -> Result<Rules, Failure> {
        match &mut self.history {
            Some(history) => history.rules_at(&self.leadership, event).await,
            None => Ok(Rules {
                selector: Arc::clone(&self.selector),
                events: SequenceNumber::FIRST..END,
                twins_from: SequenceNumber::FIRST,
                is_routed: true,
            }),
        }
    }

    /// Never returns if the routing has changed, because the events that were just read may be newer than the worker's
    /// routes. The worker is about to be replaced then.
    pub(super) fn stop_if_outdated(&self) -> impl Future<Output = ()> + use<> {
        let newest = self.leadership.context.routing();
        let is_outdated = newest.is_none_or(|newest| newest.etag != self.routing);
        async move {
            if is_outdated {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Like [`RouteWorker::select`], but by `rules`, and returns only the messages that satisfy `predicate`.
    pub(super) async fn select_among(
        &mut self,
        rules: &Rules,
        range: Range<SequenceNumber>,
        predicate: impl Fn(SequenceNumber) -> bool,
    ) -> Result<Selection, Failure> {
        let readings = &self.destination.endpoint.readings.0;
        let mut page =
            pages::select(&self.leadership, (rules, readings), range, self.counted_to).await?;
        self.stop_if_outdated().await;
        for missing in page.missing.drain(..) {
            self.note_missing(missing);
        }
        self.counted_to = self.counted_to.max(page.covers.end);
        self.metrics.undefined.increment(page.undefined);
        if let Some((route, event)) = &page.first_undefined
            && self.may_log(LogKind::Undefined)
        {
            tracing::info!(
                route,
                event,
                "a condition is undefined for a message, so this route skips it; run `roost route test --event` for details"
            );
        }
        self.settle_dead_letters();
        page.messages.retain(|message| {
            predicate(message.sequence) && !self.settled.contains(&message.sequence)
        });
        page.messages = self.current_alerts(page.messages).await?;
        if let Some(format) = &mut self.legacy_format
            && let Some(warning) = format.apply(&mut page.messages)
        {
            self.record_warning("seriesMerged", &warning);
        }
        Ok(page)
    }

    /// Excludes the events that the operator has skipped, or that an earlier leader has dead-lettered.
    pub(super) fn settle_dead_letters(&mut self) {
        let dead_lettered: Vec<_> = self.inspect(|record| {
            let all = record.set_aside.iter().map(|letter| letter.sequence);
            all.filter(|sequence| *sequence >= record.next).collect()
        });
        self.settled.extend(dead_lettered);
    }

    /// Returns the number of leading messages that the endpoint can get.
    pub(super) fn count_fitting(&self, messages: &[RoutedMessage]) -> usize {
        messages
            .iter()
            .take_while(|message| self.obstacle(message).is_none())
            .count()
    }

    /// Returns whether the endpoint can get the message, and dead-letters it if not.
    pub(super) fn admit(&mut self, message: &RoutedMessage) -> bool {
        let obstacle = self.obstacle(message);
        obstacle
            .inspect(|reason| self.dead_letter(message, reason))
            .is_none()
    }

    fn obstacle(&self, message: &RoutedMessage) -> Option<String> {
        if let Some(cause) = message.readings_fault() {
            return Some(format!("it has no readings, because {cause}"));
        }
        let limit = self.destination.endpoint.max_message_size_in_bytes?;
        let size = message.size();
        (size > limit as usize)
            .then(|| format!("the message has {size} bytes, and maxMessageSizeInBytes is {limit}"))
    }

    /// Sends messages, connecting first if needed.
    pub(super) async fn send(
        &mut self,
        messages: &[RoutedMessage],
    ) -> Result<Vec<Verdict>, Failure> {
        let limit = self.timeout();
        let sink = match self.sink.take() {
            Some(sink) => sink,
            None => self.connect().await?,
        };
        let sink = self.sink.insert(sink);
        if self.has_short_ids {
            sink.use_short_ids();
        }
        let sent = with_timeout(limit, sink.send(messages, self.leadership.now())).await;
        for warning in sink.take_warnings() {
            self.record_warning("endpointWarning", &warning);
            if self.destination.kind.notifies() {
                // A refused recipient also shows in the endpoint's status.
                let failure = (
                    self.leadership.now(),
                    Failure::new(FailureKind::NotFound, warning),
                );
                self.update(|record| record.last_failure = Some(failure));
            }
        }
        let is_broken = |verdict: &Verdict| matches!(verdict, Verdict::Failed(failure) if failure.kind != FailureKind::Throttled);
        if !matches!(&sent, Ok(verdicts) if !verdicts.iter().any(is_broken)) {
            self.discard_sink();
        }
        self.publish_instances();
        sent
    }

    /// Drops the sink, unless it [survives failures](Sink::survives_failures).
    pub(super) fn discard_sink(&mut self) {
        self.sink.take_if(|sink| !sink.survives_failures());
    }

    async fn connect(&mut self) -> Result<Box<dyn Sink>, Failure> {
        let context = &self.leadership.context;
        let limit = self.timeout();
        let Some(connector) = &context.node.connector else {
            return Err(Failure::new(
                FailureKind::InternalError,
                "message routing is not available on this node",
            ));
        };
        if let Some(confinement) = &mut self.confinement {
            confinement.nodes = context.node_addresses();
        }
        let connecting = connector.connect(&self.destination, self.confinement.as_ref());
        with_timeout(limit, connecting).await
    }

    pub(super) fn timeout(&self) -> Duration {
        if self.destination.kind.writes_files() {
            FILE_TIMEOUT
        } else {
            SINK_TIMEOUT
        }
    }

    /// Moves the cursor: no event before `next` is pending any more.
    pub(super) fn advance(&mut self, next: SequenceNumber) {
        if next > self.cursor() {
            self.count_damaged(self.cursor()..next);
            self.update(|record| (record.next, record.seal) = (next, None));
            self.settled = self.settled.split_off(&next);
        }
    }

    /// Records that the endpoint accepted `count` messages.
    pub(super) fn record_delivered(&mut self, count: u64) {
        if count > 0 {
            self.metrics.delivered.increment(count);
            self.record_success();
        }
    }

    /// Records that the endpoint accepted a request.
    pub(super) fn record_success(&mut self) {
        if self.inspect(|record| record.failing_since.is_some()) {
            self.logged_at[LogKind::Failure as usize] = None;
            tracing::info!("the endpoint accepts messages again");
            self.record_operation("endpointHealthy", None);
        }
        let now = self.leadership.now();
        self.update(|record| record.note_success(now));
        self.failures = 0;
        self.probe = None;
    }

    /// Adds a record about the endpoint to the operations feed, with error severity if `reason` is given.
    pub(super) fn record_operation(&self, name: &str, reason: Option<&str>) {
        let operation = Operation::new(Category::Routes, name)
            .with("endpoint", &self.destination.endpoint.name);
        let operation = operation.with("partition", self.leadership.partition());
        let failed = |operation: Operation, reason| operation.because(Severity::Error, reason);
        self.leadership
            .context
            .record(reason.into_iter().fold(operation, failed));
    }

    /// Logs a warning about the endpoint, and adds it to the operations feed.
    fn record_warning(&self, name: &str, warning: &str) {
        tracing::warn!("{warning}");
        let operation = Operation::new(Category::Routes, name)
            .with("endpoint", &self.destination.endpoint.name)
            .with("partition", self.leadership.partition())
            .because(Severity::Warning, warning);
        self.leadership.context.record(operation);
    }

    /// Clears the failure state once no message blocks the worker, even if none was delivered.
    pub(super) fn clear_failure(&mut self) {
        if self.inspect(|record| record.failing_since.is_some()) {
            self.update(|record| record.failing_since = None);
        }
        self.failures = 0;
        self.probe = None;
    }

    pub(super) fn dead_letter(&mut self, message: &RoutedMessage, reason: &str) {
        let reason = self.destination.endpoint.redact(reason);
        let now = self.leadership.now();
        self.settled.insert(message.sequence);
        self.metrics.dead_lettered.increment(1);
        self.record_operation("messageDeadLettered", Some(&reason));
        self.leadership.state.route_workers.add_dead_letter(
            self.id,
            message.sequence,
            reason.clone(),
            now,
        );
        if self.may_log(LogKind::DeadLetter) {
            let event = message.id();
            let identity = &message.sender;
            tracing::warn!(event, %identity, reason, "dead-lettering a message that the endpoint cannot accept");
        }
    }

    pub(super) fn may_log(&mut self, log_kind: LogKind) -> bool {
        let last = &mut self.logged_at[log_kind as usize];
        let is_due = last.is_none_or(|last| last.elapsed() >= LOG_INTERVAL);
        if is_due {
            *last = Some(Instant::now());
        }
        is_due
    }
}

impl Drop for RouteWorker {
    fn drop(&mut self) {
        self.discard_sink();
        *self.control.handover.lock() = Some(Handover {
            settled: std::mem::take(&mut self.settled),
            sink: self.sink.take(),
            destination: self.destination.clone(),
            confinement: self.confinement.take(),
        });
    }
}

pub(super) async fn with_timeout<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, impl Into<Failure>>>,
) -> Result<T, Failure> {
    let timed_out = |_| Failure::new(FailureKind::Timeout, format!("no answer within {limit:?}"));
    timeout(limit, work)
        .await
        .map_err(timed_out)?
        .map_err(Into::into)
}
