//! The main loop of a route worker: wait for events, deliver them, back off after a failure.

use std::time::Duration;

use roost_model::routing::{Failure, FileSettings};
use tokio::time::{Instant, sleep, sleep_until};
use tracing::Instrument as _;

use super::worker::RouteWorker;
use crate::node::sink::Destination;

/// A connection without messages is closed after this time.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// How often a paused worker counts the events lost to retention, and one without a route moves its cursor.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(5);

impl RouteWorker {
    pub(super) fn run(mut self) -> impl Future<Output = ()> {
        let Destination {
            hub,
            partition,
            endpoint,
            ..
        } = &self.destination;
        let span = tracing::error_span!("routing", %hub, endpoint = %endpoint.name, %partition);
        let kind = self.destination.kind;
        let files = kind.writes_files().then(|| FileSettings::of(endpoint));
        let is_paused = endpoint.is_paused == Some(true);
        let deliver = async move {
            loop {
                self.wait_for_events().await;
                let delivered = match self.skip_unrouted().await {
                    Ok(false) if is_paused => self.wait_while_paused().await,
                    Ok(false) => self.deliver(files.as_ref()).await,
                    Ok(true) => {
                        sleep(IDLE_CHECK_INTERVAL).await;
                        continue;
                    }
                    Err(failure) => Err(failure),
                };
                if let Err(failure) = delivered {
                    self.back_off(failure).await;
                }
            }
        };
        deliver.instrument(span)
    }

    /// Moves the cursor past the events that arrived while no route led to the endpoint. Returns `true` if there is still
    /// no route, and nothing is left to deliver.
    async fn skip_unrouted(&mut self) -> Result<bool, Failure> {
        let end = self.leadership.reader().bounds().next;
        self.stop_if_outdated().await;
        while self.cursor() < end && self.inspect(|record| record.seal.is_none()) {
            let rules = self.rules_at(self.cursor()).await?;
            if rules.is_routed {
                break;
            }
            self.damaged.clear();
            self.advance(rules.events.end.min(end));
        }
        let is_idle = !self.is_routed && self.cursor() >= end;
        if is_idle {
            self.sink = None;
            self.control.resend.lock().clear();
            self.clear_failure();
        }
        Ok(is_idle)
    }

    /// Resends one page of dead letters, then delivers pending events, so that neither starves the other.
    async fn deliver(&mut self, files: Option<&FileSettings>) -> Result<(), Failure> {
        self.repeat_alerts().await?;
        if let Some(due_at) = self.alerts_blocked_until() {
            sleep_until(due_at).await;
            return Ok(());
        }
        let resent = self.resend(files).await;
        if self.destination.kind.notifies() {
            return Box::pin(self.notify()).await.and(resent);
        }
        if self.cursor() >= self.leadership.reader().bounds().next {
            return resent.map(|()| self.clear_failure());
        }
        match files {
            Some(settings) => self.write_file(settings).await?,
            None => self.forward().await?,
        }
        resent
    }

    async fn wait_for_events(&mut self) {
        self.update_metrics();
        while self.control.resend.lock().is_empty() {
            let due_at = self.alerts_due_at().or(self.notifications.remind_at);
            tokio::select! {
                biased;
                () = self.wait_for_append(self.cursor()) => return,
                () = sleep_until(due_at.unwrap_or_else(Instant::now)), if due_at.is_some() => return,
                () = self.control.wake.notified() => {}
                () = sleep(IDLE_TIMEOUT) => self.sink = None,
            }
        }
    }

    async fn wait_while_paused(&mut self) -> Result<(), Failure> {
        self.skip_lost(self.leadership.reader().bounds().begin);
        sleep(IDLE_CHECK_INTERVAL).await;
        Ok(())
    }
}
