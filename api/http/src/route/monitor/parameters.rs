//! The query parameters that the feed and the merged event stream share.

use std::collections::BTreeSet;
use std::num::NonZeroU32;
use std::time::Duration;

use roost_model::{DeviceId, Timestamp};
use roost_monitor::Start;

use crate::call::Call;
use crate::error::ApiError;
use crate::query::Query;

const DEFAULT_MAX: u64 = 100;
const MAX_RECORDS: u64 = 1000;
const MAX_WAIT_SECONDS: u64 = 60;
const MAX_RATE: u64 = 10_000;
const MAX_DEVICES: usize = 100;
const MAX_TEXT_BYTES: usize = 256;

/// The checked parameters.
#[derive(Debug)]
pub(super) struct Parameters {
    pub(super) devices: BTreeSet<DeviceId>,
    pub(super) text: Option<String>,
    pub(super) start: Start,
    pub(super) rate: Option<NonZeroU32>,
    /// The maximum number of records per page.
    pub(super) max: usize,
    /// How long a page waits for its first record.
    pub(super) wait: Duration,
}

impl Parameters {
    /// Errors: ArgumentInvalid, naming the parameter.
    pub(super) fn of(call: &Call) -> Result<Self, ApiError> {
        let last_id = call.headers().get("last-event-id");
        let last_id = last_id.map(|id| String::from_utf8_lossy(id.as_bytes()));
        Parameters::parse(&call.query, last_id.as_deref())
    }

    fn parse(query: &Query, last_event_id: Option<&str>) -> Result<Self, ApiError> {
        let devices = query.all("device").map(DeviceId::parse);
        let devices: Result<BTreeSet<_>, _> = devices.collect();
        let devices = devices.map_err(|error| ApiError::invalid(error.to_string()))?;
        if devices.len() > MAX_DEVICES {
            let count = devices.len();
            return Err(ApiError::invalid(format!(
                "device is given {count} times: must be at most {MAX_DEVICES}"
            )));
        }
        let text = query.get("text")?.filter(|text| !text.is_empty());
        if text.is_some_and(|text| text.len() > MAX_TEXT_BYTES) {
            return Err(ApiError::invalid(format!(
                "text is too long: must be at most {MAX_TEXT_BYTES} bytes"
            )));
        }
        let start = match (start(query)?, last_event_id) {
            (_, Some(id)) => Start::Cursor(id.parse()?),
            (start, None) => start,
        };
        let default_max = match start {
            Start::Last(count) => count as u64,
            _ => DEFAULT_MAX,
        };
        Ok(Parameters {
            devices,
            text: text.map(str::to_owned),
            start,
            rate: NonZeroU32::new(query.number("rate", 1..=MAX_RATE, 0)? as u32),
            max: query.number("max", 1..=MAX_RECORDS, default_max)? as usize,
            wait: Duration::from_secs(query.number("wait", 0..=MAX_WAIT_SECONDS, 0)?),
        })
    }
}

/// Parses the start position. A cursor overrides `from` and `last`, so a client can append it to its original query.
fn start(query: &Query) -> Result<Start, ApiError> {
    let start = match (
        query.get("from")?,
        query.number("last", 1..=MAX_RECORDS, 0)?,
    ) {
        (None, 0) => Start::Latest,
        (None, count) => Start::Last(count as usize),
        (Some(word), 0) if word.eq_ignore_ascii_case("latest") => Start::Latest,
        (Some(word), 0) if word.eq_ignore_ascii_case("earliest") => Start::Earliest,
        (Some(time), 0) => Start::After(Timestamp::parse_iso(time).map_err(|_| {
            ApiError::unknown_value("from", time, &["latest", "earliest", "a time in ISO 8601"])
        })?),
        (Some(_), _) => {
            return Err(ApiError::invalid("from and last cannot be used together"));
        }
    };
    match query.get("cursor")? {
        Some(cursor) => Ok(Start::Cursor(cursor.parse()?)),
        None => Ok(start),
    }
}

/// Finds a value by its name, case-insensitively.
///
/// Errors: ArgumentInvalid, listing the valid names.
pub(super) fn parse_by_name<T: Copy>(
    parameter: &str,
    given: &str,
    values: &[T],
    name: impl Fn(T) -> String,
) -> Result<T, ApiError> {
    let names: Vec<String> = values.iter().map(|value| name(*value)).collect();
    let found = names
        .iter()
        .position(|name| name.eq_ignore_ascii_case(given));
    found.map(|index| values[index]).ok_or_else(|| {
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        ApiError::unknown_value(parameter, given, &names)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(query: &str, last_event_id: Option<&str>) -> Result<Parameters, ApiError> {
        Parameters::parse(&Query::parse(query).unwrap(), last_event_id)
    }

    #[test]
    fn last_event_id_overrides_cursor_which_overrides_last() {
        let cursor = |text: &str| Start::Cursor(text.parse().unwrap());
        let start = |query, id| parse(query, id).unwrap().start;
        assert_eq!(start("", None), Start::Latest);
        assert_eq!(start("last=5", None), Start::Last(5));
        assert_eq!(start("last=5&cursor=0:1", None), cursor("0:1"));
        assert_eq!(start("last=5&cursor=0:1", Some("0:2")), cursor("0:2"));
    }

    #[test]
    fn the_text_parameter_is_form_decoded() {
        let text = parse("text=a+b%2Bc%20d", None).unwrap().text;
        assert_eq!(text.as_deref(), Some("a b+c d"));
    }
}
