//! The deadlines of a client that is silent, sends too slowly, or has stopped reading.

use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};

use crate::ending::Ending;

/// How long writes may stay blocked before the client is disconnected.
pub(crate) const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
/// A client that sends no more than `MIN_BYTES_PER_PERIOD` bytes of a packet in this time is disconnected.
const READ_RATE_PERIOD: Duration = Duration::from_secs(30);
const MIN_BYTES_PER_PERIOD: usize = 64;

/// All deadlines of a connection, on one timer. A packet only records the time: the timer is postponed when it fires.
pub(super) struct Deadlines {
    timer: Pin<Box<Sleep>>,
    idle_timeout: Duration,
    heard_at: Instant,
    /// The current period, while a packet is incomplete.
    partial: Option<ReadPeriod>,
    blocked_at: Option<Instant>,
    was_listening: bool,
}

/// A period over which the read rate is measured.
#[derive(Clone, Copy)]
struct ReadPeriod {
    started_at: Instant,
    bytes: usize,
}

impl ReadPeriod {
    fn start() -> Self {
        Self {
            started_at: Instant::now(),
            bytes: 0,
        }
    }
}

impl Deadlines {
    pub(super) fn new(idle_timeout: Duration) -> Self {
        let now = Instant::now();
        Self {
            timer: Box::pin(sleep_until(now + idle_timeout)),
            idle_timeout,
            heard_at: now,
            partial: None,
            blocked_at: None,
            was_listening: true,
        }
    }

    /// Restarts the keep-alive.
    pub(super) fn on_activity(&mut self) {
        self.heard_at = Instant::now();
    }

    /// Counts bytes of an incomplete packet. The minimum rate applies until [`Self::on_complete`].
    pub(super) fn on_partial(&mut self, bytes: usize) {
        self.partial.get_or_insert_with(ReadPeriod::start).bytes += bytes;
    }

    pub(super) fn on_complete(&mut self) {
        self.partial = None;
    }

    pub(super) fn set_blocked(&mut self, is_blocked: bool) {
        self.blocked_at = is_blocked.then(|| self.blocked_at.unwrap_or_else(Instant::now));
    }

    /// Polls for a missed deadline. Silence counts only while `is_listening`, and starts over afterwards.
    pub(super) fn poll(&mut self, is_listening: bool, context: &mut Context<'_>) -> Poll<Ending> {
        if is_listening && !self.was_listening {
            self.on_activity();
            self.partial = self.partial.map(|_| ReadPeriod::start());
        }
        self.was_listening = is_listening;
        loop {
            let read = is_listening.then(|| match self.partial {
                Some(period) => period.started_at + READ_RATE_PERIOD,
                None => self.heard_at + self.idle_timeout,
            });
            let write = self.blocked_at.map(|since| since + WRITE_TIMEOUT);
            let Some(next) = read.into_iter().chain(write).min() else {
                return Poll::Pending;
            };
            if next < self.timer.deadline() {
                self.timer.as_mut().reset(next);
            }
            ready!(self.timer.as_mut().poll(context));
            match self.partial {
                _ if next > self.timer.deadline() => self.timer.as_mut().reset(next),
                _ if write == Some(next) => return Poll::Ready(Ending::WriteTimeout),
                None => return Poll::Ready(Ending::KeepAlive),
                Some(period) if period.bytes <= MIN_BYTES_PER_PERIOD => {
                    return Poll::Ready(Ending::ReadTimeout);
                }
                Some(_) => self.partial = Some(ReadPeriod::start()),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use super::*;

    /// Returns the deadline that is missed within `seconds`, if any.
    async fn missed(deadlines: &mut Deadlines, is_listening: bool, seconds: u64) -> Option<Ending> {
        let missed = poll_fn(|context| deadlines.poll(is_listening, context));
        let limit = Duration::from_secs(seconds);
        tokio::time::timeout(limit, missed).await.ok()
    }

    #[tokio::test(start_paused = true)]
    async fn the_keep_alive_starts_over_after_a_packet_and_after_a_pause() {
        let deadlines = &mut Deadlines::new(Duration::from_secs(10));
        assert!(missed(deadlines, true, 9).await.is_none());
        deadlines.on_activity();
        assert!(missed(deadlines, true, 9).await.is_none());
        assert!(missed(deadlines, false, 100).await.is_none());
        assert!(missed(deadlines, true, 9).await.is_none());
        let ending = missed(deadlines, true, 2).await;
        assert!(matches!(ending, Some(Ending::KeepAlive)));
    }

    #[tokio::test(start_paused = true)]
    async fn an_incomplete_packet_must_arrive_at_the_minimum_rate() {
        let deadlines = &mut Deadlines::new(Duration::from_secs(10));
        deadlines.on_partial(MIN_BYTES_PER_PERIOD + 1);
        assert!(missed(deadlines, true, 31).await.is_none());
        deadlines.on_partial(MIN_BYTES_PER_PERIOD);
        let ending = missed(deadlines, true, 31).await;
        assert!(matches!(ending, Some(Ending::ReadTimeout)));
    }

    #[tokio::test(start_paused = true)]
    async fn blocked_writes_time_out_while_reading_is_paused() {
        let deadlines = &mut Deadlines::new(Duration::from_secs(1_000));
        for is_blocked in [true, false, true] {
            deadlines.set_blocked(is_blocked);
            assert!(missed(deadlines, false, 59).await.is_none());
        }
        deadlines.set_blocked(true);
        let ending = missed(deadlines, false, 2).await;
        assert!(matches!(ending, Some(Ending::WriteTimeout)));
    }
}
