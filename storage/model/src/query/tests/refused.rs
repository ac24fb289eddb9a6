//! Invalid queries, and the positions of their errors.

use proptest::prelude::*;

use super::generate::query;
use crate::limits::{MAX_QUERY_CHARS, MAX_QUERY_DEPTH};
use crate::query::{Program, Query, QueryError};

fn parse_error(text: &str) -> QueryError {
    Query::parse_any_names(text).expect_err(text)
}

#[test]
fn errors_point_at_the_offending_character() {
    // `^` marks the error position and is removed before parsing.
    for (marked, message) in [
        ("^", "expected SELECT, found the end"),
        ("^INSERT", "expected SELECT, found INSERT"),
        ("SELECT * ^FORM devices", "expected FROM, found FORM"),
        (
            "SELECT * FROM ^twins",
            "expected devices or devices.modules, found twins",
        ),
        (
            "SELECT * FROM devices.^things",
            "expected modules or jobs, found things",
        ),
        (
            "SELECT * FROM devices.^job",
            "expected modules or jobs, found job",
        ),
        (
            "SELECT * FROM devices WHERE tags.a =^",
            "expected a path, a constant or a function, found the end",
        ),
        (
            "SELECT * FROM devices WHERE tags.a = ^1st",
            "a number cannot contain this character",
        ),
        (
            "SELECT * FROM devices WHERE tags.^-a = 2",
            "expected a name, found -",
        ),
        (
            "SELECT * FROM devices WHERE a = ^'open",
            "unterminated string",
        ),
        (
            "SELECT * FROM devices WHERE a = 'x^\\n'",
            "an escape must be \\', \\\", \\\\ or \\u and four hexadecimal digits",
        ),
        (
            "SELECT * FROM devices WHERE a = '^\\ud800x'",
            "unpaired UTF-16 surrogate",
        ),
        ("SELECT * FROM devices WHERE a ^; b", "unexpected character"),
        (
            "SELECT * FROM devices WHERE tags.^[[a = 1",
            "this [[ is never closed by ]]",
        ),
        (
            "SELECT * FROM devices WHERE tags.[[^]] = 1",
            "expected a name between [[ and ]]",
        ),
        (
            "SELECT * FROM devices WHERE a = ^1e999",
            "this number is too large",
        ),
        (
            "SELECT * FROM devices WHERE (a = 1^",
            "expected ), found the end",
        ),
        (
            "SELECT * FROM devices WHERE a = 1 ^)",
            "expected the end of the query, found )",
        ),
        (
            "SELECT * FROM devices WHERE a IN ^(1, 2)",
            "expected [, found (",
        ),
        (
            "SELECT * FROM devices WHERE a IN [1, ^b]",
            "expected a constant, found b",
        ),
        (
            "SELECT * FROM devices WHERE ^group = 1",
            "expected a path; a name like group must be enclosed in [[ ]]",
        ),
        (
            "SELECT * FROM devices WHERE ^STARTS_WITH(a, 'b')",
            "there is no function STARTS_WITH; in twin queries, use startswith",
        ),
        (
            "SELECT * FROM devices WHERE ^foo(a)",
            "there is no function foo",
        ),
        (
            "SELECT * FROM devices WHERE ^COUNT() > 1",
            "COUNT is allowed only in the SELECT clause",
        ),
        (
            "SELECT * FROM devices WHERE is_defined(^1)",
            "expected a path, found 1",
        ),
        (
            "SELECT * FROM devices WHERE a LIKE ^b",
            "expected a pattern in quotes, found b",
        ),
        (
            "SELECT * FROM devices WHERE a LIKE ^'b!' ESCAPE '!'",
            "the pattern ends in its escape character",
        ),
        (
            "SELECT * FROM devices WHERE a LIKE 'b' ESCAPE ^'!!'",
            "the escape must be one character",
        ),
        (
            "SELECT TOP ^x * FROM devices",
            "expected a whole number of rows, found x",
        ),
        (
            "SELECT ^length(a) FROM devices",
            "expected COUNT, AVG, SUM, MIN, MAX or a path, found length",
        ),
        (
            "SELECT tags.a, ^properties.desired.a FROM devices",
            "two columns are named a; give one a name with AS",
        ),
        (
            "SELECT ^tags.a, COUNT() FROM devices",
            "tags.a must appear in GROUP BY or in an aggregate",
        ),
        (
            "SELECT ^* FROM devices GROUP BY tags.a",
            "* can't be grouped",
        ),
        (
            "SELECT COUNT() AS n FROM devices GROUP BY tags.a ORDER BY n, ^tags.b",
            "tags.b must be a selected column or appear in GROUP BY",
        ),
    ] {
        let text = marked.replacen('^', "", 1);
        let error = parse_error(&text);
        assert_eq!(error.message, message, "{marked}");
        let at = marked[..marked.find('^').unwrap_or(0)].chars().count();
        // An error in a number points at the offending character.
        let shift = if message.starts_with("a number") {
            1
        } else {
            0
        };
        assert_eq!(
            error.offset,
            at + shift,
            "{marked}: {}",
            error.render(&text)
        );
    }
}

#[test]
fn an_unknown_field_is_refused_with_a_suggestion() {
    for (marked, message) in [
        (
            "SELECT * FROM devices WHERE ^lastActivtyTime < 'x'",
            "a twin has no lastActivtyTime; did you mean lastActivityTime?",
        ),
        (
            "SELECT ^Device_Id FROM devices",
            "a twin has no Device_Id; did you mean deviceId?",
        ),
        (
            "SELECT * FROM devices WHERE is_defined(^property.reported.a)",
            "a twin has no property; did you mean properties?",
        ),
        (
            "SELECT COUNT() FROM devices GROUP BY ^site",
            "a twin has no site at the top level; a tag is written tags.site, and text 'site'",
        ),
        (
            "SELECT tags.a AS n FROM devices ORDER BY ^m",
            "a twin has no m at the top level; a tag is written tags.m, and text 'm'",
        ),
        (
            "SELECT * FROM devices WHERE properties.^[[desird]].a = 1",
            "properties has no desird; did you mean desired?",
        ),
        (
            "SELECT * FROM devices WHERE properties.^level = 1",
            "properties has no level, only desired and reported",
        ),
        (
            "SELECT * FROM devices WHERE deviceId.^x = 1",
            "deviceId has no subfields",
        ),
        (
            "SELECT * FROM devices WHERE capabilities.iotEdge.^x = 1",
            "iotEdge has no subfields",
        ),
    ] {
        let text = marked.replacen('^', "", 1);
        let error = Query::parse(&text).expect_err(&text);
        assert_eq!(error.message, message, "{marked}");
        let brackets = if message.contains("desird") { 2 } else { 0 };
        let at = marked.find('^').unwrap() + brackets;
        assert_eq!(error.offset, at, "{marked}: {}", error.render(&text));
    }
}

#[test]
fn the_query_length_limit_is_enforced() {
    let query = |length: usize| {
        let start = "SELECT * FROM devices WHERE tags.a = '";
        format!("{start}{}'", "\u{e4}".repeat(length - start.len() - 1))
    };
    assert!(Query::parse_any_names(&query(MAX_QUERY_CHARS)).is_ok());
    let error = parse_error(&query(MAX_QUERY_CHARS + 1));
    assert_eq!(error.offset, MAX_QUERY_CHARS);
    assert_eq!(error.message, "a query has at most 8192 characters");
}

#[test]
fn the_nesting_depth_limit_is_enforced() {
    let wrapped = |open: &str, close: &str, levels: usize| {
        let open = open.repeat(levels);
        let close = close.repeat(levels);
        format!("SELECT * FROM devices WHERE {open}a{close}")
    };
    // The condition and the path each count as one nesting level.
    assert!(Query::parse_any_names(&wrapped("(", ")", MAX_QUERY_DEPTH - 1)).is_ok());
    assert!(Query::parse_any_names(&wrapped("NOT ", "", MAX_QUERY_DEPTH - 1)).is_ok());
    for (open, close) in [("(", ")"), ("NOT ", ""), ("- ", ""), ("is_null(", ")")] {
        let error = parse_error(&wrapped(open, close, MAX_QUERY_DEPTH));
        assert_eq!(error.message, "at most 64 expressions can be nested");
    }
    let chain = |terms: usize| wrapped("1 + ", "", terms);
    assert!(Query::parse_any_names(&chain(MAX_QUERY_DEPTH - 1)).is_ok());
    parse_error(&chain(MAX_QUERY_DEPTH));
    parse_error(&format!(
        "SELECT * FROM devices WHERE a IN {}",
        "[ ".repeat(500)
    ));
}

#[test]
fn a_long_and_chain_does_not_exceed_the_depth_limit() {
    let text = format!("SELECT * FROM devices WHERE a{}", " AND a".repeat(1000));
    assert!(Query::parse_any_names(&text).is_ok());
}

#[test]
fn column_and_key_limits_are_enforced() {
    let columns = |count: usize| {
        let names: Vec<_> = (0..count).map(|index| format!("a{index}")).collect();
        names.join(", ")
    };
    assert!(Query::parse_any_names(&format!("SELECT {} FROM devices", columns(100))).is_ok());
    parse_error(&format!("SELECT {} FROM devices", columns(101)));
    let order = |count| format!("SELECT * FROM devices ORDER BY {}", columns(count));
    assert!(Query::parse_any_names(&order(8)).is_ok());
    assert_eq!(
        parse_error(&order(9)).message,
        "a query has at most 8 keys to order by"
    );
    let group = |count| format!("SELECT COUNT() FROM devices GROUP BY {}", columns(count));
    assert!(Query::parse_any_names(&group(8)).is_ok());
    parse_error(&group(9));
}

proptest! {
    #[test]
    fn arbitrary_text_never_panics(text in "\\PC{0,60}") {
        if let Err(error) = Query::parse_any_names(&text) {
            let _ = error.render(&text);
        }
    }

    #[test]
    fn arbitrary_tokens_never_panic(
        words in prop::collection::vec(prop::sample::select(vec![
            "SELECT", "*", "FROM", "devices", "WHERE", "a", ".", ",", "(", ")", "[", "]", "[[", "]]", "'x'",
            "'", "\\", "1", "0x", "-", "=", "AND", "NOT", "IN", "LIKE", "ESCAPE", "GROUP", "ORDER", "BY", "TOP",
            "COUNT", "is_defined", "AS", "\u{e4}", "\n",
        ]), 0..25),
        separator in "[ ]?",
    ) {
        let text = words.join(&separator);
        if let Err(error) = Query::parse_any_names(&text) {
            let _ = error.render(&text);
        }
    }

    #[test]
    fn a_truncated_query_never_panics(query in query(), length in 0usize..200) {
        let text: String = query.to_string().chars().take(length).collect();
        if let Ok(query) = Query::parse_any_names(&text) {
            let _ = Program::compile(&query);
        }
    }
}
