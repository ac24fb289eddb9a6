//! Floating-point summation that is independent of order and grouping.
//!
//! A double is an integer of at most 53 bits times a power of two. Values are bucketed by exponent and added exactly as
//! integers; only the result is rounded.

use bincode::{Decode, Encode};

/// The number of consecutive exponents that share a bucket. With a 53-bit mantissa, a bucket can accumulate 2^42
/// values.
const BUCKET_WIDTH: u16 = 32;
/// The exponent of the smallest positive double.
const MIN_EXPONENT: i32 = -1074;

/// An exact running sum of floating-point numbers.
#[derive(Debug, Clone, PartialEq, Default, Encode, Decode)]
pub(super) struct ExactSum {
    /// Sorted pairs of bucket index and sum, in units of the bucket's lowest power of two.
    parts: Vec<(u16, i128)>,
}

impl ExactSum {
    /// Adds a finite number.
    pub(super) fn add(&mut self, number: f64) {
        let bits = number.to_bits();
        let exponent = (bits >> 52) & 0x7ff;
        let fraction = bits & ((1 << 52) - 1);
        let (mantissa, power) = match exponent {
            0 => (fraction, 0),
            _ => (fraction | (1 << 52), exponent as u16 - 1),
        };
        let count = i128::from(mantissa) << (power % BUCKET_WIDTH);
        let count = if number < 0.0 { -count } else { count };
        self.add_part(power / BUCKET_WIDTH, count);
    }

    pub(super) fn merge(&mut self, other: &Self) {
        for (bucket, count) in &other.parts {
            self.add_part(*bucket, *count);
        }
    }

    fn add_part(&mut self, bucket: u16, count: i128) {
        match self.parts.binary_search_by_key(&bucket, |part| part.0) {
            Ok(at) => self.parts[at].1 += count,
            Err(at) => {
                // Most sums use a single bucket, so do not over-allocate.
                self.parts.reserve_exact(1);
                self.parts.insert(at, (bucket, count));
            }
        }
    }

    /// Returns the sum as a floating-point number; infinite when it is too large for one.
    pub(super) fn value(&self) -> f64 {
        let bucket_value = |(bucket, count): &(u16, i128)| {
            let power = i32::from(*bucket * BUCKET_WIDTH) + MIN_EXPONENT;
            // Scale in two steps, because computing the smallest powers directly would underflow.
            let half = power / 2;
            *count as f64 * 2f64.powi(half) * 2f64.powi(power - half)
        };
        self.parts.iter().map(bucket_value).sum()
    }

    /// Returns the heap usage in bytes.
    pub(super) fn heap_size(&self) -> usize {
        size_of_val(self.parts.as_slice())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn sum(numbers: &[f64]) -> ExactSum {
        let mut sum = ExactSum::default();
        numbers.iter().for_each(|number| sum.add(*number));
        sum
    }

    #[test]
    fn terms_cancel_without_rounding_error() {
        assert_eq!(sum(&[]).value(), 0.0);
        assert_eq!(sum(&[0.1, 0.2]).value(), 0.1 + 0.2);
        assert_eq!(sum(&[1e16, 1.0, -1e16]).value(), 1.0);
        assert_eq!(sum(&[f64::MAX, f64::MAX, -f64::MAX]).value(), f64::MAX);
        assert_eq!(sum(&[f64::MAX, f64::MAX]).value(), f64::INFINITY);
    }

    proptest! {
        #[test]
        fn one_number_is_its_own_sum(number in any::<f64>()) {
            prop_assume!(number.is_finite());
            prop_assert_eq!(sum(&[number]).value(), number);
        }

        #[test]
        fn the_sum_is_independent_of_order_and_grouping(
            numbers in prop::collection::vec(-1e9f64..1e9, 0..20),
            split in 0usize..20,
        ) {
            let whole = sum(&numbers);
            let backwards: Vec<_> = numbers.iter().rev().copied().collect();
            prop_assert_eq!(sum(&backwards).value(), whole.value());
            let (left, right) = numbers.split_at(split.min(numbers.len()));
            let mut parts = sum(right);
            parts.merge(&sum(left));
            prop_assert_eq!(parts.value(), whole.value());
            let naive: f64 = numbers.iter().sum();
            prop_assert!((naive - whole.value()).abs() < 1e-4);
        }
    }
}
