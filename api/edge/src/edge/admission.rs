//! Admission control: the rate at which new connections begin their handshakes.
//!
//! When a node fails, its devices all reconnect to the others, and a handshake costs as much as many messages. To keep
//! established connections responsive, new ones are admitted only as fast as the node keeps up. Late timers serve as
//! the signal for a saturated CPU.

use std::time::Duration;

use roost_model::Gcra;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep_until, timeout};

use crate::metrics;

/// The interval between connections while the node keeps up: 10,000 a second.
const MIN_INTERVAL: Duration = Duration::from_micros(100);
/// The interval under overload: 250 a second.
const MAX_INTERVAL: Duration = Duration::from_millis(4);
/// A timer that is later than this indicates CPU saturation. The delay is 1 ms (the timer resolution) on an idle
/// machine, and has a median of 9 ms when all CPUs are busy.
const MAX_TIMER_DELAY: Duration = Duration::from_millis(5);
/// The number of connections admitted without delay after an idle period.
const BURST: u32 = 10;

/// After waiting this long, a connection lets newer ones pass. Under sustained overload, a plain FIFO queue would serve
/// only clients that are about to time out, and their handshakes would be wasted.
const MAX_FIFO_WAIT: Duration = Duration::from_secs(1);

/// The queue in which new connections wait.
#[derive(Debug)]
pub(super) struct Admission {
    limiter: Mutex<Pacer>,
    /// The queue of connections that have exceeded [`MAX_FIFO_WAIT`]. Only one of them at a time waits for `limiter`.
    overflow: Mutex<()>,
}

/// A rate limiter that lengthens its interval as the node's load rises.
#[derive(Debug)]
struct Pacer {
    origin: Instant,
    rate: Gcra,
    interval: Duration,
}

// === impl Admission ===

impl Admission {
    pub(super) fn new() -> Admission {
        Admission {
            limiter: Mutex::new(Pacer {
                origin: Instant::now(),
                rate: Gcra::default(),
                interval: MIN_INTERVAL,
            }),
            overflow: Mutex::default(),
        }
    }

    /// Waits until a connection may start its handshake. A cancelled wait does not count against the rate.
    pub(super) async fn wait(&self, runtime: &Handle) {
        let _waiting = metrics::WaitingGuard::begin();
        let mut pacer = self.lock_limiter().await;
        let due = pacer.due();
        if due > Instant::now() {
            // Sleeps on the hub's runtime, so that the delay measures its load as well as the caller's.
            let _ = runtime.spawn(sleep_until(due)).await;
            pacer.adapt(due.elapsed());
        }
        pacer.rate.charge(pacer.interval, pacer.origin.elapsed());
    }

    async fn lock_limiter(&self) -> MutexGuard<'_, Pacer> {
        if let Ok(pacer) = timeout(MAX_FIFO_WAIT, self.limiter.lock()).await {
            return pacer;
        }
        let _overflow_guard = self.overflow.lock().await;
        self.limiter.lock().await
    }
}

// === impl Pacer ===

impl Pacer {
    fn adapt(&mut self, timer_delay: Duration) {
        self.interval = if timer_delay > MAX_TIMER_DELAY {
            (self.interval * 2).clamp(MAX_INTERVAL / 8, MAX_INTERVAL)
        } else {
            (self.interval * 7 / 8).max(MIN_INTERVAL)
        };
    }

    fn due(&self) -> Instant {
        self.origin + self.rate.due().saturating_sub(self.interval * (BURST - 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn connections_are_paced_after_the_initial_burst() {
        let admission = Admission::new();
        let started = Instant::now();
        for _ in 0..BURST {
            admission.wait(&Handle::current()).await;
        }
        assert_eq!(
            started.elapsed(),
            Duration::ZERO,
            "a burst should not be delayed"
        );
        for _ in 0..1_000 {
            admission.wait(&Handle::current()).await;
        }
        let elapsed = started.elapsed();
        assert!(elapsed >= Duration::from_millis(99), "{elapsed:?}");
        assert!(elapsed <= Duration::from_millis(110), "{elapsed:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_connection_overtakes_those_that_have_waited_too_long() {
        let admission = Admission::new();
        let runtime = Handle::current();
        let order = std::cell::RefCell::new(Vec::new());
        let wait = async |name: &'static str| {
            admission.wait(&runtime).await;
            order.borrow_mut().push(name);
        };
        let blocked = admission.limiter.lock().await;
        let late_arrival = async {
            tokio::time::sleep(2 * MAX_FIFO_WAIT).await;
            tokio::join!(biased; wait("new"), async { drop(blocked) });
        };
        tokio::join!(biased; wait("first"), wait("second"), late_arrival);
        assert_eq!(*order.borrow(), ["first", "new", "second"]);
    }

    #[test]
    fn the_rate_drops_under_load_and_then_recovers() {
        let mut pacer = Admission::new().limiter.into_inner();
        for _ in 0..5 {
            pacer.adapt(2 * MAX_TIMER_DELAY);
        }
        assert_eq!(pacer.interval, MAX_INTERVAL);
        for _ in 0..250 {
            pacer.rate.charge(pacer.interval, Duration::ZERO);
        }
        assert_eq!(pacer.rate.due(), Duration::from_secs(1));
        for _ in 0..50 {
            pacer.adapt(MAX_TIMER_DELAY / 5);
        }
        assert_eq!(pacer.interval, MIN_INTERVAL);
    }

    #[tokio::test]
    async fn a_cancelled_waiter_leaves_the_queue() {
        let admission = Admission::new();
        let runtime = Handle::current();
        let guard = admission.limiter.lock().await;
        let cancelled = tokio::time::timeout(Duration::from_millis(1), admission.wait(&runtime));
        assert!(cancelled.await.is_err());
        drop(guard);
        admission.wait(&runtime).await;
    }
}
