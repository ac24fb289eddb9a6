//! Random numbers derived from a run's seed.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

/// An independent random stream per purpose, so that draws in one component do not affect another.
#[derive(Debug)]
pub(super) struct Random(StdRng);

// === impl Random ===

impl Random {
    /// Creates the random stream for this combination of `seed` and `purpose`.
    pub(super) fn new(seed: u64, purpose: &str) -> Random {
        // FNV-1a: must be the same on every machine and in every version.
        let mut hash = 0xcbf2_9ce4_8422_2325_u64 ^ seed;
        for byte in purpose.bytes() {
            hash = (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
        Random(StdRng::seed_from_u64(hash))
    }

    /// Returns a random number in `low..=high`.
    pub(super) fn between(&mut self, low: u64, high: u64) -> u64 {
        self.0.random_range(low..=high)
    }

    /// Returns `true` with the given probability in percent.
    pub(super) fn chance(&mut self, percent: u64) -> bool {
        self.between(0, 99) < percent
    }

    /// Returns a roughly log-uniform number in `low..=high`. `low` must be positive.
    pub(super) fn magnitude(&mut self, low: u64, high: u64) -> u64 {
        let power = self.between(low.ilog2().into(), high.ilog2().into());
        let min = low.max(1 << power);
        let max = high.min((2 << power) - 1);
        self.between(min, max)
    }

    /// Picks a random element. `choices` must not be empty.
    pub(super) fn pick<'a, T>(&mut self, choices: &'a [T]) -> &'a T {
        &choices[self.0.random_range(0..choices.len())]
    }
}
