//! Parses a reader's start position from its source filter.
//!
//! ```text
//! apache.org:selector-filter:string → amqp.annotation.x-opt-offset > '-1'
//!                                     amqp.annotation.x-opt-sequence-number >= '5'
//!                                     amqp.annotation.x-opt-enqueued-time > '1700000000000'
//! ```
//!
//! Blanks and quotes are optional: .NET writes `> 5`, Rust `>'5'`. Source: azure-sdk-for-net,
//! `AmqpFilter.cs`; azure-sdk-for-rust, `consumer/mod.rs` (`start_expression`).

use roost_actors::client::ReadFrom;
use roost_model::{SequenceNumber, Timestamp, shorten};

use crate::codec::{Map, Value};

/// A selector that cannot be applied.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidSelector {
    #[error(
        "invalid position {0:?} in the filter of type {SELECTOR}: it must be \
         amqp.annotation.x-opt-offset, x-opt-sequence-number or x-opt-enqueued-time, > or >=, and \
         a number or @latest"
    )]
    Position(String),
    #[error("the filters of type {SELECTOR} name different positions: send only one")]
    Conflict,
}

/// Maximum number of characters of a filter quoted in an error.
const MAX_QUOTED_BYTES: usize = 200;

/// The symbolic descriptor of a selector, which the Event Hubs clients also use as its key.
const SELECTOR: &str = "apache.org:selector-filter:string";
/// The numeric descriptor of a selector.
const SELECTOR_CODE: u64 = 0x0000_468C_0000_0004;
const ANNOTATION: &str = "amqp.annotation.";

/// Returns the start position. Defaults to the oldest event. Filters that are not selectors are ignored.
///
/// # Errors
/// [`InvalidSelector`]
pub(crate) fn start(filter: Option<&Map>) -> Result<ReadFrom, InvalidSelector> {
    let entries = filter.into_iter().flat_map(|filter| &filter.0);
    let mut start = None;
    for selector in entries.filter_map(|(key, value)| selector_of(key, value)) {
        let position = position(selector)?;
        if *start.get_or_insert(position) != position {
            return Err(InvalidSelector::Conflict);
        }
    }
    Ok(start.unwrap_or(ReadFrom::Earliest))
}

/// Returns the expression of a filter that is a selector. The descriptor gives a filter's type, and the client chooses
/// the key [3.5.8]: Qpid JMS and rhea write `jms-selector`, and Proton writes `selector`.
fn selector_of<'a>(key: &Value, value: &'a Value) -> Option<&'a Value> {
    let has_usual_key = key.as_text() == Some(SELECTOR);
    let Value::Described(described) = value else {
        return has_usual_key.then_some(value);
    };
    let descriptor = &described.descriptor;
    let is_selector =
        descriptor.as_text() == Some(SELECTOR) || *descriptor == Value::Ulong(SELECTOR_CODE);
    // In JMS, an empty selector is the same as none.
    let is_empty = described.value == Value::Null || described.value.as_text() == Some("");
    (has_usual_key || (is_selector && !is_empty)).then_some(&described.value)
}

fn position(selector: &Value) -> Result<ReadFrom, InvalidSelector> {
    let text = match selector {
        Value::Binary(bytes) => std::str::from_utf8(bytes).ok(),
        value => value.as_text(),
    };
    let text = text.unwrap_or_default();
    parse(text).ok_or_else(|| InvalidSelector::Position(shorten(text, MAX_QUOTED_BYTES).to_owned()))
}

fn parse(text: &str) -> Option<ReadFrom> {
    let (name, rest) = text.trim().strip_prefix(ANNOTATION)?.split_once('>')?;
    let (inclusive, value) = match rest.strip_prefix('=') {
        Some(value) => (true, value),
        None => (false, rest),
    };
    let value = value.trim().trim_matches('\'').trim();
    match name.trim() {
        "x-opt-offset" if value == "@latest" => Some(ReadFrom::Latest),
        "x-opt-offset" => sequence(value, inclusive),
        "x-opt-sequence-number" => sequence(without_segment(value), inclusive),
        "x-opt-enqueued-time" | "x-opt-enqueuedtimeutc" => time(value, inclusive),
        _ => None,
    }
}

/// Strips the `{replication segment}:` prefix, which .NET writes even if the segment is empty.
fn without_segment(value: &str) -> &str {
    value.split_once(':').map_or(value, |(_, number)| number)
}

/// Parses an integer, saturating on overflow.
fn number(value: &str) -> Option<i64> {
    let digits = value.strip_prefix('-').unwrap_or(value);
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    let saturated = if value.starts_with('-') {
        i64::MIN
    } else {
        i64::MAX
    };
    is_number.then(|| value.parse().unwrap_or(saturated))
}

fn sequence(value: &str, inclusive: bool) -> Option<ReadFrom> {
    let Ok(number) = u64::try_from(number(value)?) else {
        return Some(ReadFrom::Earliest);
    };
    let number = SequenceNumber(number);
    Some(if inclusive {
        ReadFrom::Sequence(number)
    } else {
        ReadFrom::After(number)
    })
}

fn time(value: &str, inclusive: bool) -> Option<ReadFrom> {
    let milliseconds = u64::try_from(number(value)?).unwrap_or(0);
    let after = milliseconds.saturating_sub(u64::from(inclusive));
    Some(ReadFrom::EnqueuedAfter(Timestamp(after)))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::prelude::*;

    use super::*;
    use crate::codec::{Described, Symbol};

    /// Python `_utils.py`, Java `EventHubReactorSession.java`, JavaScript `eventPosition.ts` and Go
    /// `partition_client.go` quote the value; .NET `AmqpFilter.cs` and the command-line tools do not.
    #[test]
    fn the_selector_syntax_of_every_sdk_is_parsed() {
        let after = |number| ReadFrom::After(SequenceNumber(number));
        let from = |number| ReadFrom::Sequence(SequenceNumber(number));
        let time = |at| ReadFrom::EnqueuedAfter(Timestamp(at));
        for (text, expected) in [
            ("x-opt-offset > '-1'", ReadFrom::Earliest),
            ("x-opt-offset > -1", ReadFrom::Earliest),
            ("x-opt-offset >= '-1'", ReadFrom::Earliest),
            ("x-opt-offset > '@latest'", ReadFrom::Latest),
            ("x-opt-offset >= '@latest'", ReadFrom::Latest),
            ("x-opt-offset > @latest", ReadFrom::Latest),
            ("x-opt-offset > '5'", after(5)),
            ("x-opt-offset > 5", after(5)),
            ("x-opt-offset >'5'", after(5)),
            ("x-opt-offset >= '5'", from(5)),
            ("x-opt-offset >='5'", from(5)),
            (
                "x-opt-offset > '99999999999999999999'",
                after(i64::MAX.unsigned_abs()),
            ),
            ("x-opt-sequence-number > '5'", after(5)),
            ("x-opt-sequence-number >= 5", from(5)),
            ("x-opt-sequence-number > :5", after(5)),
            ("x-opt-sequence-number >= 2:5", from(5)),
            ("x-opt-sequence-number > '-1'", ReadFrom::Earliest),
            (
                "x-opt-enqueued-time > '1700000000000'",
                time(1_700_000_000_000),
            ),
            (
                "x-opt-enqueued-time > 1700000000000",
                time(1_700_000_000_000),
            ),
            (
                "x-opt-enqueued-time >='1700000000000'",
                time(1_699_999_999_999),
            ),
            (
                "x-opt-enqueuedtimeutc > 1700000000000",
                time(1_700_000_000_000),
            ),
            // .NET's DateTimeOffset.MinValue.
            ("x-opt-enqueued-time > -62135596800000", time(0)),
        ] {
            let parsed = parse(&format!("amqp.annotation.{text}"));
            assert_eq!(parsed, Some(expected), "{text}");
        }
    }

    #[test]
    fn an_invalid_filter_is_quoted_in_the_error() {
        for text in [
            "",
            "x-opt-offset > '5'",
            "amqp.annotation.x-opt-offset < '5'",
            "amqp.annotation.x-opt-offset > ''",
            "amqp.annotation.x-opt-offset > 'latest'",
            "amqp.annotation.x-opt-offset > '1:2:3'",
            "amqp.annotation.x-opt-enqueued-time > 'yesterday'",
            "amqp.annotation.x-opt-partition-key > '5'",
        ] {
            let filter = Map::new().symbol(SELECTOR, text);
            let refused = start(Some(&filter)).unwrap_err();
            assert!(
                refused.to_string().contains(&format!("{text:?}")),
                "{refused}"
            );
        }
    }

    #[test]
    fn a_filter_may_be_described_binary_or_absent() {
        let described = Described {
            descriptor: Value::Symbol(Symbol::constant(SELECTOR)),
            value: "amqp.annotation.x-opt-offset > '@latest'".into(),
        };
        let filter = Map::new().symbol(SELECTOR, described);
        assert_eq!(start(Some(&filter)), Ok(ReadFrom::Latest));
        assert_eq!(start(None), Ok(ReadFrom::Earliest));
        let bytes = Bytes::from_static(b"amqp.annotation.x-opt-offset > '@latest'");
        let filter = Map::new().symbol(SELECTOR, bytes);
        assert_eq!(start(Some(&filter)), Ok(ReadFrom::Latest));
        let wrong = Map::new().symbol(SELECTOR, 5_i32);
        assert!(start(Some(&wrong)).is_err());
    }

    fn described(descriptor: Value, text: &str) -> Described {
        let value = text.to_owned().into();
        Described { descriptor, value }
    }

    #[test]
    fn a_selector_is_found_by_its_descriptor_under_any_key() {
        let symbol = Value::Symbol(Symbol::constant(SELECTOR));
        for descriptor in [Value::Ulong(SELECTOR_CODE), symbol] {
            let start_at = |text| {
                let filter = Map::new()
                    .symbol("other", "x")
                    .symbol("jms-selector", described(descriptor.clone(), text));
                start(Some(&filter))
            };
            let after = ReadFrom::After(SequenceNumber(5));
            assert_eq!(start_at("amqp.annotation.x-opt-offset > '5'"), Ok(after));
            assert_eq!(start_at(""), Ok(ReadFrom::Earliest));
            let refused = InvalidSelector::Position("color = 'red'".into());
            assert_eq!(start_at("color = 'red'"), Err(refused));
        }
    }

    #[test]
    fn filters_that_are_not_selectors_are_ignored() {
        let latest = "amqp.annotation.x-opt-offset > '@latest'";
        let no_local = Value::Ulong(SELECTOR_CODE - 1);
        let filter = Map::new()
            .symbol("no-local", described(no_local, latest))
            .symbol("jms-selector", latest);
        assert_eq!(start(Some(&filter)), Ok(ReadFrom::Earliest));
    }

    #[test]
    fn several_selectors_must_agree() {
        let latest = "amqp.annotation.x-opt-offset > '@latest'";
        let beside_latest = |text| {
            let filter = Map::new()
                .symbol(SELECTOR, latest)
                .symbol("selector", described(Value::Ulong(SELECTOR_CODE), text));
            start(Some(&filter))
        };
        assert_eq!(beside_latest(latest), Ok(ReadFrom::Latest));
        let other = "amqp.annotation.x-opt-offset > '5'";
        assert_eq!(beside_latest(other), Err(InvalidSelector::Conflict));
    }

    proptest! {
        #[test]
        fn parsing_never_panics(text in "(amqp.annotation.|x-opt-offset|[>=' 0-9@-])*") {
            let _ = parse(&text);
        }
    }
}
