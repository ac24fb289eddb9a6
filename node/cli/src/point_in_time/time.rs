//! Parses the times that Roost's commands print.

use std::time::Duration;

use roost::archive::RestoreTime;
use roost::clock;
use roost_model::Timestamp;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Parses `--at`.
pub(super) fn restore_time(text: &str) -> Result<RestoreTime, &'static str> {
    match piped_time(text, clock::after(Duration::ZERO)) {
        Some(time) => Ok(RestoreTime::At(time)),
        None => text.parse(),
    }
}

/// Parses the two forms of UTC without a zone that piped output has: `2026-05-01 10:00:00.123` of `roost events`, and
/// `10:00:00.123` of `roost monitor-events`, which means the last such time up to `now`. Any other time without a zone
/// may be local.
fn piped_time(text: &str, now: Timestamp) -> Option<Timestamp> {
    let shape = text.replace(|character: char| character.is_ascii_digit(), "0");
    match shape.as_str() {
        "0000-00-00 00:00:00.000" => Timestamp::parse_iso(text).ok(),
        "00:00:00.000" => {
            let today =
                Timestamp::parse_iso(&format!("{} {text}", now.to_iso().get(..10)?)).ok()?;
            Some(if today > now {
                today.saturating_sub(DAY)
            } else {
                today
            })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn time(text: &str) -> Timestamp {
        Timestamp::parse_iso(text).unwrap()
    }

    #[test]
    fn every_printed_form_of_a_time_is_accepted() {
        let expected = Ok(RestoreTime::At(time("2026-05-01T10:00:00Z")));
        for text in [
            "2026-05-01T10:00:00Z",
            "2026-05-01T10:00:00.000Z",
            "2026-05-01T10:00:00.0000000Z",
            "2026-05-01T10:00:00.000000Z",
            "2026-05-01 10:00:00.000",
            "2026-05-01 12:00:00+02:00",
        ] {
            assert_eq!(restore_time(text), expected, "{text}");
        }
    }

    #[test]
    fn a_time_that_may_be_local_is_refused() {
        for text in [
            "2026-05-01T10:00:00",
            "2026-05-01T10:00:00.000",
            "2026-05-01 10:00:00",
            "10:00:00",
        ] {
            assert!(restore_time(text).unwrap_err().contains("zone"), "{text}");
        }
    }

    #[test]
    fn a_time_of_day_is_never_in_the_future() {
        let now = time("2026-05-01T10:00:00Z");
        for (text, expected) in [
            ("10:00:00.000", "2026-05-01T10:00:00Z"),
            ("10:00:00.001", "2026-04-30T10:00:00.001Z"),
        ] {
            assert_eq!(piped_time(text, now), Some(time(expected)));
        }
    }
}
