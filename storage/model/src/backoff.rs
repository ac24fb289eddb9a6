//! Delays between retries.

use std::time::Duration;

/// Returns `initial`, doubled for each earlier failure, up to `max`. Callers add their own jitter.
pub fn exponential_backoff(initial: Duration, max: Duration, earlier_failures: u32) -> Duration {
    let factor = 2u32.saturating_pow(earlier_failures);
    initial.saturating_mul(factor).min(max)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_maximum() {
        let ms = Duration::from_millis;
        for (failures, delay) in [(0, 20), (1, 40), (5, 640), (6, 1000), (u32::MAX, 1000)] {
            assert_eq!(exponential_backoff(ms(20), ms(1000), failures), ms(delay));
        }
    }
}
