//! A hub's rate limits and quotas at this node.
//!
//! A device's limit is exact, because one node sees the requests. A hub's limit is split into one [bucket] per
//! node: four times a second the nodes exchange their demand, and each computes the same shares.

mod bucket;
mod expected;
pub(crate) mod shares;

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use metrics::{Unit, counter, describe_counter, describe_gauge};
use parking_lot::Mutex;
use roost_model::feed::{Category, Operation, Severity};
use roost_model::throttle::OperationClass;
use roost_model::{ErrorCode, Gcra, Identity};
use tokio::time::{Instant, sleep, timeout};

use super::Context;
use super::metrics::InstanceCounter;
use crate::wire::error::HubError;
use bucket::{Bucket, Limit};
use shares::Usage;

const CLASSES: usize = OperationClass::ALL.len();
const DEVICE_TELEMETRY: &str = "device_telemetry_per_second";
const DEVICE_TWINS: &str = "device_twins_per_second";
const CONNECTIONS: &str = "max_connections";
const DAILY_MESSAGES: &str = "daily_messages";
/// Not a setting: the limit that full disks impose.
const DISK_SPACE: &str = "disk_space";
/// This node's rates change whenever the nodes exchange their demand, so a waiting caller rechecks at least this often.
const MAX_SLEEP: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(crate) struct Throttle {
    /// Whether the hub has any limit. If not, all checks are skipped.
    is_enabled: AtomicBool,
    state: Mutex<State>,
    /// Callers that wait for a token, first come, first served.
    queues: [(tokio::sync::Mutex<()>, InstanceCounter); CLASSES],
    /// Devices that are about to connect, each with the time until which it counts.
    expected: Mutex<Vec<(Identity, Instant)>>,
    pub(super) started_at: Instant,
}

#[derive(Debug, Default)]
struct State {
    buckets: [Option<Bucket>; CLASSES],
    device_telemetry: Option<Limit>,
    device_twins: Option<Limit>,
    connections: Option<Limit>,
    daily_messages: Option<Limit>,
    usage: Usage,
}

/// Operations to be counted against the limits.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Demand<'a> {
    pub(crate) class: OperationClass,
    pub(crate) count: u32,
    pub(crate) identity: Option<&'a Identity>,
    /// The device's own rate limiter, for its telemetry and twin operations.
    pub(crate) device: Option<&'a Gcra>,
}

/// The error for an exceeded limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Throttled {
    /// The setting's name in the `throttle` section.
    setting: &'static str,
    limit: u64,
}

impl<'a> Demand<'a> {
    /// One operation that has no per-device limit.
    pub(crate) fn one(class: OperationClass, identity: Option<&'a Identity>) -> Self {
        Self {
            class,
            count: 1,
            identity,
            device: None,
        }
    }

    pub(crate) fn connect(identity: &'a Identity) -> Self {
        Self::one(OperationClass::Connect, Some(identity))
    }

    pub(crate) fn will(identity: &'a Identity) -> Self {
        Self::one(OperationClass::Telemetry, Some(identity))
    }

    fn stores_messages(&self) -> bool {
        matches!(
            self.class,
            OperationClass::Telemetry | OperationClass::Message
        )
    }

    fn is_from_back_end(&self) -> bool {
        self.identity.is_none() && self.class != OperationClass::Connect
    }
}

impl Default for Throttle {
    fn default() -> Self {
        Throttle {
            is_enabled: AtomicBool::new(false),
            state: Mutex::default(),
            queues: Default::default(),
            expected: Mutex::default(),
            started_at: Instant::now(),
        }
    }
}

impl Context {
    pub(crate) fn is_throttling(&self) -> bool {
        self.throttle.is_enabled.load(Ordering::Relaxed)
    }

    /// Returns whether an event may have to wait, for a rate limit or for disk space.
    pub(crate) fn may_delay_events(&self) -> bool {
        self.is_throttling() || self.hub.space().refuses_events
    }

    /// Fails while the hub's disks have no space for bulk writes.
    pub(crate) fn check_space(&self, demand: &Demand<'_>) -> Result<(), Throttled> {
        if !self.hub.space().refuses_events {
            return Ok(());
        }
        self.exceeded(
            demand,
            DISK_SPACE,
            Limit {
                value: 0,
                is_enforced: true,
            },
        )
    }

    /// Admits or refuses the operations without waiting.
    pub(crate) fn try_throttle(&self, demand: Demand<'_>) -> Result<(), Throttled> {
        if demand.stores_messages() {
            self.check_space(&demand)?;
        }
        if !self.is_throttling() {
            return Ok(());
        }
        self.check_quota(&demand)?;
        if let Err((setting, limit, _)) = self.acquire_device_tokens(&demand) {
            self.exceeded(&demand, setting, limit)?;
        }
        if let Err(limit) = self.acquire_hub_tokens(&demand, demand.is_from_back_end()) {
            self.exceeded(&demand, demand.class.setting(), limit)?;
        }
        self.count_messages(&demand);
        Ok(())
    }

    /// Waits until the rate limits admit the operations. Fails after waiting `max_wait` for the hub's limit.
    pub(crate) async fn throttle(
        &self,
        demand: Demand<'_>,
        max_wait: Duration,
    ) -> Result<(), Throttled> {
        if demand.stores_messages()
            && let Err(throttled) = self.check_space(&demand)
        {
            timeout(max_wait, self.hub.wait_for_space())
                .await
                .map_err(|_| throttled)?;
        }
        if !self.is_throttling() {
            return Ok(());
        }
        self.check_quota(&demand)?;
        if let Err((setting, limit, mut wait)) = self.acquire_device_tokens(&demand)
            && self.exceeded(&demand, setting, limit).is_err()
        {
            while !wait.is_zero() {
                sleep(wait).await;
                wait = self
                    .acquire_device_tokens(&demand)
                    .err()
                    .map_or(Duration::ZERO, |(.., wait)| wait);
            }
        }
        self.wait_for_rate(&demand, max_wait).await?;
        self.count_messages(&demand);
        Ok(())
    }

    /// Waits for the hub's rate limit alone. Back ends have priority.
    pub(crate) async fn wait_for_rate(
        &self,
        demand: &Demand<'_>,
        max_wait: Duration,
    ) -> Result<(), Throttled> {
        if let Err(throttled) = self.try_rate(demand) {
            timeout(max_wait, self.wait_for_token(demand))
                .await
                .map_err(|_| throttled)?;
        }
        Ok(())
    }

    /// Waits until the hub's rate admits one operation of background work, such as a line of an import.
    pub(crate) async fn pace(&self, class: OperationClass) {
        if !self.try_pace(class) {
            Box::pin(self.wait_for_token(&Demand::one(class, None))).await;
        }
    }

    /// Like `pace`, but returns `false` instead of waiting.
    pub fn try_pace(&self, class: OperationClass) -> bool {
        !self.is_throttling() || self.try_rate(&Demand::one(class, None)).is_ok()
    }

    /// Counts operations that cannot be refused. They delay later ones by a second at most.
    pub(crate) fn charge(&self, demand: &Demand<'_>) {
        if !self.is_throttling() {
            return;
        }
        self.count_messages(demand);
        if let Some(bucket) = &mut self.throttle.state.lock().buckets[demand.class as usize] {
            bucket.record_demand(demand.count);
            bucket.borrow_tokens(demand.count, Instant::now());
        }
    }

    fn try_rate(&self, demand: &Demand<'_>) -> Result<(), Throttled> {
        self.acquire_hub_tokens(demand, false)
            .or_else(|limit| self.exceeded(demand, demand.class.setting(), limit))
    }

    /// Refunds the token of a refused connection, so that unauthenticated clients cannot use up the limit.
    pub(crate) fn refund_connect(&self) {
        if self.is_throttling()
            && let Some(bucket) =
                &mut self.throttle.state.lock().buckets[OperationClass::Connect as usize]
        {
            bucket.share.tokens += 1.0;
        }
    }

    pub(crate) fn check_quota(&self, demand: &Demand<'_>) -> Result<(), Throttled> {
        self.check_quota_beside(demand, 0)
    }

    /// Checks the quota as if `expected` more of it were used.
    fn check_quota_beside(&self, demand: &Demand<'_>, expected: u64) -> Result<(), Throttled> {
        let state = self.throttle.state.lock();
        let (setting, limit, used) = match (demand.class, state.connections, state.daily_messages) {
            (OperationClass::Connect, ..)
                if demand.identity.is_some_and(|one| self.is_attached(one)) =>
            {
                return Ok(());
            }
            (OperationClass::Connect, Some(limit), _) => (
                CONNECTIONS,
                limit,
                state.usage.connections_elsewhere() + self.sessions.len() as u64,
            ),
            (OperationClass::Telemetry, _, Some(limit)) => {
                (DAILY_MESSAGES, limit, state.usage.messages())
            }
            _ => return Ok(()),
        };
        drop(state);
        if used + expected + u64::from(demand.count.max(1)) <= limit.value {
            Ok(())
        } else {
            self.exceeded(demand, setting, limit)
        }
    }

    /// Returns whether the identity already has a session, in which case reconnecting adds no connection.
    fn is_attached(&self, identity: &Identity) -> bool {
        let Some(partition) = self.partition_of(identity) else {
            return false;
        };
        let replica = self.hub.partition(partition);
        self.sessions.contains(partition, identity)
            || replica.is_some_and(|replica| replica.reader().session_epoch(identity).is_some())
    }

    fn count_messages(&self, demand: &Demand<'_>) {
        if demand.class == OperationClass::Telemetry {
            self.throttle.state.lock().usage.own_messages += u64::from(demand.count);
        }
    }

    /// Returns how long a device's rate limiter takes to regain its whole burst.
    pub(crate) fn time_to_refill(&self, device: &Gcra) -> Duration {
        device
            .due()
            .saturating_sub(self.throttle.started_at.elapsed())
    }

    fn acquire_device_tokens(
        &self,
        demand: &Demand<'_>,
    ) -> Result<(), (&'static str, Limit, Duration)> {
        let (setting, limit) = match demand.class {
            OperationClass::Telemetry => (
                DEVICE_TELEMETRY,
                self.throttle.state.lock().device_telemetry,
            ),
            _ => (DEVICE_TWINS, self.throttle.state.lock().device_twins),
        };
        let Some((rate, limit)) = demand.device.zip(limit) else {
            return Ok(());
        };
        let taken = rate.take(
            demand.count,
            limit.value,
            self.throttle.started_at.elapsed(),
        );
        taken.map_err(|wait| (setting, limit, wait))
    }

    /// Records the demand and tries to take its tokens. While other callers wait, only a demand with priority can
    /// succeed.
    fn acquire_hub_tokens(&self, demand: &Demand<'_>, has_priority: bool) -> Result<(), Limit> {
        let class = demand.class as usize;
        let Some(bucket) = &mut self.throttle.state.lock().buckets[class] else {
            return Ok(());
        };
        bucket.record_demand(demand.count);
        let now = Instant::now();
        let has_waiters = self.throttle.queues[class].1.count() > 0;
        if has_waiters || !has_priority {
            bucket.contended_at = Some(now);
        }
        let is_taken = (!has_waiters && bucket.take(demand.count, now))
            || (has_priority && bucket.overdraw(demand.count, now));
        is_taken.then_some(()).ok_or(bucket.limit)
    }

    async fn wait_for_token(&self, demand: &Demand<'_>) {
        let class = demand.class as usize;
        let (queue, waiters) = &self.throttle.queues[class];
        let _waiting = waiters.join();
        let _first = queue.lock().await;
        let seconds_until_token = || {
            let mut state = self.throttle.state.lock();
            let bucket = state.buckets[class]
                .as_mut()
                .filter(|bucket| bucket.limit.is_enforced)?;
            (!bucket.take(demand.count, Instant::now())).then(|| bucket.seconds_until_token())
        };
        while let Some(seconds) = seconds_until_token() {
            sleep(Duration::from_secs_f64(
                seconds.min(MAX_SLEEP.as_secs_f64()),
            ))
            .await;
        }
    }

    /// Records that a limit was exceeded, and fails if the limit is enforced.
    fn exceeded(
        &self,
        demand: &Demand<'_>,
        setting: &'static str,
        limit: Limit,
    ) -> Result<(), Throttled> {
        let mode = if limit.is_enforced {
            "enforce"
        } else {
            "count"
        };
        counter!("roost_throttled_total", "hub" => self.hub.label(), "limit" => setting, "mode" => mode)
            .increment(demand.count.into());
        let throttled = Throttled {
            setting,
            limit: limit.value,
        };
        let error = HubError::from(throttled);
        let operation = Operation::new(category(demand), "throttle");
        let mut operation = operation
            .failed(error.code(), &error.to_string())
            .with("mode", mode);
        if !limit.is_enforced {
            operation.level = Severity::Warning;
        }
        self.record(demand.identity.into_iter().fold(operation, Operation::of));
        if limit.is_enforced {
            Err(throttled)
        } else {
            Ok(())
        }
    }
}

fn category(demand: &Demand<'_>) -> Category {
    match demand.class {
        OperationClass::Telemetry => Category::DeviceTelemetry,
        OperationClass::Connect => Category::Connections,
        OperationClass::Twin if demand.device.is_some() => Category::D2CTwinOperations,
        OperationClass::Twin => Category::C2DTwinOperations,
        OperationClass::Method => Category::DirectMethods,
        OperationClass::Registry => Category::DeviceIdentityOperations,
        OperationClass::Query => Category::TwinQueries,
        OperationClass::Message => Category::C2DCommands,
        OperationClass::Job => Category::JobsOperations,
    }
}

impl From<Throttled> for HubError {
    fn from(Throttled { setting, limit }: Throttled) -> HubError {
        let (code, subject, advice) = match setting {
            DISK_SPACE => {
                let reason = "the hub's disks are nearly full";
                return HubError::new(ErrorCode::ThrottlingException, reason);
            }
            DEVICE_TELEMETRY | DEVICE_TWINS => (
                ErrorCode::DeviceThrottlingLimitExceeded,
                "device",
                "slow down",
            ),
            DAILY_MESSAGES => (
                ErrorCode::IotHubQuotaExceeded,
                "hub",
                "the quota resets at 00:00 UTC",
            ),
            _ => (ErrorCode::ThrottlingException, "hub", "try again later"),
        };
        let mut error = HubError::new(
            code,
            format!("the {subject} has reached throttle.{setting}, which is {limit}: {advice}"),
        );
        error.is_connection_limit = setting == CONNECTIONS;
        error
    }
}

pub(super) fn describe_metrics() {
    describe_counter!(
        "roost_throttled_total",
        Unit::Count,
        "operations that exceeded a throttle limit, by limit and mode; an enforced limit delays or refuses them"
    );
    describe_gauge!(
        "roost_throttle_share",
        Unit::CountPerSecond,
        "this node's share of a hub's rate limit, by limit"
    );
    describe_gauge!(
        "roost_throttle_demand",
        Unit::CountPerSecond,
        "operations requested at this node in the last second, by limit"
    );
    describe_gauge!(
        "roost_throttle_tokens",
        Unit::Count,
        "tokens in this node's bucket, by limit"
    );
    describe_gauge!(
        "roost_throttle_daily_messages",
        Unit::Count,
        "the hub's messages since 00:00 UTC at all nodes, while it has a limit"
    );
}
