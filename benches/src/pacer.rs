use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{io, thread};

use tokio::sync::mpsc;

use crate::measurement::Phases;

/// The pacer's resolution. Tokio's timers would add up to 1 ms to every latency; a thread's sleep is ten times as
/// precise.
const MIN_SLEEP: Duration = Duration::from_micros(100);
/// Maximum overdue messages per connection. Beyond this, the rate cannot be sustained.
const BACKLOG: usize = 65_536;

/// A thread that schedules a total of `rate` messages per second, round-robin over the connections.
#[derive(Debug)]
pub(crate) struct Pacer {
    thread: thread::JoinHandle<u64>,
    stop: Arc<AtomicBool>,
}

impl Pacer {
    /// Starts the thread and returns a channel of scheduled send times for each connection.
    pub(crate) fn start(
        connections: usize,
        rate: u32,
        phases: Phases,
    ) -> (Self, Vec<mpsc::Receiver<Instant>>) {
        let channels = (0..connections).map(|_| mpsc::channel(BACKLOG));
        let (senders, receivers): (Vec<_>, Vec<_>) = channels.unzip();
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let thread = thread::spawn(move || pace(&senders, rate, phases, &stopped));
        (Self { thread, stop }, receivers)
    }

    pub(crate) fn stop_when_stdin_closes(&self) {
        let stop = Arc::clone(&self.stop);
        thread::spawn(move || {
            // An error also ends the input.
            let _ = io::copy(&mut io::stdin(), &mut io::sink());
            stop.store(true, Ordering::Relaxed);
        });
    }

    /// Waits for the end of the load and returns the number of messages that were never sent, because their connection
    /// was too far behind.
    pub(crate) fn finish(self) -> u64 {
        self.thread.join().unwrap_or(u64::MAX)
    }
}

fn pace(senders: &[mpsc::Sender<Instant>], rate: u32, phases: Phases, stop: &AtomicBool) -> u64 {
    let mut skipped = 0;
    let mut connections = senders.iter().cycle();
    for number in 0u64.. {
        let due = phases.start + Duration::from_nanos(number * 1_000_000_000 / u64::from(rate));
        if due >= phases.until || stop.load(Ordering::Relaxed) {
            break;
        }
        let delay = due.saturating_duration_since(Instant::now());
        if !delay.is_zero() {
            thread::sleep(delay.max(MIN_SLEEP));
        }
        let sent = connections
            .next()
            .is_some_and(|sender| sender.try_send(due).is_ok());
        skipped += u64::from(!sent);
    }
    skipped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn send_times_are_assigned_round_robin() {
        let phases = Phases::start_now(Duration::ZERO, Duration::from_millis(50));
        let (pacer, receivers) = Pacer::start(2, 1000, phases);
        assert_eq!(pacer.finish(), 0);
        let schedules: Vec<Vec<Instant>> = receivers
            .into_iter()
            .map(|mut receiver| std::iter::from_fn(|| receiver.try_recv().ok()).collect())
            .collect();
        assert_eq!((schedules[0].len(), schedules[1].len()), (25, 25));
        assert_eq!(schedules[1][0] - schedules[0][0], Duration::from_millis(1));
        assert_eq!(schedules[0][1] - schedules[0][0], Duration::from_millis(2));
    }
}
