//! A client's attempts, each with its outcome as far as that is known.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

/// The refusal reason for a request that could not be sent because its node is down.
pub(super) const NOT_SENT: &str = "NotSent";

/// The outcome of an attempt as seen by its client.
#[derive(Debug, Clone)]
pub(super) enum Outcome<A> {
    /// Succeeded with this response.
    Acked(A),
    /// Had no effect; holds the error's name.
    Refused(String),
    /// May have taken effect, or may still do so.
    Unknown(String),
}

#[derive(Debug)]
pub(super) struct Attempt<Q, A> {
    pub(super) request: Q,
    pub(super) started_at: Instant,
    pub(super) ended: Instant,
    pub(super) outcome: Outcome<A>,
}

/// The attempts of a sequential client, in order.
#[derive(Debug)]
pub(super) struct Journal<Q, A> {
    attempts: Mutex<Vec<Attempt<Q, A>>>,
    acked: AtomicU64,
}

/// Counts of attempts by outcome.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally {
    pub attempts: u64,
    pub acked: u64,
    /// Attempts that had no effect.
    pub refused: u64,
    /// Attempts of unknown outcome.
    pub unknown: u64,
    /// The longest time that a sequential client went without a response.
    pub stall: Duration,
}

impl<Q, A> Default for Journal<Q, A> {
    fn default() -> Self {
        Self {
            attempts: Mutex::default(),
            acked: AtomicU64::new(0),
        }
    }
}

impl<Q, A> Journal<Q, A> {
    /// Records an attempt that ends now.
    pub(super) fn record(&self, request: Q, started_at: Instant, outcome: Outcome<A>) {
        let acked = matches!(outcome, Outcome::Acked(_));
        let attempt = Attempt {
            request,
            started_at,
            ended: Instant::now(),
            outcome,
        };
        self.attempts.lock().push(attempt);
        self.acked.fetch_add(u64::from(acked), Ordering::Release);
    }

    /// Returns the number of attempts acknowledged so far.
    pub(super) fn acked(&self) -> u64 {
        self.acked.load(Ordering::Acquire)
    }

    pub(super) fn attempts(&self) -> MutexGuard<'_, Vec<Attempt<Q, A>>> {
        self.attempts.lock()
    }

    pub(super) fn tally(&self) -> Tally {
        let attempts = self.attempts.lock();
        let mut tally = Tally::default();
        let mut last = attempts.first().map(|attempt| attempt.started_at);
        for attempt in attempts.iter() {
            tally.attempts += 1;
            let answered = match &attempt.outcome {
                Outcome::Acked(_) => {
                    tally.acked += 1;
                    true
                }
                Outcome::Refused(why) => {
                    tally.refused += 1;
                    why != NOT_SENT
                }
                Outcome::Unknown(_) => {
                    tally.unknown += 1;
                    false
                }
            };
            if answered {
                let pause = last.map_or(Duration::ZERO, |last| attempt.ended - last);
                tally.stall = tally.stall.max(pause);
                last = Some(attempt.ended);
            }
        }
        tally
    }
}

impl<Q, A> Attempt<Q, A> {
    /// Returns the response, if the attempt was acknowledged.
    pub(super) fn acked(&self) -> Option<&A> {
        match &self.outcome {
            Outcome::Acked(response) => Some(response),
            _ => None,
        }
    }

    pub(super) fn is_refused(&self) -> bool {
        matches!(self.outcome, Outcome::Refused(_))
    }

    /// Returns the failure reason, or `None` if the attempt was acknowledged.
    pub(super) fn why(&self) -> Option<&str> {
        match &self.outcome {
            Outcome::Acked(_) => None,
            Outcome::Refused(why) | Outcome::Unknown(why) => Some(why),
        }
    }
}

impl Tally {
    pub(super) fn and(self, other: Self) -> Self {
        Self {
            attempts: self.attempts + other.attempts,
            acked: self.acked + other.acked,
            refused: self.refused + other.refused,
            unknown: self.unknown + other.unknown,
            stall: self.stall.max(other.stall),
        }
    }
}
