//! The values of expressions.

use proptest::prelude::*;
use serde_json::{Value as Json, json};

use super::generate::{condition, name, number};
use super::reference::reference_eval;
use crate::query::eval::eval;
use crate::query::{Elements, Expr, Number, Path, Query, Value};

fn lookup_value<'v>(document: &'v Json, path: &Path) -> Value<'v> {
    let mut names = path.names().iter();
    let found = names.try_fold(document, |value, name| value.as_object()?.get(name));
    found.map_or(Value::Undefined, value)
}

fn value(json: &Json) -> Value<'_> {
    match json {
        Json::Null => Value::Null,
        Json::Bool(value) => Value::Bool(*value),
        Json::Number(number) => Value::Number(match number.as_i64() {
            Some(value) => Number::Int(value),
            None => Number::Float(number.as_f64().unwrap()),
        }),
        Json::String(text) => Value::Text(text.as_str().into()),
        Json::Array(list) => Value::List(Elements::Values(list.iter().map(value).collect())),
        Json::Object(_) => Value::Object,
    }
}

fn eval_condition(condition: &str, document: &Json) -> Option<bool> {
    let text = format!("SELECT * FROM devices WHERE {condition}");
    let query =
        Query::parse_any_names(&text).unwrap_or_else(|error| panic!("{}", error.render(&text)));
    eval(&query.filter.unwrap(), &|path| lookup_value(document, path)).as_bool()
}

#[test]
fn an_invalid_comparison_is_undefined() {
    let document = json!({"n": 1, "t": "1", "o": {}, "l": [1], "z": null, "b": true});
    for condition in [
        "n = '1'",
        "n != '1'",
        "n < t",
        "o = o",
        "l = l",
        "o != 1",
        "missing = 1",
        "missing != 1",
        "missing = undefined",
        "z = 1",
        "z < 0",
        "t + 1 = 2",
        "n / 0 = 0",
        "startswith(n, '1')",
        "n LIKE '1'",
        "missing IN [undefined]",
        "o NIN [1]",
        "NOT n",
        "NOT missing",
        "n = 1 AND t",
        "n = 2 OR missing",
        "l IN [ [1] ]",
        "array_contains(n, 1)",
        "array_contains(missing, 1)",
        "array_contains(l, o)",
        "NOT array_contains(missing, 1)",
    ] {
        assert_eq!(eval_condition(condition, &document), None, "{condition}");
    }
}

#[test]
fn matching_conditions_are_true() {
    let document = json!({"n": 5, "f": 2.5, "t": "north-7", "z": null, "b": false, "o": {"in": 1},
        "l": [1, 2, "x", [3]]});
    for condition in [
        "n = 5",
        "n = 5.0",
        "n <> 4",
        "n >= 5 AND n <= 5",
        "f * 2 = n",
        "n % 2 = 1",
        "n | 2 = 7",
        "-n = -5",
        "z = null",
        "b = false",
        "b < true",
        "t > 'north'",
        "startswith(t, 'north')",
        "endswith(t, '-7')",
        "array_contains(l, 'x')",
        "NOT ARRAY_CONTAINS(l, 'y') AND array_contains(l, 2.0)",
        "array_contains(['north-7', 'south'], t)",
        "t LIKE 'n%-_'",
        "n IN [1, 'x', 5]",
        "n NIN ['5', 6]",
        "is_defined(o.in)",
        "NOT is_defined(o.out)",
        "is_null(z)",
        "is_bool(b)",
        "is_number(f)",
        "is_string(t)",
        "is_object(o)",
        "is_primitive(z)",
        "NOT is_primitive(o)",
        "NOT is_number(missing)",
        "missing = 1 OR n = 5",
        "NOT (missing = 1 AND n = 4)",
        "t = 'north-\\u0037'",
    ] {
        assert_eq!(
            eval_condition(condition, &document),
            Some(true),
            "{condition}"
        );
    }
}

#[test]
fn logical_operators_can_override_undefined_terms() {
    let document = json!({"n": 1});
    assert_eq!(eval_condition("missing AND n = 2", &document), Some(false));
    assert_eq!(eval_condition("n = 2 AND missing", &document), Some(false));
    assert_eq!(eval_condition("missing OR n = 1", &document), Some(true));
    assert_eq!(eval_condition("NOT (n AND n = 2)", &document), Some(true));
}

fn documents() -> impl Strategy<Value = Json> {
    let leaf = prop_oneof![
        Just(Json::Null),
        any::<bool>().prop_map(Json::Bool),
        number().prop_map(|number| match number {
            Number::Int(value) => Json::from(value),
            Number::Float(value) => Json::from(value),
        }),
        "[ab]{0,3}".prop_map(Json::String),
    ];
    let tree = leaf.prop_recursive(3, 24, 5, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..3).prop_map(Json::Array),
            prop::collection::hash_map(name(), inner, 0..5)
                .prop_map(|entries| Json::Object(entries.into_iter().collect())),
        ]
    });
    prop::collection::hash_map(name(), tree, 2..8)
        .prop_map(|entries| Json::Object(entries.into_iter().collect()))
}

fn same(value: &Value<'_>, json: Option<&Json>) -> bool {
    match (value, json) {
        (Value::Undefined, None) | (Value::Null, Some(Json::Null)) => true,
        (Value::Bool(left), Some(Json::Bool(right))) => left == right,
        // Allow rounding error: the reference uses floating point even for integers.
        (Value::Number(left), Some(Json::Number(right))) => {
            let left = left.as_f64();
            let right = right.as_f64().unwrap();
            left == right || (left - right).abs() <= 1e-9 * left.abs()
        }
        (Value::Text(left), Some(Json::String(right))) => left == right,
        (Value::List(_), Some(Json::Array(_))) | (Value::Object, Some(Json::Object(_))) => true,
        _ => false,
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn evaluation_matches_the_reference(
        expr in condition(),
        document in documents(),
    ) {
        let value = eval(&expr, &|path| lookup_value(&document, path));
        let expected = reference_eval(&expr, &document);
        prop_assert!(same(&value, expected.as_ref()), "{expr}: {value:?}, not {expected:?}");
    }

    #[test]
    fn a_printed_expression_evaluates_like_its_tree(expr in condition(), document in documents()) {
        let text = format!("SELECT * FROM devices WHERE {expr}");
        let parsed: Expr<Path> = Query::parse_any_names(&text).unwrap().filter.unwrap();
        let value_of = |expr: &Expr<Path>| format!("{:?}", eval(expr, &|path| lookup_value(&document, path)));
        prop_assert_eq!(value_of(&parsed), value_of(&expr));
    }
}
