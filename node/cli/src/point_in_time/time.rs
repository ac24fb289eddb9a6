//! Parses the time to restore.

use roost::archive::RestoreTime;

/// Parses `--at`.
pub(super) fn restore_time(text: &str) -> Result<RestoreTime, String> {
    if text == "latest" {
        return Ok(RestoreTime::Latest);
    }
    crate::time::time(text)
        .map(RestoreTime::At)
        .map_err(|error| format!("{error}; latest is also accepted"))
}

#[cfg(test)]
mod tests {
    use roost_model::Timestamp;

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
}
