//! The true simulated time, and each machine's view of it.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use roost_cluster::Clock;
use roost_model::Timestamp;

use super::random::Random;

/// The arbitrary start time of every simulation, in milliseconds since the Unix epoch.
const START_MILLIS: u64 = 1_750_000_000_000;
/// Maximum drift of the uptime clock, in parts per million.
const LARGEST_DRIFT: u64 = 50;
/// The maximum uptime of a machine at the start of a simulation, in milliseconds.
const LONGEST_UPTIME: u64 = 100 * 24 * 60 * 60 * 1000;
/// Milliseconds until NTP corrects the clock of a resumed virtual machine.
const NTP_DELAY_MILLIS: u64 = 3_000;

/// The true simulated time, in milliseconds since the simulation began. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(super) struct WorldTime(Arc<AtomicU64>);

/// The clocks of a simulated machine. Cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct NodeClock {
    world: WorldTime,
    machine: Arc<Mutex<Machine>>,
}

/// How a machine's clocks deviate from the true time.
#[derive(Debug)]
struct Machine {
    /// The injected wall clock offset in milliseconds.
    ahead: i64,
    /// Milliseconds by which a paused virtual machine's wall clock is behind, and the simulated time at which it is
    /// corrected.
    lag: (u64, u64),
    /// The drift of the uptime clock in parts per million.
    drift: i64,
    /// A reference point: an uptime in milliseconds, excluding drift, and the simulated time at which it applied.
    up: (u64, u64),
}

// === impl WorldTime ===

impl WorldTime {
    /// Returns the milliseconds since the simulation began.
    pub(super) fn now(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Returns the true wall-clock time, without any clock error.
    pub(super) fn date(&self) -> Timestamp {
        date(self.now())
    }

    /// Advances by one millisecond and returns the new time.
    pub(super) fn step(&self) -> u64 {
        self.0.fetch_add(1, Ordering::Relaxed) + 1
    }
}

/// Converts milliseconds since the simulation began to a wall-clock timestamp.
pub(super) fn date(moment: u64) -> Timestamp {
    Timestamp(START_MILLIS + moment)
}

// === impl NodeClock ===

impl NodeClock {
    pub(super) fn new(world: WorldTime, mut random: Random) -> NodeClock {
        let drift = random.between(0, 2 * LARGEST_DRIFT) as i64 - LARGEST_DRIFT as i64;
        let machine = Machine {
            ahead: 0,
            lag: (0, 0),
            drift,
            up: (random.between(0, LONGEST_UPTIME), world.now()),
        };
        NodeClock {
            world,
            machine: Arc::new(Mutex::new(machine)),
        }
    }

    /// Sets the wall clock offset in milliseconds. It persists across restarts.
    pub(super) fn set_ahead(&self, milliseconds: i64) {
        self.machine.lock().ahead = milliseconds;
    }

    /// Returns how many milliseconds the wall clock is ahead of the true time.
    pub(super) fn ahead(&self) -> i64 {
        self.machine.lock().ahead_at(self.world.now())
    }

    /// Returns the true wall-clock time, without any clock error.
    pub(super) fn true_time(&self) -> Timestamp {
        self.world.date()
    }

    /// Whether the machine was paused for more than `milliseconds`, and NTP has not corrected its clock yet.
    pub(super) fn lags_more_than(&self, milliseconds: u64) -> bool {
        let (lag, until) = self.machine.lock().lag;
        lag > milliseconds && self.world.now() < until
    }

    /// Sets the uptime drift in parts per million. Call before the simulation starts.
    #[cfg(test)]
    pub(super) fn set_drift(&self, drift: i64) {
        self.machine.lock().drift = drift;
    }

    /// Resets the uptime, as a reboot does.
    pub(super) fn restart(&self) {
        self.machine.lock().up = (0, self.world.now());
    }

    /// Records a pause of all the machine's clocks. The uptime is never corrected.
    pub(super) fn record_pause(&self, milliseconds: u64) {
        let now = self.world.now();
        let mut machine = self.machine.lock();
        let (up, at) = machine.up;
        machine.up = (up, at + milliseconds);
        machine.lag = (milliseconds, now + NTP_DELAY_MILLIS);
    }
}

impl Clock for NodeClock {
    fn now(&self) -> Timestamp {
        let ahead = self.ahead();
        Timestamp(self.world.date().as_millis().saturating_add_signed(ahead))
    }

    fn uptime(&self) -> Duration {
        let machine = self.machine.lock();
        let (up, at) = machine.up;
        let since = self.world.now().saturating_sub(at);
        let drift = since as i64 * machine.drift / 1000;
        Duration::from_micros((1000 * (up + since)).saturating_add_signed(drift))
    }
}

// === impl Machine ===

impl Machine {
    fn ahead_at(&self, now: u64) -> i64 {
        let (lag, until) = self.lag;
        if now < until {
            self.ahead.saturating_sub_unsigned(lag)
        } else {
            self.ahead
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advance_time(world: &WorldTime, milliseconds: u64) {
        for _ in 0..milliseconds {
            world.step();
        }
    }

    #[test]
    fn a_clock_that_is_set_wrong_does_not_change_the_uptime_and_a_restart_does() {
        let world = WorldTime::default();
        let clock = NodeClock::new(world.clone(), Random::new(1, "clock"));
        let before = clock.uptime();
        clock.set_ahead(-90_000);
        advance_time(&world, 1_000);
        assert_eq!(world.date().since(clock.now()).as_secs(), 90);
        let passed = clock.uptime() - before;
        assert!(passed.abs_diff(Duration::from_secs(1)) <= Duration::from_micros(50));
        clock.restart();
        assert_eq!(clock.uptime(), Duration::ZERO);
        assert_eq!(clock.ahead(), -90_000);
    }

    #[test]
    fn a_resumed_virtual_machine_lags_until_its_clock_is_corrected() {
        let world = WorldTime::default();
        let clock = NodeClock::new(world.clone(), Random::new(1, "clock"));
        let before = clock.uptime();
        advance_time(&world, 5_000);
        clock.record_pause(5_000);
        assert_eq!((clock.uptime(), clock.ahead()), (before, -5_000));
        advance_time(&world, NTP_DELAY_MILLIS);
        assert_eq!(clock.ahead(), 0);
    }
}
