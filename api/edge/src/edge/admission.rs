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
/// Connections admitted without delay after an idle period.
const BURST: u32 = 10;

/// After waiting this long, a connection lets newer ones pass. Under sustained overload, a plain FIFO queue would serve
/// only clients that are about to time out, and their handshakes would be wasted.
const MAX_FIFO_WAIT: Duration = Duration::from_secs(1);

/// The queue in which new connections wait.
#[derive(Debug)]
pub(super) struct Admission {
    line: Mutex<Pace>,
    /// The queue of connections that have exceeded [`MAX_FIFO_WAIT`]. Only one of them at a time waits for `line`.
    overflow: Mutex<()>,
}

/// A rate limiter whose interval follows the load.
#[derive(Debug)]
struct Pace {
    origin: Instant,
    rate: Gcra,
    interval: Duration,
}

// === impl Admission ===

impl Admission {
    pub(super) fn new() -> Admission {
        Admission {
            line: Mutex::new(Pace {
                origin: Instant::now(),
                rate: Gcra::default(),
                interval: MIN_INTERVAL,
            }),
            overflow: Mutex::default(),
        }
    }

    /// Waits for a slot. A cancelled waiter uses none.
    pub(super) async fn wait(&self, runtime: &Handle) {
        let _waiting = metrics::Waiting::begin();
        let mut pace = self.turn().await;
        let due = pace.due();
        if due > Instant::now() {
            // Sleeps on the hub's runtime, so that the delay measures its load as well as the caller's.
            let _ = runtime.spawn(sleep_until(due)).await;
            pace.adapt(due.elapsed());
        }
        pace.rate.charge(pace.interval, pace.origin.elapsed());
    }

    async fn turn(&self) -> MutexGuard<'_, Pace> {
        if let Ok(pace) = timeout(MAX_FIFO_WAIT, self.line.lock()).await {
            return pace;
        }
        let _first = self.overflow.lock().await;
        self.line.lock().await
    }
}

// === impl Pace ===

impl Pace {
    fn adapt(&mut self, late: Duration) {
        self.interval = if late > MAX_TIMER_DELAY {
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
        let begin = Instant::now();
        for _ in 0..BURST {
            admission.wait(&Handle::current()).await;
        }
        assert_eq!(begin.elapsed(), Duration::ZERO, "a few need not wait");
        for _ in 0..1_000 {
            admission.wait(&Handle::current()).await;
        }
        let took = begin.elapsed();
        assert!(took >= Duration::from_millis(99), "{took:?}");
        assert!(took <= Duration::from_millis(110), "{took:?}");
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
        let blocked = admission.line.lock().await;
        let late = async {
            tokio::time::sleep(2 * MAX_FIFO_WAIT).await;
            tokio::join!(biased; wait("new"), async { drop(blocked) });
        };
        tokio::join!(biased; wait("first"), wait("second"), late);
        assert_eq!(*order.borrow(), ["first", "new", "second"]);
    }

    #[test]
    fn the_rate_drops_under_load_and_then_recovers() {
        let mut pace = Admission::new().line.into_inner();
        for _ in 0..5 {
            pace.adapt(2 * MAX_TIMER_DELAY);
        }
        assert_eq!(pace.interval, MAX_INTERVAL);
        for _ in 0..250 {
            pace.rate.charge(pace.interval, Duration::ZERO);
        }
        assert_eq!(pace.rate.due(), Duration::from_secs(1));
        for _ in 0..50 {
            pace.adapt(MAX_TIMER_DELAY / 5);
        }
        assert_eq!(pace.interval, MIN_INTERVAL);
    }

    #[tokio::test]
    async fn a_cancelled_waiter_leaves_the_queue() {
        let admission = Admission::new();
        let runtime = Handle::current();
        let turn = admission.line.lock().await;
        let impatient = tokio::time::timeout(Duration::from_millis(1), admission.wait(&runtime));
        assert!(impatient.await.is_err());
        drop(turn);
        admission.wait(&runtime).await;
    }
}
