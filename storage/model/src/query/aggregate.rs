//! Aggregate functions with mergeable partial results.

use bincode::{Decode, Encode};

use super::ast::AggregateFunction;
use super::exact_sum::ExactSum;
use super::number::Number;
use super::order::SortValue;
use super::value::Value;

/// The partial state of an aggregate. Merging parts gives the same result in any order.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
pub enum Accumulator {
    Count(u64),
    Sum(Total),
    Avg(Total),
    Min(Option<SortValue>),
    Max(Option<SortValue>),
}

/// A sum that is exact until it is read.
#[derive(Debug, Clone, PartialEq, Default, Encode, Decode)]
pub struct Total {
    whole: i128,
    /// The sum of the floating-point values.
    float: ExactSum,
    /// The number of values, including `floats`.
    count: u64,
    floats: u64,
}

impl Accumulator {
    pub fn new(function: AggregateFunction) -> Self {
        match function {
            AggregateFunction::Count => Self::Count(0),
            AggregateFunction::Sum => Self::Sum(Total::default()),
            AggregateFunction::Avg => Self::Avg(Total::default()),
            AggregateFunction::Min => Self::Min(None),
            AggregateFunction::Max => Self::Max(None),
        }
    }

    /// Counts rows without looking at them.
    pub fn add_rows(&mut self, rows: u64) {
        if let Self::Count(count) = self {
            *count += rows;
        }
    }

    /// Adds a row's value, ignoring types that the function does not support.
    pub fn add(&mut self, value: &Value<'_>) {
        match self {
            Self::Count(count) => *count += u64::from(value.is_defined()),
            Self::Sum(total) | Self::Avg(total) => {
                if let Value::Number(number) = value {
                    total.add(*number);
                }
            }
            Self::Min(minimum) => {
                if value.is_primitive()
                    && minimum
                        .as_ref()
                        .is_none_or(|minimum| is_below(value, minimum))
                {
                    *minimum = Some(SortValue::whole(value));
                }
            }
            Self::Max(maximum) => {
                if value.is_primitive()
                    && maximum
                        .as_ref()
                        .is_none_or(|maximum| is_above(value, maximum))
                {
                    *maximum = Some(SortValue::whole(value));
                }
            }
        }
    }

    /// Merges a partial result. A no-op if `part` belongs to a different function.
    pub fn merge(&mut self, part: Self) {
        match (self, part) {
            (Self::Count(count), Self::Count(extra)) => *count += extra,
            (Self::Sum(total), Self::Sum(extra)) | (Self::Avg(total), Self::Avg(extra)) => {
                total.merge(extra);
            }
            (Self::Min(minimum), Self::Min(Some(other)))
                if minimum.as_ref().is_none_or(|minimum| other < *minimum) =>
            {
                *minimum = Some(other);
            }
            (Self::Max(maximum), Self::Max(Some(other)))
                if maximum.as_ref().is_none_or(|maximum| other > *maximum) =>
            {
                *maximum = Some(other);
            }
            _ => {}
        }
    }

    /// Returns the size in memory, which is also an upper bound on the encoded size.
    pub fn size(&self) -> usize {
        let extra = match self {
            Self::Sum(total) | Self::Avg(total) => total.float.heap_size(),
            Self::Min(Some(value)) | Self::Max(Some(value)) => value.heap_size(),
            _ => 0,
        };
        size_of::<Self>() + extra
    }

    /// Returns the aggregate's value; undefined for a sum, mean, minimum or maximum without input.
    pub fn finish(&self) -> SortValue {
        match self {
            Self::Count(count) => whole(i128::from(*count)),
            Self::Sum(total) => total.sum(),
            Self::Avg(total) => total.mean(),
            Self::Min(value) | Self::Max(value) => value.clone().unwrap_or(SortValue::Undefined),
        }
    }
}

impl Total {
    fn add(&mut self, number: Number) {
        self.count += 1;
        match number {
            Number::Int(value) => self.whole += i128::from(value),
            Number::Float(value) => {
                self.float.add(value);
                self.floats += 1;
            }
        }
    }

    fn merge(&mut self, part: Self) {
        self.whole += part.whole;
        self.float.merge(&part.float);
        self.count += part.count;
        self.floats += part.floats;
    }

    fn sum(&self) -> SortValue {
        match (self.count, self.floats) {
            (0, _) => SortValue::Undefined,
            (_, 0) => whole(self.whole),
            _ => float(self.whole as f64 + self.float.value()),
        }
    }

    fn mean(&self) -> SortValue {
        let count = i128::from(self.count);
        match (self.count, self.floats) {
            (0, _) => SortValue::Undefined,
            (_, 0) if self.whole % count == 0 => whole(self.whole / count),
            _ => float((self.whole as f64 + self.float.value()) / self.count as f64),
        }
    }
}

/// Returns whether `value` is below the minimum, comparing whole strings rather than their sort prefixes.
fn is_below(value: &Value<'_>, minimum: &SortValue) -> bool {
    match (value, minimum) {
        (Value::Text(text), SortValue::Text(minimum)) => text.as_ref() < minimum.as_str(),
        _ => minimum.compare(value).is_gt(),
    }
}

fn is_above(value: &Value<'_>, maximum: &SortValue) -> bool {
    match (value, maximum) {
        (Value::Text(text), SortValue::Text(maximum)) => text.as_ref() > maximum.as_str(),
        _ => maximum.compare(value).is_lt(),
    }
}

fn whole(value: i128) -> SortValue {
    match i64::try_from(value) {
        Ok(value) => SortValue::Number(Number::Int(value)),
        Err(_) => float(value as f64),
    }
}

fn float(value: f64) -> SortValue {
    Number::from_f64(value).map_or(SortValue::Undefined, SortValue::Number)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const INT: fn(i64) -> Number = Number::Int;

    fn aggregate_of(function: AggregateFunction, values: &[Value<'_>]) -> SortValue {
        let mut accumulator = Accumulator::new(function);
        values.iter().for_each(|value| accumulator.add(value));
        accumulator.finish()
    }

    fn number(number: Number) -> SortValue {
        SortValue::Number(number)
    }

    #[test]
    fn aggregates_ignore_unsupported_types() {
        let values = [
            Value::Number(INT(4)),
            Value::Text("x".into()),
            Value::Undefined,
            Value::Number(INT(7)),
            Value::Object,
        ];
        assert_eq!(
            aggregate_of(AggregateFunction::Count, &values),
            number(INT(4))
        );
        assert_eq!(
            aggregate_of(AggregateFunction::Sum, &values),
            number(INT(11))
        );
        assert_eq!(
            aggregate_of(AggregateFunction::Avg, &values),
            number(Number::Float(5.5))
        );
        assert_eq!(
            aggregate_of(AggregateFunction::Min, &values),
            number(INT(4))
        );
        assert_eq!(
            aggregate_of(AggregateFunction::Max, &values),
            SortValue::Text("x".into())
        );
    }

    #[test]
    fn only_count_is_defined_for_empty_input() {
        assert_eq!(aggregate_of(AggregateFunction::Count, &[]), number(INT(0)));
        for function in [
            AggregateFunction::Sum,
            AggregateFunction::Avg,
            AggregateFunction::Min,
            AggregateFunction::Max,
        ] {
            assert!(
                !aggregate_of(function, &[Value::Undefined]).is_defined(),
                "{function:?}"
            );
        }
    }

    #[test]
    fn a_sum_of_integers_is_exact() {
        let values = [
            Value::Number(INT(i64::MAX)),
            Value::Number(INT(i64::MAX)),
            Value::Number(INT(-i64::MAX)),
        ];
        assert_eq!(
            aggregate_of(AggregateFunction::Sum, &values),
            number(INT(i64::MAX))
        );
    }

    #[test]
    fn the_size_of_an_aggregate_includes_its_string() {
        let mut minimum = Accumulator::new(AggregateFunction::Min);
        let before = minimum.size();
        minimum.add(&Value::Text("x".repeat(4096).into()));
        assert_eq!(minimum.size(), before + 4096);
    }

    fn numbers() -> impl Strategy<Value = Number> {
        prop_oneof![
            (-9i64..9).prop_map(INT),
            (-1e6f64..1e6).prop_map(Number::Float)
        ]
    }

    proptest! {
        #[test]
        fn merged_partial_aggregates_equal_the_whole(
            values in prop::collection::vec(numbers(), 0..12),
            split in 0usize..12,
        ) {
            let values: Vec<_> = values.into_iter().map(Value::Number).collect();
            let (left, right) = values.split_at(split.min(values.len()));
            for function in AggregateFunction::ALL {
                let part = |values: &[Value<'_>]| {
                    let mut accumulator = Accumulator::new(function);
                    values.iter().for_each(|value| accumulator.add(value));
                    accumulator
                };
                let mut merged = part(right);
                merged.merge(part(left));
                prop_assert_eq!(merged, part(&values));
            }
        }
    }
}
