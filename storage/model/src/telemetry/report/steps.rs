//! Divides time into steps that follow the calendar of a zone.

use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;

use bincode::{Decode, Encode};
use jiff::civil::Date;
use jiff::{Span, ToSpan as _};

use crate::duration;
use crate::time::{Timestamp, Zone};

const DAY_MILLIS: u64 = 86_400_000;
const EPOCH: Date = Date::constant(1970, 1, 1);
/// The Monday from which weeks are counted.
const FIRST_MONDAY: Date = Date::constant(1969, 12, 29);

/// The steps of a report.
#[derive(Debug, Clone, Default, Encode, Decode)]
pub struct Steps {
    pub length: Option<StepLength>,
    pub zone: Zone,
}

/// Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum StepLength {
    /// Counted from each midnight if that divides a day, and otherwise from the Unix epoch.
    Millis(u64),
    /// Multiples of seven begin on a Monday.
    Days(u16),
    Months(u16),
}

impl Steps {
    /// Returns the step that contains a time, or `None` without a length.
    pub(super) fn at(&self, time: Timestamp) -> Option<Range<Timestamp>> {
        let date = self.zone.rules.to_datetime(time.to_jiff()).date();
        let between = |first: Date, length: Span| {
            self.midnight(first)..self.midnight(first.saturating_add(length))
        };
        let step = match self.length? {
            StepLength::Millis(length) => {
                let day = DAY_MILLIS
                    .is_multiple_of(length)
                    .then(|| between(date, 1.day()));
                let day = day.unwrap_or(Timestamp::NEVER..Timestamp::MAX);
                let start = time.0 - time.0.saturating_sub(day.start.0) % length;
                Timestamp(start)..Timestamp(start.saturating_add(length)).min(day.end)
            }
            StepLength::Days(length) => {
                let origin = if length.is_multiple_of(7) {
                    FIRST_MONDAY
                } else {
                    EPOCH
                };
                let past = (date - origin).get_days().rem_euclid(length.into());
                between(date.saturating_sub(past.days()), i32::from(length).days())
            }
            StepLength::Months(length) => {
                let past =
                    (i32::from(date.year()) * 12 + i32::from(date.month()) - 1) % i32::from(length);
                between(
                    date.first_of_month().saturating_sub(past.months()),
                    i32::from(length).months(),
                )
            }
        };
        // Past the calendar's end, or where a zone has set its clocks back across midnight.
        Some(step.start.min(time)..step.end.max(time.saturating_add(Duration::from_millis(1))))
    }

    fn midnight(&self, date: Date) -> Timestamp {
        let instant = self.zone.rules.to_timestamp(date.into());
        instant.map_or(Timestamp::MAX, Timestamp::from_jiff)
    }
}

/// Parses a duration, or a number of months or years.
impl FromStr for StepLength {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let unit = text
            .trim()
            .trim_start_matches(|it: char| it.is_ascii_digit());
        let months = match unit.trim() {
            "month" | "months" => 1,
            "y" | "yr" | "yrs" | "year" | "years" => 12,
            _ => 0,
        };
        let limits = || "must be 1s to 366days in whole milliseconds, or up to 12months".to_owned();
        if months > 0 {
            let count = text.trim().trim_end_matches(unit).parse::<u16>().ok();
            let total = count
                .and_then(|it| it.checked_mul(months))
                .filter(|it| (1..=12).contains(it));
            return total.map(Self::Months).ok_or_else(limits);
        }
        let length = duration::parse(text).map_err(|error| error.to_string())?;
        let millis = u64::try_from(length.as_millis()).unwrap_or(u64::MAX);
        let is_valid =
            (1000..=366 * DAY_MILLIS).contains(&millis) && length == Duration::from_millis(millis);
        match millis / DAY_MILLIS {
            _ if !is_valid || Self::mentions_months(text) => Err(limits()),
            days if millis.is_multiple_of(DAY_MILLIS) => Ok(Self::Days(days as u16)),
            _ => Ok(Self::Millis(millis)),
        }
    }
}

impl StepLength {
    /// Returns whether a duration has months or years, which have no fixed length.
    pub fn mentions_months(text: &str) -> bool {
        let mut units = text.split(|it: char| !it.is_alphabetic());
        units.any(|unit| unit.starts_with("month") || unit.starts_with('y'))
    }
}
