//! Keeps an Alertmanager in step with a partition's alarms.
//!
//! Alertmanager forgets its alerts when it restarts, and resolves those that are not sent again. The route worker
//! therefore repeats the recently cleared alarms, and then all open ones, in a round that starts every minute. Rounds
//! and events share the worker's task, so no request overtakes another.
//!
//! The stored alarms are newer than any event. An event that they contradict is not sent, so that a backlog, a replay
//! or a failover neither fires a cleared alarm nor resolves an open one.

use std::sync::Arc;
use std::time::Duration;

use roost_model::alarm::AlarmRecord;
use roost_model::kv::{Key, Keyspace};
use roost_model::routing::{
    EndpointType, Failure, Message, RoutedMessage, Selector, Subject as _, twin_for_conditions,
};
use serde_json::Value as Json;
use tokio::time::Instant;

use super::alert_state::{Outage, Step};
use super::worker::RouteWorker;
use super::{read, unreadable};
use crate::leader::Leadership;
use crate::node::sink::{ALARM_MISSED, Verdict};

/// The interval between the starts of rounds.
const ROUND_INTERVAL: Duration = Duration::from_secs(60);
/// The same after a failure, which suggests that Alertmanager has restarted.
const RECOVERY_INTERVAL: Duration = Duration::from_secs(5);
/// The number of open alarms that are read and sent in one step.
const PAGE_ALARMS: u32 = 250;
/// A page also ends at this size, which enrichments can reach.
const PAGE_BYTES: usize = 1 << 20;
/// The rate at which all partitions together read open alarms for one endpoint.
const ALARMS_PER_SECOND: u32 = 2000;
/// How long a cleared alarm is repeated. Source: Alertmanager's manual, "Alerts API", expectations from clients.
const CLEARED_LIFETIME: Duration = Duration::from_secs(5 * 60);
/// Further cleared alarms are sent only once.
const MAX_CLEARED: usize = 1000;
/// An outage is noticed at most this long after the first event that it delays.
const OUTAGE_MARGIN: Duration = Duration::from_secs(60);

/// An event, and the alarm that is now open for its device and rule.
struct AlarmEvent {
    message: RoutedMessage,
    key: Key,
    open: Option<AlarmRecord>,
}

impl AlarmEvent {
    fn is_cleared(&self) -> bool {
        self.message.application_property("opType") == Some("alarmCleared")
    }

    /// Returns whether the event tells Alertmanager the truth about its alert.
    fn is_current(&self) -> bool {
        let field = |name: &str| body_field(&self.message, name);
        match &self.open {
            None => self.is_cleared(),
            // The severity is a label, so a later alarm with another one is another alert.
            Some(open) if self.is_cleared() => {
                field("severity").unwrap_or("warning") != open.severity.name()
            }
            Some(open) => field("since") == Some(open.since.to_iso().as_str()),
        }
    }
}

impl RouteWorker {
    /// Takes the next step of a round, if one is due.
    pub(super) async fn repeat_alerts(&mut self) -> Result<(), Failure> {
        if self.alerts.due_at.is_none() {
            return Ok(());
        }
        self.record_outage();
        let now = Instant::now();
        if self.alerts.due_at > Some(now) {
            return Ok(());
        }
        // A deposed leader would fire alarms that its successor has cleared.
        if self.leadership.barrier().await.is_err() {
            self.alerts.due_at = Some(now + RECOVERY_INTERVAL);
            return Ok(());
        }
        let Step::Open(after) = self.alerts.step.clone() else {
            self.repeat_cleared().await?;
            self.alerts.round_started_at = now;
            self.alerts.step = Step::Open(None);
            return Ok(());
        };
        let hub = self.destination.hub.short().to_owned();
        let (mut page, last) = open_alarms(&self.leadership, &self.selector, hub, after).await?;
        page.retain(|message| self.count_fitting(std::slice::from_ref(message)) == 1);
        if !page.is_empty() {
            self.send_alerts(&page).await?;
        }
        let partitions = u32::from(self.leadership.context.partition_count());
        let pause = Duration::from_secs(1) * PAGE_ALARMS * partitions / ALARMS_PER_SECOND;
        let (step, due_at) = match last {
            Some(key) => (Step::Open(Some(key)), now + pause),
            None => (Step::Cleared, self.alerts.round_started_at + ROUND_INTERVAL),
        };
        (self.alerts.step, self.alerts.due_at) = (step, Some(due_at));
        Ok(())
    }

    /// Removes the outdated events of a page. An alarm that began and ended during an outage is sent as
    /// [`ALARM_MISSED`], because Alertmanager notifies nobody of an alert that arrives resolved.
    pub(super) async fn current_alerts(
        &mut self,
        messages: Vec<RoutedMessage>,
    ) -> Result<Vec<RoutedMessage>, Failure> {
        if self.destination.endpoint_type() != EndpointType::Alertmanager || messages.is_empty() {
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
                if event.is_cleared() && self.alerts.cleared.len() < MAX_CLEARED {
                    (self.alerts.cleared).insert(event.key.bytes, event.message.clone());
                }
                current.push(event.message);
            } else if was_delayed && event.open.is_none() {
                current.push(RoutedMessage {
                    message: Arc::new(event.message.with_property("opType", ALARM_MISSED)),
                    enrichments: event.message.enrichments,
                });
            }
        }
        Ok(current)
    }

    /// While the endpoint fails, records which events are waiting, and brings the next round forward.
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
        if matches!(alerts.step, Step::Cleared) {
            let soon = alerts.round_started_at + RECOVERY_INTERVAL;
            alerts.due_at = alerts.due_at.min(Some(soon));
        }
    }

    /// Sends the recently cleared alarms. If there are none, the empty request keeps the endpoint's health current.
    async fn repeat_cleared(&mut self) -> Result<(), Failure> {
        let messages = Vec::from_iter(self.alerts.cleared.values().cloned());
        let mut events = with_open_alarms(&self.leadership, messages).await?;
        events.retain(AlarmEvent::is_current);
        let mut page = Vec::from_iter(events.into_iter().map(|event| event.message));
        page.retain(|message| self.count_fitting(std::slice::from_ref(message)) == 1);
        self.send_alerts(&page).await?;
        let now = self.leadership.now();
        (self.alerts.cleared)
            .retain(|_, message| now.since(message.enqueued_at) < CLEARED_LIFETIME);
        Ok(())
    }

    /// Sends messages that are not at the cursor, in at least one request.
    async fn send_alerts(&mut self, mut pending: &[RoutedMessage]) -> Result<(), Failure> {
        loop {
            let verdicts = self.send(pending).await?;
            pending = pending.get(verdicts.len()..).unwrap_or_default();
            for verdict in verdicts {
                if let Verdict::Failed(failure) = verdict {
                    return Err(failure);
                }
            }
            if pending.is_empty() {
                self.record_success();
                return Ok(());
            }
        }
    }
}

fn body_field<'m>(message: &'m Message, name: &str) -> Option<&'m str> {
    message.json_body()?.get(name)?.as_str()
}

async fn with_open_alarms(
    leadership: &Leadership,
    messages: Vec<RoutedMessage>,
) -> Result<Vec<AlarmEvent>, Failure> {
    let found = read(leadership, move |reader| {
        let mut found = Vec::new();
        for message in messages {
            let rule = body_field(&message, "rule").unwrap_or_default();
            let key = Key::of_device(Keyspace::Alarm, &message.sender.device, rule.as_bytes());
            found.push((reader.entry(&key)?, key, message));
        }
        Ok(found)
    });
    let mut events = Vec::new();
    for (entry, key, message) in found.await? {
        let open = entry.as_ref().map(AlarmRecord::from_entry).transpose();
        let open = open.map_err(unreadable)?;
        events.push(AlarmEvent { message, key, open });
    }
    Ok(events)
}

/// Reads a page of open alarms as the events that raised them, and returns those that the endpoint's routes select.
/// Also returns the last key that was read, or `None` at the end.
async fn open_alarms(
    leadership: &Leadership,
    selector: &Arc<Selector>,
    hub: String,
    after: Option<Vec<u8>>,
) -> Result<(Vec<RoutedMessage>, Option<Vec<u8>>), Failure> {
    let selector = Arc::clone(selector);
    read(leadership, move |reader| {
        let alarms = reader.open_alarms(after.as_deref(), PAGE_ALARMS as usize)?;
        let reads_twin = selector.reads_twin();
        let mut page = Vec::new();
        let mut bytes = 0;
        let mut last = None;
        for alarm in &alarms {
            let message = Arc::new(reader.raised_event(&hub, alarm)?);
            let twin = if reads_twin {
                twin_for_conditions(reader.twin(&message.sender)?.view())
            } else {
                Json::Null
            };
            let selected = selector.select(&message, &twin, |_| ());
            bytes += selected.as_ref().map_or(0, RoutedMessage::size);
            page.extend(selected);
            last = Some(alarm);
            if bytes >= PAGE_BYTES {
                break;
            }
        }
        Ok((page, last.map(|alarm| alarm.key().bytes)))
    })
    .await
}
