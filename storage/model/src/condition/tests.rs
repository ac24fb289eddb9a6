use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::json;

use super::*;
use crate::limits::{MAX_CONDITION_DEPTH, MAX_CONDITION_TEXT_BYTES};
use crate::routing::Sample;

fn sample() -> Sample {
    let body = json!({
        "t": 21.5, "name": "pump", "on": true, "off": false, "none": null,
        "at": "2026-05-01T10:00:00Z", "s": "50", "marks": ["a", "b"], "pos": {"x": 1, "y": -2},
        "runs": [{"id": "r1", "ms": 40}, {"id": "r2", "ms": 30}],
    });
    with_body(&body)
}

fn with_body(body: &Json) -> Sample {
    let owned = |pairs: &[(&str, &str)]| {
        let pairs = pairs.iter();
        pairs
            .map(|(name, value)| (name.to_string(), value.to_string()))
            .collect()
    };
    let system = [
        ("contentType", "application/json"),
        ("contentEncoding", "utf-8"),
        ("connectionDeviceId", "dev-1"),
        ("enqueuedTime", "2026-05-01T10:00:01.0000000Z"),
    ];
    let application = [("lane", "fast"), ("prio", "7"), ("Urgent", "true")];
    Sample::new(&body.to_string(), owned(&application), owned(&system))
}

fn twin() -> Json {
    json!({
        "tags": {"level": "2", "site": {"hall": "B"}},
        "properties": {"desired": {"every": "5m", "limit": 20}, "reported": {"battery": 55}},
    })
}

fn result(condition: &str, sample: &Sample) -> &'static str {
    match Condition::parse(condition).map(|parsed| parsed.evaluate(sample, &twin())) {
        Ok(Truth::True) => "T",
        Ok(Truth::False) => "F",
        Ok(Truth::Undefined) => "U",
        Err(_) => "E",
    }
}

#[test]
fn every_test_vector_evaluates_to_its_expected_result() {
    let vectors = include_str!("vectors.txt").lines();
    let vectors: Vec<_> = vectors.filter(|line| !line.starts_with('#')).collect();
    assert!(vectors.len() > 100);
    for vector in vectors {
        let (expected, condition) = vector.split_once(' ').unwrap();
        assert_eq!(result(condition, &sample()), expected, "{condition}");
    }
}

#[test]
fn an_empty_condition_is_true() {
    for empty in ["", " \r\n", "\u{feff}", "/* all */"] {
        assert_eq!(result(empty, &sample()), "T", "{empty:?}");
    }
}

#[test]
fn an_error_has_its_cause_and_position() {
    let cases = [
        ("lane == 'x'", "line 1, column 6: write = for =="),
        (
            "ä = 'x' AND\n  lenght(a) = 1",
            "line 2, column 3: there is no function lenght, did you mean length?",
        ),
        (
            "lane IN ['x']",
            "line 1, column 6: there is no operator IN: write a = 'x' OR a = 'y'",
        ),
        (
            "lane = ‘x’",
            "line 1, column 8: write a straight quote for ‘",
        ),
        (
            "(lane = 'x'",
            "line 1, column 12: expected ), but the condition ends",
        ),
        (
            "length(a, 1) = 1",
            "line 1, column 1: length takes one argument, not 2",
        ),
        (
            "prio > 7",
            "line 1, column 1: text cannot be compared with a number; did you mean $body.prio? \
             A name without $ is a message property; properties are always text, and as_number converts them",
        ),
        (
            "$body.t > tags.limit + 1",
            "line 1, column 11: tags.limit is text, but a number is needed here; did you mean $twin.tags.limit? \
             A name without $ is a message property; properties are always text, and as_number converts them",
        ),
        (
            ".prio > 7",
            "line 1, column 1: text cannot be compared with a number; did you mean $body.prio?",
        ),
        (
            "7 < $messageId",
            "line 1, column 1: a number cannot be compared with text; \
             properties are always text, and as_number converts them",
        ),
    ];
    for (condition, error) in cases {
        assert_eq!(Condition::parse(condition).unwrap_err().to_string(), error);
    }
}

#[test]
fn length_depth_and_string_size_limits_are_enforced() {
    let padded = |bytes: usize| format!("true{}", " ".repeat(bytes - 4));
    assert_eq!(result(&padded(MAX_CONDITION_BYTES), &sample()), "T");
    assert_eq!(result(&padded(MAX_CONDITION_BYTES + 1), &sample()), "E");

    let nested = |depth| format!("{}true{}", "(".repeat(depth), ")".repeat(depth));
    assert_eq!(result(&nested(MAX_CONDITION_DEPTH), &sample()), "T");
    assert_eq!(result(&nested(MAX_CONDITION_DEPTH + 1), &sample()), "E");
    assert_eq!(
        result(&format!("{}1 = 1001", "1 + ".repeat(1000)), &sample()),
        "T"
    );

    let long = with_body(&json!({"a": "x".repeat(MAX_CONDITION_TEXT_BYTES - 1)}));
    assert_eq!(result("is_string($body.a || 'y')", &long), "T");
    assert_eq!(result("is_string($body.a || 'yz')", &long), "F");
}

#[test]
fn a_condition_over_its_work_budget_is_undefined() {
    let long = with_body(&json!({"a": "x".repeat(MAX_CONDITION_WORK_BYTES / 32)}));
    let reads = |times| vec!["length($body.a) > 0"; times].join(" AND ");
    assert_eq!(result(&reads(31), &long), "T");
    assert_eq!(result(&reads(32), &long), "U");
    let joined = vec!["upper($body.a)"; 200].join(",");
    assert_eq!(result(&format!("is_defined(concat({joined}))"), &long), "U");
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn arbitrary_text_is_evaluated_or_refused_with_a_valid_position(
        text in r#"(\$body|\$twin\.tags|substring|NOT|OR|\\u|/\*|ä|1|[ .,()\[\]{}$'"\\=<!|?*+-]){0,12}"#,
    ) {
        match Condition::parse(&text) {
            Ok(condition) => drop(condition.evaluate(&sample(), &twin())),
            Err(error) => prop_assert!(error.end.column <= text.chars().count() + 1),
        }
    }
}
