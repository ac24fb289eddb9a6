//! The functions of alarm rules that read the recent values of a measurement, such as `avg('temperature', '15m')`.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::duration;

const LENGTHS: RangeInclusive<Duration> = Duration::from_mins(1)..=Duration::from_hours(24);

/// What a rule computes from the readings in a window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WindowFunction {
    Avg,
    Min,
    Max,
    Sum,
    Count,
    Last,
    /// The newest reading minus the oldest.
    Change,
}

/// The readings of a measurement in a length of time.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct WindowSpan {
    pub measurement: String,
    pub length: Duration,
}

/// A call of a [`WindowFunction`] in a condition.
#[derive(Debug, Clone)]
pub struct WindowCall {
    pub(crate) function: WindowFunction,
    pub(crate) span: WindowSpan,
    /// The length as the condition writes it.
    pub(super) length: String,
}

impl WindowFunction {
    const ALL: [Self; 7] = [
        Self::Avg,
        Self::Min,
        Self::Max,
        Self::Sum,
        Self::Count,
        Self::Last,
        Self::Change,
    ];

    pub(super) fn named(name: &str) -> Option<Self> {
        let mut all = Self::ALL.into_iter();
        all.find(|function| function.name().eq_ignore_ascii_case(name))
    }

    pub(super) fn name(self) -> &'static str {
        ["avg", "min", "max", "sum", "count", "last", "change"][self as usize]
    }

    /// Returns whether the function is pointless for a window with one reading.
    pub(crate) fn combines_readings(self) -> bool {
        !matches!(self, Self::Count | Self::Last)
    }
}

impl WindowCall {
    pub(super) fn new(
        function: WindowFunction,
        measurement: &str,
        length: &str,
    ) -> Result<Self, String> {
        let span = WindowSpan {
            measurement: measurement.to_owned(),
            length: duration::parse(length).map_err(|error| error.to_string())?,
        };
        if !LENGTHS.contains(&span.length) {
            return Err(format!("a window is from 1m to 1d long, not {length:.64}"));
        }
        Ok(Self {
            function,
            span,
            length: length.to_owned(),
        })
    }
}
