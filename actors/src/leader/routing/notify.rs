//! Sends a partition's alarms to people, in batches.
//!
//! The cursor stays at a batch's first event until the endpoint has accepted the whole batch, so the next leader sends
//! it again. Reminders have no events: each round reads the open alarms, and sends those that have become due since the
//! round before. An outage of any length therefore causes one reminder.

use std::sync::Arc;
use std::time::Duration;

use roost_model::alarm::{AlarmMutes, AlarmRecord};
use roost_model::codec::Extension;
use roost_model::routing::{Failure, RoutedMessage, Schedule};
use roost_model::{SequenceNumber, Timestamp};
use tokio::time::{Instant, sleep};

use super::alerts::{body_field, open_alarms};
use super::notifications::Batch;
use super::worker::RouteWorker;
use crate::node::sink::ALARM_OPEN;

/// How long a batch waits after its first event.
const LINGER_TIME: Duration = Duration::from_secs(5);
/// The shortest time between two batches, and between two rounds that have sent reminders.
const MIN_INTERVAL: Duration = Duration::from_secs(60);
/// The time after a round that has sent nothing.
const ROUND_INTERVAL: Duration = Duration::from_secs(10);
/// The pause between reads, once the worker has caught up.
const READ_INTERVAL: Duration = Duration::from_millis(250);

impl RouteWorker {
    /// Reads the new events, and sends whatever is due.
    pub(super) async fn notify(&mut self) -> Result<(), Failure> {
        let sent = self.send_events().await;
        sent.and(self.remind().await)?;
        self.clear_failure();
        if !self.notifications.batch.is_full() {
            sleep(READ_INTERVAL).await;
        }
        Ok(())
    }

    async fn send_events(&mut self) -> Result<(), Failure> {
        let has_room = self.collect_events().await?;
        let state = &mut self.notifications;
        if state
            .send_at
            .is_none_or(|at| has_room && Instant::now() < at)
        {
            return Ok(());
        }
        // An operator may have skipped some meanwhile.
        let (cursor, mut messages) = (self.cursor(), self.notifications.batch.messages.clone());
        self.settle_dead_letters();
        messages.retain(|it| it.sequence >= cursor && !self.settled.contains(&it.sequence));
        if !messages.is_empty() {
            self.send_alerts(&messages).await?;
            self.record_delivered(messages.len() as u64);
        }
        (self.notifications.batch, self.notifications.send_at) = Default::default();
        self.advance(self.notifications.read_to);
        Ok(())
    }

    /// Adds the new events to the batch. Returns whether later ones can join it.
    async fn collect_events(&mut self) -> Result<bool, Failure> {
        let end = self.leadership.reader().bounds().next;
        while let from = self.notifications.read_to.max(self.cursor())
            && from < end
            && !self.notifications.batch.is_full()
        {
            let page = self.select(from..SequenceNumber(u64::MAX)).await?;
            match self.notifications.send_at {
                None => self.skip_lost(page.covers.start),
                // Retention has deleted the next events. They are counted as lost once the cursor is there.
                Some(_) if page.covers.start > from => return Ok(false),
                Some(_) => {}
            }
            for message in page.messages {
                if is_sent(&message, self.notifications.schedule) && self.admit(&message) {
                    self.add_event(message);
                }
            }
            self.notifications.read_to = page.covers.end;
            let first = self.notifications.batch.messages.first();
            self.advance(first.map_or(page.covers.end, |it| it.sequence));
        }
        Ok(!self.notifications.batch.is_full())
    }

    fn add_event(&mut self, message: RoutedMessage) {
        if self.notifications.send_at.is_none() {
            let last = self.inspect(|record| record.last_success_at);
            let due = message
                .enqueued_at
                .saturating_add(LINGER_TIME)
                .max(last.saturating_add(MIN_INTERVAL));
            // The clock may have been set back.
            let wait = due.since(self.leadership.now()).min(MIN_INTERVAL);
            self.notifications.send_at = Some(Instant::now() + wait);
        }
        self.notifications.batch.push(message);
    }

    /// Sends the open alarms that have become due, if it is time for a round.
    async fn remind(&mut self) -> Result<(), Failure> {
        let started_at = Instant::now();
        if self
            .notifications
            .remind_at
            .is_none_or(|at| started_at < at)
        {
            return Ok(());
        }
        // Every alarm that counts as announced before this is stored by now.
        let end = self
            .leadership
            .now()
            .saturating_sub(AlarmRecord::MAX_EVENT_DELAY);
        let mut interval = ROUND_INTERVAL;
        // A deposed leader would remind of alarms that have been acknowledged.
        if self.leadership.barrier().await.is_ok() {
            let (end, mut after) = self
                .notifications
                .round
                .clone()
                .map_or((end, None), |(end, key)| (end, Some(key)));
            let start = self
                .inspect(|record| record.reminded_until.0.first().copied())
                .unwrap_or(end);
            loop {
                let batch = self.collect_reminders(start..end, &mut after).await?;
                if !batch.messages.is_empty() {
                    self.send_alerts(&batch.messages).await?;
                    interval = MIN_INTERVAL;
                }
                self.notifications.round = after.clone().map(|key| (end, key));
                if after.is_none() {
                    break;
                }
            }
            self.update(|record| record.reminded_until = Extension(vec![end]));
        }
        self.notifications.remind_at = Some(started_at + interval);
        Ok(())
    }

    /// Returns the next alarms that are due within `times`. `after` is the last key that was read, and `None` at both ends.
    async fn collect_reminders(
        &mut self,
        times: std::ops::Range<Timestamp>,
        after: &mut Option<Vec<u8>>,
    ) -> Result<Batch, Failure> {
        let (schedule, now) = (self.notifications.schedule, self.leadership.now());
        let mutes = Arc::new(self.leadership.context.stored::<AlarmMutes>());
        let is_due = move |alarm: &AlarmRecord| {
            alarm.acknowledgement.is_none()
                && schedule.is_due(alarm.announced_at(), &times)
                && mutes.until(&alarm.id(), now).is_none()
        };
        let mut batch = Batch::default();
        loop {
            let hub = self.destination.hub.short().to_owned();
            let page;
            (page, *after) = open_alarms(
                &self.leadership,
                &self.selector,
                hub,
                after.take(),
                is_due.clone(),
            )
            .await?;
            for message in page.into_iter().filter(|it| self.fits(it)) {
                batch.push(RoutedMessage {
                    message: Arc::new(message.with_property("opType", ALARM_OPEN)),
                    enrichments: message.enrichments,
                });
            }
            if after.is_none() || batch.is_full() {
                return Ok(batch);
            }
        }
    }
}

/// Returns whether an event is sent. With `after`, that is only the end of an alarm that stayed unacknowledged so long.
fn is_sent(event: &RoutedMessage, schedule: Schedule) -> bool {
    let time = |names: [&str; 2]| {
        let text = names.into_iter().find_map(|name| body_field(event, name))?;
        Timestamp::parse_iso(text).ok()
    };
    schedule.after.is_none_or(|after| {
        let times = time(["announcedTime", "since"]).zip(time(["acknowledgedTime", "clearedTime"]));
        body_field(event, "clearedTime").is_some()
            && times.is_some_and(|(start, end)| end.since(start) >= after)
    })
}
