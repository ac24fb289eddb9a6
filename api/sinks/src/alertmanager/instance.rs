//! One instance of Alertmanager. A task sends its requests in order, so that a slow instance delays no other.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use reqwest::Client;
use roost_actors::sink::SinkError;
use roost_model::Timestamp;
use roost_model::routing::FailureKind;
use serde::Deserialize;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;
use url::Url;

use super::{NO_ALERTS, STRAGGLER_TIMEOUT, Settings, server};
use crate::http;

/// Further requests for the instance are dropped, which counts as a failure.
const MAX_QUEUED: usize = 32;
/// How often an instance that has failed is tried while there are no requests.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const STATUS_TIMEOUT: Duration = Duration::from_secs(10);
/// The status includes the instance's configuration.
const MAX_STATUS_BYTES: usize = 4 << 20;
/// A hosted service has several replicas behind one address, each with its own start time.
const MAX_START_TIMES: usize = 16;

pub(super) struct Instance {
    url: Url,
    queue: mpsc::Sender<Request>,
    health: watch::Sender<Health>,
    _task: AbortOnDropHandle<()>,
}

/// The alerts of a request, in JSON.
pub(super) enum Alerts {
    None,
    Firing(Bytes),
    /// Sent only if the instance is still in this period.
    Resolved(Bytes, AcceptingPeriod),
}

/// Identifies, by its [start](Instance::accepting_since), a period without a failure or a restart. An instance that had all
/// open alarms once in a period has them until its end.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct AcceptingPeriod(pub(super) Instant);

struct Request {
    alerts: Alerts,
    now: Timestamp,
    queued_at: Instant,
    reply: oneshot::Sender<Result<(), SinkError>>,
}

#[derive(Default)]
struct Health {
    accepting_since: Option<Instant>,
    unanswered: usize,
    /// Whether the last request was late or failed.
    is_straggler: bool,
}

#[derive(Deserialize)]
struct Status {
    /// When the instance started.
    uptime: String,
}

struct SendLoop {
    settings: Arc<Settings>,
    client: Client,
    url: Url,
    health: watch::Sender<Health>,
    start_times: VecDeque<String>,
}

impl Instance {
    pub(super) fn start(settings: Arc<Settings>, client: Client, url: Url) -> Self {
        let (queue, requests) = mpsc::channel(MAX_QUEUED);
        let health = watch::Sender::new(Health::default());
        let send_loop = SendLoop {
            settings,
            client,
            url: url.clone(),
            health: health.clone(),
            start_times: VecDeque::new(),
        };
        Self {
            url,
            queue,
            health,
            _task: AbortOnDropHandle::new(tokio::spawn(send_loop.run(requests))),
        }
    }

    /// Returns since when the instance has accepted every request, with no sign of a restart.
    pub(super) fn accepting_since(&self) -> Option<Instant> {
        let health = self.health.borrow();
        health.accepting_since.filter(|_| health.unanswered == 0)
    }

    /// Returns whether the last request was late, has failed or is still unanswered.
    pub(super) fn is_straggler(&self) -> bool {
        let health = self.health.borrow();
        health.is_straggler || health.unanswered > 0
    }

    /// Queues a request. It is sent even if the returned future is dropped.
    pub(super) fn enqueue(
        &self,
        alerts: Alerts,
        now: Timestamp,
    ) -> impl Future<Output = Result<(), SinkError>> + use<> {
        let (reply, response) = oneshot::channel();
        let request = Request {
            alerts,
            now,
            queued_at: Instant::now(),
            reply,
        };
        self.health
            .send_modify(|health| match self.queue.try_send(request) {
                Ok(()) => health.unanswered += 1,
                Err(_) => health.accepting_since = None,
            });
        let server = server(&self.url);
        async move {
            response.await.unwrap_or_else(|_| {
                let reason = format!("{server}: {MAX_QUEUED} earlier requests have no answer");
                Err(SinkError::new(FailureKind::Timeout, reason))
            })
        }
    }
}

impl SendLoop {
    async fn run(mut self, mut requests: mpsc::Receiver<Request>) {
        loop {
            let request = match timeout(RETRY_INTERVAL, requests.recv()).await {
                Ok(Some(request)) => request,
                Ok(None) => return,
                Err(_) => {
                    if self.accepting_since().is_none() {
                        self.send(&Alerts::None, Timestamp(0)).await.ok();
                    }
                    continue;
                }
            };
            let result = self.send(&request.alerts, request.now).await;
            let mut finished = vec![request];
            if result.is_err() {
                // The queued alerts would be outdated. The next round replaces them.
                finished.extend(std::iter::from_fn(|| requests.try_recv().ok()));
            }
            for request in finished {
                let is_late = request.queued_at.elapsed() >= STRAGGLER_TIMEOUT;
                self.health.send_modify(|health| {
                    health.unanswered -= 1;
                    health.is_straggler = is_late || result.is_err();
                });
                request.reply.send(result.clone()).ok();
            }
        }
    }

    fn accepting_since(&self) -> Option<Instant> {
        self.health.borrow().accepting_since
    }

    async fn send(&mut self, alerts: &Alerts, now: Timestamp) -> Result<(), SinkError> {
        let result = self.post(alerts, now).await;
        self.health.send_modify(|health| {
            let since = health.accepting_since.unwrap_or_else(Instant::now);
            health.accepting_since = result.is_ok().then_some(since);
        });
        result
    }

    /// Posts the alerts, or an empty list in their place.
    ///
    /// | alerts | before | what is posted |
    /// |---|---|---|
    /// | firing, in a period | nothing | the alerts |
    /// | firing, after a failure | a check for a restart, and an empty list | the alerts |
    /// | resolved | a check for a restart, which ends the period | the alerts if their period lasts, or else an empty list |
    /// | none | a check for a restart | an empty list |
    ///
    /// So an instance that may lack open alarms never gets resolved ones.
    async fn post(&mut self, alerts: &Alerts, now: Timestamp) -> Result<(), SinkError> {
        let has_failed = self.accepting_since().is_none();
        if (has_failed || !matches!(alerts, Alerts::Firing(_))) && self.has_restarted().await {
            self.health
                .send_modify(|health| health.accepting_since = None);
        }
        let body = match alerts {
            Alerts::Firing(body) => &body[..],
            Alerts::Resolved(body, period)
                if self.accepting_since().map(AcceptingPeriod) == Some(*period) =>
            {
                &body[..]
            }
            _ => NO_ALERTS,
        };
        if has_failed && body != NO_ALERTS {
            // A frozen instance would later handle all the requests that have timed out, in any order.
            self.settings
                .post(&self.client, &self.url, NO_ALERTS, now)
                .await?;
        }
        self.settings.post(&self.client, &self.url, body, now).await
    }

    /// Returns whether the instance has a new start time, or has stopped reporting one.
    async fn has_restarted(&mut self) -> bool {
        let Some(start_time) = self.read_start_time().await else {
            return !std::mem::take(&mut self.start_times).is_empty();
        };
        let is_new = !self.start_times.contains(&start_time);
        if is_new {
            self.start_times.push_front(start_time);
            self.start_times.truncate(MAX_START_TIMES);
        }
        is_new
    }

    /// A failure is not an error, because a proxy may admit only the path for alerts.
    async fn read_start_time(&self) -> Option<String> {
        let request = self.client.get(self.url.join("status").ok()?);
        let request = self.settings.authorize(request).timeout(STATUS_TIMEOUT);
        let response = request.send().await.ok()?;
        let body = http::read_body(response, MAX_STATUS_BYTES).await.ok()?;
        let status: Status = serde_json::from_slice(&body).ok()?;
        Some(format!("{:.64}", status.uptime))
    }
}
