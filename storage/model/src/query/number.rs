//! Integers and floats in twins and queries.

use std::cmp::Ordering;
use std::fmt;

use bincode::{Decode, Encode};

/// A number. `PartialEq` distinguishes `1` from `1.0`; queries use [`Number::compare`].
#[derive(Debug, Clone, Copy, PartialEq, Encode, Decode)]
pub enum Number {
    Int(i64),
    /// Always finite.
    Float(f64),
}

impl Number {
    /// Returns `None` for infinities and NaN.
    pub fn from_f64(value: f64) -> Option<Self> {
        value.is_finite().then_some(Self::Float(value))
    }

    /// Returns the nearest floating-point number.
    pub fn as_f64(self) -> f64 {
        match self {
            Self::Int(value) => value as f64,
            Self::Float(value) => value,
        }
    }

    /// Returns the value as an integer, if the conversion is exact.
    pub fn as_i64(self) -> Option<i64> {
        match self {
            Self::Int(value) => Some(value),
            // The upper end, 2^63, is not an i64.
            Self::Float(value)
                if value.fract() == 0.0 && (-(2f64.powi(63))..2f64.powi(63)).contains(&value) =>
            {
                Some(value as i64)
            }
            Self::Float(_) => None,
        }
    }

    /// Compares by numeric value, without rounding integers.
    pub fn compare(self, other: Self) -> Ordering {
        match (self, other) {
            (Self::Int(left), Self::Int(right)) => left.cmp(&right),
            (Self::Float(left), Self::Float(right)) => {
                left.partial_cmp(&right).unwrap_or(Ordering::Equal)
            }
            (Self::Int(left), Self::Float(right)) => compare_mixed(left, right),
            (Self::Float(left), Self::Int(right)) => compare_mixed(right, left).reverse(),
        }
    }

    pub(super) fn add(self, other: Self) -> Option<Self> {
        self.combine(other, i64::checked_add, |left, right| left + right)
    }

    pub(super) fn subtract(self, other: Self) -> Option<Self> {
        self.combine(other, i64::checked_sub, |left, right| left - right)
    }

    pub(super) fn multiply(self, other: Self) -> Option<Self> {
        self.combine(other, i64::checked_mul, |left, right| left * right)
    }

    /// Divides, keeping an integer if the division is exact. Returns `None` on division by zero.
    pub(super) fn divide(self, other: Self) -> Option<Self> {
        let exact = |left: i64, right: i64| {
            (left.checked_rem(right)? == 0)
                .then(|| left.checked_div(right))
                .flatten()
        };
        self.combine(other, exact, |left, right| left / right)
    }

    /// Returns the remainder with the sign of the dividend, or `None` on division by zero.
    pub(super) fn remainder(self, other: Self) -> Option<Self> {
        self.combine(other, i64::checked_rem, |left, right| left % right)
    }

    /// Returns the bitwise OR, or `None` unless both operands are integral.
    pub(super) fn bit_or(self, other: Self) -> Option<Self> {
        Some(Self::Int(self.as_i64()? | other.as_i64()?))
    }

    pub(super) fn negate(self) -> Option<Self> {
        match self {
            Self::Int(value) => value
                .checked_neg()
                .map(Self::Int)
                .or_else(|| Self::from_f64(-self.as_f64())),
            Self::Float(value) => Some(Self::Float(-value)),
        }
    }

    /// Applies the integer operation if it succeeds, and the floating-point one otherwise.
    fn combine(
        self,
        other: Self,
        integer: impl Fn(i64, i64) -> Option<i64>,
        float: impl Fn(f64, f64) -> f64,
    ) -> Option<Self> {
        let exact = match (self, other) {
            (Self::Int(left), Self::Int(right)) => integer(left, right),
            _ => None,
        };
        exact
            .map(Self::Int)
            .or_else(|| Self::from_f64(float(self.as_f64(), other.as_f64())))
    }
}

fn compare_mixed(integer: i64, float: f64) -> Ordering {
    if float >= 2f64.powi(63) {
        return Ordering::Less;
    }
    if float < -(2f64.powi(63)) {
        return Ordering::Greater;
    }
    let truncated = float.trunc();
    integer
        .cmp(&(truncated as i64))
        .then_with(|| truncated.partial_cmp(&float).unwrap_or(Ordering::Equal))
}

/// Formats as JSON. A float always has a decimal point or an exponent.
impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Int(value) => write!(f, "{value}"),
            Self::Float(value) => write!(f, "{value:?}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const INT: fn(i64) -> Number = Number::Int;
    const FLOAT: fn(f64) -> Number = Number::Float;

    #[test]
    fn arithmetic_stays_integral_while_it_is_exact() {
        assert_eq!(INT(7).add(INT(2)), Some(INT(9)));
        assert_eq!(INT(i64::MAX).add(INT(1)), Some(FLOAT(2f64.powi(63))));
        assert_eq!(INT(6).divide(INT(3)), Some(INT(2)));
        assert_eq!(INT(7).divide(INT(2)), Some(FLOAT(3.5)));
        assert_eq!(INT(-7).remainder(INT(2)), Some(INT(-1)));
        assert_eq!(FLOAT(1.5).multiply(INT(2)), Some(FLOAT(3.0)));
        assert_eq!(INT(5).bit_or(FLOAT(2.0)), Some(INT(7)));
        assert_eq!(INT(5).bit_or(FLOAT(2.5)), None);
    }

    #[test]
    fn division_by_zero_and_float_overflow_return_none() {
        assert_eq!(INT(1).divide(INT(0)), None);
        assert_eq!(INT(1).remainder(INT(0)), None);
        assert_eq!(FLOAT(f64::MAX).multiply(INT(2)), None);
        assert_eq!(INT(i64::MIN).negate(), Some(FLOAT(2f64.powi(63))));
    }

    #[test]
    fn integers_are_compared_without_rounding() {
        let big = 1i64 << 53;
        assert_eq!(INT(big + 1).compare(FLOAT(big as f64)), Ordering::Greater);
        assert_eq!(INT(1).compare(FLOAT(1.0)), Ordering::Equal);
        assert_eq!(INT(1).compare(FLOAT(1.5)), Ordering::Less);
        assert_eq!(INT(-1).compare(FLOAT(-1.5)), Ordering::Greater);
        assert_eq!(INT(i64::MAX).compare(FLOAT(2f64.powi(63))), Ordering::Less);
    }

    proptest! {
        #[test]
        fn comparison_is_a_total_order(left in numbers(), right in numbers(), third in numbers()) {
            prop_assert_eq!(left.compare(right), right.compare(left).reverse());
            if left.compare(right).is_le() && right.compare(third).is_le() {
                prop_assert!(left.compare(third).is_le());
            }
        }
    }

    fn numbers() -> impl Strategy<Value = Number> {
        prop_oneof![
            any::<i64>().prop_map(INT),
            (-3i64..3).prop_map(INT),
            (-12i32..12).prop_map(|quarters| FLOAT(f64::from(quarters) / 4.0)),
            prop::num::f64::NORMAL.prop_map(FLOAT),
        ]
    }
}
