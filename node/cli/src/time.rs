//! Parses the value of every option that takes a point in time.

use std::time::Duration;

use roost::clock;
use roost_model::Timestamp;
use roost_model::duration::{self, InvalidDuration};
use roost_model::telemetry::StepLength;
use roost_model::time::{InvalidTime, Zone};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// The side of the present on which a duration lies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Direction {
    Past,
    Future,
}

/// The start or the end of a range of telemetry.
#[derive(Debug, Clone)]
pub(crate) struct Bound {
    text: String,
    pub(crate) time: Timestamp,
}

impl Bound {
    /// As [`time()`].
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        Ok(Self {
            time: time(text)?,
            text: text.trim().to_owned(),
        })
    }

    /// Formats the time for the API. The epoch is `0`, because `to_iso` would make it "never", which the API refuses.
    pub(crate) fn exact(&self) -> String {
        if self.time.is_never() {
            "0".to_owned()
        } else {
            self.time.to_iso()
        }
    }

    /// Like [`Bound::exact`], but keeps a date or an offset, which the hub relates to the zone of a report.
    pub(crate) fn local(&self) -> String {
        let is_understood = Zone::default().parse_bound(&self.text).is_ok();
        if is_understood {
            self.text.clone()
        } else {
            self.exact()
        }
    }
}

/// Checks the length of a step, which the hub parses again.
pub(crate) fn step(text: &str) -> Result<String, String> {
    text.parse::<StepLength>().map(|_| text.trim().to_owned())
}

/// Parses ISO 8601 with a time zone, a date (midnight UTC), Unix milliseconds, `now`, a duration before now, or a time
/// from piped output.
pub(crate) fn time(text: &str) -> Result<Timestamp, String> {
    parse(text, clock::after(Duration::ZERO), Direction::Past)
}

/// Like [`time()`], but a time without a zone is UTC. Only for options whose released versions accept that.
pub(crate) fn time_or_utc(text: &str) -> Result<Timestamp, String> {
    Timestamp::parse_iso(text).or_else(|_| time(text))
}

/// Like [`time_or_utc`], but a duration counts forward from now.
pub(crate) fn future_time(text: &str) -> Result<Timestamp, String> {
    Timestamp::parse_iso(text)
        .or_else(|_| parse(text, clock::after(Duration::ZERO), Direction::Future))
}

/// Converts `earliest` or a time to the value of an endpoint's `startAt`.
///
/// # Errors
/// The text is neither. The message names `option`.
pub(crate) fn start_position(option: &str, text: &str) -> anyhow::Result<String> {
    // Only a changed value restarts delivery, so a value that the hub understands is not reformatted.
    if text.eq_ignore_ascii_case("earliest") || Timestamp::parse_iso(text).is_ok() {
        return Ok(text.to_owned());
    }
    time(text)
        .map(Timestamp::to_iso)
        .map_err(|error| anyhow::anyhow!("invalid {option}: {error}; earliest is also accepted"))
}

fn parse(text: &str, now: Timestamp, direction: Direction) -> Result<Timestamp, String> {
    let text = text.trim();
    // The last two shapes are those of piped `roost events` and `roost monitor-events`, which print UTC. Any other
    // time without a zone may be local.
    let shape = text.replace(|character: char| character.is_ascii_digit(), "0");
    let in_utc = |text: &str| {
        Timestamp::parse_strict(&format!("{text}Z")).map_err(|error| match error {
            InvalidTime::Malformed => "there is no such date or time of day".to_owned(),
            error => error.to_string(),
        })
    };
    match shape.as_str() {
        "now" => Ok(now),
        "0000-00-00" => in_utc(&format!("{text}T00:00")),
        "0000-00-00 00:00:00.000" => in_utc(text),
        "00:00:00.000" if direction == Direction::Past => {
            let date = now.to_iso();
            let today = in_utc(&format!("{} {text}", date.get(..10).unwrap_or_default()))?;
            Ok(if today > now {
                today.saturating_sub(DAY)
            } else {
                today
            })
        }
        _ => absolute_or_relative(text, now, direction),
    }
}

fn absolute_or_relative(
    text: &str,
    now: Timestamp,
    direction: Direction,
) -> Result<Timestamp, String> {
    let length = match direction {
        Direction::Past => text.strip_suffix(" ago"),
        Direction::Future => text.strip_prefix("in "),
    };
    match (
        Timestamp::parse_strict(text),
        duration::parse(length.unwrap_or(text)),
    ) {
        (Ok(time), _) => Ok(time),
        (_, Ok(length)) if direction == Direction::Past => Ok(now.saturating_sub(length)),
        (_, Ok(length)) => Ok(now.saturating_add(length)),
        (_, Err(error @ InvalidDuration::Ambiguous { .. })) => Err(error.to_string()),
        // Unix seconds have nine digits or more, so this is a duration without its unit.
        (Err(InvalidTime::Seconds), Err(error)) if text.len() < 9 => Err(error.to_string()),
        (Err(InvalidTime::Malformed), _) => Err(
            "must be a time with a zone such as 2026-05-01T10:00:00Z, a date, or a duration such as 10m"
                .to_owned(),
        ),
        (Err(error), _) => Err(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn iso(text: &str) -> Timestamp {
        Timestamp::parse_iso(text).unwrap()
    }

    #[test]
    fn every_form_of_a_time_has_its_value() {
        let now = iso("2026-05-01T10:00:00Z");
        for (text, expected) in [
            ("now", "2026-05-01T10:00:00Z"),
            ("2026-04-02", "2026-04-02T00:00:00Z"),
            ("2026-04-02 12:00+02:00", "2026-04-02T10:00:00Z"),
            ("1777593600000", "2026-05-01T00:00:00Z"),
            ("90m", "2026-05-01T08:30:00Z"),
            ("2 days ago", "2026-04-29T10:00:00Z"),
            ("2026-04-02 10:00:00.123", "2026-04-02T10:00:00.123Z"),
            ("10:00:00.000", "2026-05-01T10:00:00Z"),
            ("10:00:00.001", "2026-04-30T10:00:00.001Z"),
        ] {
            assert_eq!(
                parse(text, now, Direction::Past),
                Ok(iso(expected)),
                "{text}"
            );
        }
        for text in ["2h", "in 2h", "2026-05-01T12:00Z"] {
            let expected = Ok(iso("2026-05-01T12:00:00Z"));
            assert_eq!(parse(text, now, Direction::Future), expected, "{text}");
        }
    }

    #[test]
    fn the_error_for_an_invalid_time_names_its_cause() {
        for (text, cause) in [
            ("10", "lacks a unit"),
            ("5M", "minutes or months"),
            ("1777593600", "not seconds"),
            ("2026-05-01T10:00", "time zone"),
            ("2026-02-30", "no such date"),
            ("1969-07-20", "before 1970"),
            ("1969-07-20T20:17:00Z", "before 1970"),
            ("yesterday", "such as 10m"),
            ("in 2h", "such as 10m"),
        ] {
            assert!(time(text).unwrap_err().contains(cause), "{text}");
        }
        assert!(future_time("2h ago").is_err() && future_time("10:00:00.000").is_err());
    }

    #[test]
    fn options_that_accepted_a_time_without_a_zone_still_do() {
        let text = "2026-05-01T10:00:00";
        assert_eq!(time_or_utc(text), Ok(iso(text)));
        assert_eq!(future_time(text), Ok(iso(text)));
        assert_eq!(start_position("--from", text).unwrap(), text);
    }

    #[test]
    fn a_start_position_is_earliest_or_a_time_that_the_hub_can_read() {
        let position = |text| start_position("--from", text);
        assert_eq!(position("earliest").unwrap(), "earliest");
        assert_eq!(
            iso(&position("2026-05-01").unwrap()),
            iso("2026-05-01T00:00Z")
        );
        assert!(
            position("latest")
                .unwrap_err()
                .to_string()
                .contains("--from")
        );
    }
}
