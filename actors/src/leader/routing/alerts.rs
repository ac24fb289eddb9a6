//! Keeps an Alertmanager in step with a partition's alarms.
//!
//! Alertmanager forgets its alerts when it restarts, and resolves those that are not sent again. The route worker
//! therefore repeats all open alarms in a round that starts every minute. Cleared alarms wait in a list, from which
//! [`super::resolve`] sends them. All of this shares the worker's task with events, so no request overtakes another.
//!
//! The stored alarms are newer than any event. An event that they contradict is not sent, so that a backlog, a replay
//! or a failover neither fires a cleared alarm nor resolves an open one.

use std::sync::Arc;
use std::time::Duration;

use roost_model::PartitionId;
use roost_model::alarm::{AlarmId, AlarmRecord};
use roost_model::kv::{Key, Keyspace};
use roost_model::routing::{
    EndpointType, Failure, Message, RoutedMessage, Selector, Subject as _, twin_for_conditions,
};
use serde_json::Value as Json;
use tokio::time::Instant;

use super::alert_state::{Outage, Step};
use super::cleared::AlertKey;
use super::worker::RouteWorker;
use super::{read, unreadable};
use crate::leader::Leadership;
use crate::node::sink::{ALARM_MISSED, AcceptingSince, MuteSource, Verdict};

/// The interval between the starts of rounds.
pub(super) const ROUND_INTERVAL: Duration = Duration::from_secs(60);
/// The same once an instance has recovered or restarted.
pub(super) const RECOVERY_INTERVAL: Duration = Duration::from_secs(5);
/// The number of open alarms that are read and sent in one step.
const PAGE_ALARMS: u32 = 250;
/// A page also ends at this size, which enrichments can reach.
const PAGE_BYTES: usize = 1 << 20;
/// The rate at which all partitions together read open alarms for one endpoint.
const ALARMS_PER_SECOND: u32 = 2000;
/// How often waiting cleared alarms and failed instances are checked.
const RESOLVE_INTERVAL: Duration = Duration::from_secs(1);
/// An outage is noticed at most this long after the first event that it delays.
const OUTAGE_MARGIN: Duration = Duration::from_secs(60);

/// An event, and the alarm that is now open for its device and rule.
pub(super) struct AlarmEvent {
    pub(super) message: RoutedMessage,
    key: Key,
    open: Option<AlarmRecord>,
}

impl AlarmEvent {
    fn is_cleared(&self) -> bool {
        self.message.application_property("opType") == Some("alarmCleared")
    }

    fn severity(&self) -> &str {
        body_field(&self.message, "severity").unwrap_or("warning")
    }

    pub(super) fn alert_key(&self) -> AlertKey {
        (self.key.bytes.clone(), self.severity().to_owned())
    }

    /// Returns whether the event tells Alertmanager the truth about its alert.
    pub(super) fn is_current(&self) -> bool {
        match &self.open {
            None => self.is_cleared(),
            // The severity is a label, so a later alarm with another one is another alert.
            Some(open) if self.is_cleared() => self.severity() != open.severity.name(),
            Some(open) => body_field(&self.message, "since") == Some(open.since.to_iso().as_str()),
        }
    }
}

impl RouteWorker {
    /// Takes the next step of a round and sends cleared alarms, if either is due.
    pub(super) async fn repeat_alerts(&mut self) -> Result<(), Failure> {
        if self.alerts.due_at.is_none() {
            return Ok(());
        }
        self.record_outage();
        self.publish_instances();
        if self.step_due_at() <= Some(Instant::now()) {
            self.continue_round().await?;
        }
        if self
            .resolve_due_at()
            .is_some_and(|due_at| due_at <= Instant::now())
        {
            Box::pin(self.resolve_alerts()).await?;
            self.alerts.resolve_at = Instant::now() + RESOLVE_INTERVAL;
        }
        Ok(())
    }

    /// Returns when [`Self::repeat_alerts`] has work to do.
    pub(super) fn alerts_due_at(&self) -> Option<Instant> {
        let step = self.step_due_at()?;
        Some(
            self.resolve_due_at()
                .map_or(step, |resolve| resolve.min(step)),
        )
    }

    /// Returns until when events must wait because the list of cleared alarms is full.
    pub(super) fn alerts_blocked_until(&self) -> Option<Instant> {
        self.alerts_due_at()
            .filter(|_| !self.control.cleared.lock().trim())
    }

    fn step_due_at(&self) -> Option<Instant> {
        let regular = self.alerts.due_at?;
        let started_at = self.alerts.round_started_at;
        let coverage = self.control.coverage.lock();
        Some(match self.alerts.step {
            Step::Start if self.sink.is_none() || coverage.requested_from.is_some() => started_at,
            Step::Start if coverage.has_recovered_instance() => started_at + RECOVERY_INTERVAL,
            _ => regular,
        })
    }

    fn resolve_due_at(&self) -> Option<Instant> {
        let has_straggler = self.control.coverage.lock().instances.contains(&None);
        (has_straggler || !self.control.cleared.lock().is_empty()).then_some(self.alerts.resolve_at)
    }

    pub(super) fn instances(&self) -> Vec<AcceptingSince> {
        self.sink
            .as_ref()
            .map(|sink| sink.instances())
            .unwrap_or_default()
    }

    /// Makes the state of the sink's instances available to other partitions.
    pub(super) fn publish_instances(&self) {
        let mut coverage = self.control.coverage.lock();
        coverage.routing = self.routing;
        coverage.instances = self.instances();
    }

    pub(super) fn fits(&self, message: &RoutedMessage) -> bool {
        self.count_fitting(std::slice::from_ref(message)) == 1
    }

    /// Has the first partition's sink keep the silences for the whole hub.
    fn follow_mutes(&mut self) {
        if let Some(sink) = self
            .sink
            .as_mut()
            .filter(|_| self.leadership.partition() == PartitionId(0))
        {
            let context = Arc::clone(&self.leadership.context);
            let mutes: MuteSource =
                Arc::new(move || (context.stored(), context.cluster.clock().now()));
            sink.follow_mutes(&mutes);
        }
    }

    async fn continue_round(&mut self) -> Result<(), Failure> {
        let Step::Open(after) = self.alerts.step.clone() else {
            self.send_alerts(&[]).await?;
            self.follow_mutes();
            self.alerts.round_started_at = Instant::now();
            self.alerts.due_at = Some(self.alerts.round_started_at);
            self.alerts.step = Step::Open(None);
            return Ok(());
        };
        let now = Instant::now();
        // A deposed leader would fire alarms that its successor has cleared.
        if self.leadership.barrier().await.is_err() {
            self.alerts.due_at = Some(now + RECOVERY_INTERVAL);
            return Ok(());
        }
        let hub = self.destination.hub.short().to_owned();
        let (mut page, last) =
            open_alarms(&self.leadership, &self.selector, hub, after, |_| true).await?;
        page.retain(|message| self.fits(message));
        if !page.is_empty() {
            self.send_alerts(&page).await?;
        }
        let partitions = u32::from(self.leadership.context.partition_count());
        let pause = Duration::from_secs(1) * PAGE_ALARMS * partitions / ALARMS_PER_SECOND;
        let (step, due_at) = match last {
            Some(key) => (Step::Open(Some(key)), now + pause),
            None => {
                let started_at = self.alerts.round_started_at;
                self.control.coverage.lock().end_round(started_at);
                self.control.cleared.lock().end_round();
                (Step::Start, started_at + ROUND_INTERVAL)
            }
        };
        (self.alerts.step, self.alerts.due_at) = (step, Some(due_at));
        Ok(())
    }

    /// Removes the outdated events of a page, and moves its cleared alarms to their list. An alarm that began and ended
    /// during an outage is sent as [`ALARM_MISSED`], because Alertmanager notifies nobody of an alert that arrives resolved.
    pub(super) async fn current_alerts(
        &mut self,
        messages: Vec<RoutedMessage>,
    ) -> Result<Vec<RoutedMessage>, Failure> {
        if self.destination.kind != EndpointType::Alertmanager || messages.is_empty() {
            return Ok(messages);
        }
        let mut current = Vec::new();
        let events = with_open_alarms(&self.leadership, messages).await?;
        for event in events {
            let was_delayed = self.alerts.outage.is_some_and(|outage| {
                event.message.sequence < outage.end
                    && outage.since.since(event.message.enqueued_at) <= OUTAGE_MARGIN
            });
            if event.is_current() {
                if event.is_cleared() && self.fits(&event.message) {
                    self.list_cleared(event);
                } else {
                    current.push(event.message);
                }
            } else if was_delayed && event.open.is_none() {
                current.push(RoutedMessage {
                    message: Arc::new(event.message.with_property("opType", ALARM_MISSED)),
                    enrichments: event.message.enrichments,
                });
            }
        }
        Ok(current)
    }

    fn list_cleared(&self, event: AlarmEvent) {
        let (sequence, cursor) = (event.message.sequence, self.cursor());
        // An event before the cursor is a dead letter that is being resent.
        if sequence < cursor {
            let table = &self.leadership.state.route_workers;
            table.remove_dead_letter(self.id, sequence);
        }
        let mut cleared = self.control.cleared.lock();
        cleared.insert(event.alert_key(), sequence.max(cursor), event.message);
    }

    /// While the endpoint fails, records which events are waiting.
    fn record_outage(&mut self) {
        let Some(failing_since) = self.inspect(|record| record.failing_since) else {
            return;
        };
        let cursor = self.cursor();
        let alerts = &mut self.alerts;
        let unfinished = alerts.outage.filter(|outage| cursor < outage.end);
        alerts.outage = Some(Outage {
            since: unfinished.map_or(failing_since, |outage| outage.since),
            end: self.leadership.reader().bounds().next,
        });
    }

    /// Sends messages without moving the cursor, in at least one request.
    pub(super) async fn send_alerts(
        &mut self,
        mut pending: &[RoutedMessage],
    ) -> Result<(), Failure> {
        loop {
            let verdicts = self.send(pending).await?;
            pending = pending.get(verdicts.len()..).unwrap_or_default();
            for verdict in verdicts {
                if let Verdict::Failed(failure) = verdict {
                    return Err(failure.into());
                }
            }
            if pending.is_empty() {
                self.record_success();
                return Ok(());
            }
        }
    }
}

pub(super) fn body_field<'m>(message: &'m Message, name: &str) -> Option<&'m str> {
    message.json_body()?.get(name)?.as_str()
}

pub(super) async fn with_open_alarms(
    leadership: &Leadership,
    messages: Vec<RoutedMessage>,
) -> Result<Vec<AlarmEvent>, Failure> {
    let found = read(leadership, move |reader| {
        let mut found = Vec::new();
        for message in messages {
            let [rule, sensor] = ["rule", "sensor"]
                .map(|name| body_field(&message, name).unwrap_or_default().to_owned());
            let device = message.sender.device.clone();
            let key = AlarmId {
                device,
                rule,
                sensor,
            }
            .key(Keyspace::Alarm);
            found.push((reader.entry(&key)?, key, message));
        }
        Ok(found)
    });
    let mut events = Vec::new();
    for (entry, key, message) in found.await? {
        let open = entry.as_ref().map(AlarmRecord::from_entry).transpose();
        let open = open
            .map_err(unreadable)?
            .filter(|alarm| !alarm.details.is_withheld);
        events.push(AlarmEvent { message, key, open });
    }
    Ok(events)
}

/// Reads a page of open alarms as the events that raised them, and returns the wanted ones that the endpoint's routes select.
/// Also returns the last key that was read, or `None` at the end.
pub(super) async fn open_alarms(
    leadership: &Leadership,
    selector: &Arc<Selector>,
    hub: String,
    after: Option<Vec<u8>>,
    is_wanted: impl Fn(&AlarmRecord) -> bool + Send + 'static,
) -> Result<(Vec<RoutedMessage>, Option<Vec<u8>>), Failure> {
    let selector = Arc::clone(selector);
    read(leadership, move |reader| {
        let alarms = reader.open_alarms(after.as_deref(), PAGE_ALARMS as usize)?;
        let reads_twin = selector.reads_twin();
        let mut page = Vec::new();
        let mut bytes = 0;
        let mut last = None;
        for alarm in &alarms {
            last = Some(alarm);
            if alarm.details.is_withheld || !is_wanted(alarm) {
                continue;
            }
            let message = Arc::new(reader.raised_event(&hub, alarm)?);
            let twin = if reads_twin {
                twin_for_conditions(reader.twin(&message.sender)?.view())
            } else {
                Json::Null
            };
            let selected = selector.select(&message, &twin, |_| ());
            bytes += selected.as_ref().map_or(0, RoutedMessage::size);
            page.extend(selected);
            if bytes >= PAGE_BYTES {
                break;
            }
        }
        Ok((page, last.map(|alarm| alarm.key().bytes)))
    })
    .await
}
