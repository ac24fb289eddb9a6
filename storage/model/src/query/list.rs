//! The lists of `IN` and `NIN`.
//!
//! A list of n values typically selects n rows, each of which is checked against the list. Long lists are therefore
//! sorted at compile time and binary-searched.

use std::cmp::Ordering;

use super::ast::{Expr, Literal};
use super::value::Value;

/// Lists up to this length are searched linearly and need not be sorted.
const MAX_LINEAR_SEARCH: usize = 16;

/// Sorts every list in `expr` and drops non-primitives, which never compare equal.
pub(super) fn sort_all<P>(expr: &mut Expr<P>) {
    match expr {
        Expr::Literal(_) | Expr::Path(_) | Expr::IsDefined(_) => {}
        Expr::Negate(inner)
        | Expr::Not(inner)
        | Expr::Like(inner, _)
        | Expr::IsOfType(_, inner) => {
            sort_all::<P>(inner);
        }
        Expr::All(terms) | Expr::Any(terms) => terms.iter_mut().for_each(sort_all::<P>),
        Expr::Compare(_, left, right)
        | Expr::Arithmetic(_, left, right)
        | Expr::ArrayContains(left, right)
        | Expr::Text(_, left, right) => {
            sort_all::<P>(left);
            sort_all::<P>(right);
        }
        Expr::In(inner, list) | Expr::NotIn(inner, list) => {
            sort_all::<P>(inner);
            list.retain(|literal| Value::of(literal).is_primitive());
            list.sort_by(|one, other| order(&Value::of(one), &Value::of(other)));
        }
    }
}

/// Returns whether `list` contains `value`, or `None` if it is not a primitive. A long list must have been sorted by
/// [`sort_all`].
pub(super) fn is_in(value: &Value<'_>, list: &[Literal]) -> Option<bool> {
    let compare = |literal: &Literal| order(&Value::of(literal), value);
    value.is_primitive().then(|| {
        if list.len() <= MAX_LINEAR_SEARCH {
            list.iter().map(compare).any(Ordering::is_eq)
        } else {
            list.binary_search_by(compare).is_ok()
        }
    })
}

/// Orders by type, then by value.
fn order(one: &Value<'_>, other: &Value<'_>) -> Ordering {
    one.compare(other)
        .unwrap_or_else(|| rank(one).cmp(&rank(other)))
}

fn rank(value: &Value<'_>) -> u8 {
    match value {
        Value::Null => 0,
        Value::Bool(_) => 1,
        Value::Number(_) => 2,
        Value::Text(_) => 3,
        Value::Undefined | Value::Array | Value::List(_) | Value::Object => 4,
    }
}

#[cfg(test)]
mod tests {
    use crate::query::{Number, Program, Query, Value};

    #[test]
    fn a_long_in_list_of_mixed_types_matches_only_its_values() {
        let even: Vec<_> = (0..50).rev().map(|n| format!("'{n}', {}", n * 2)).collect();
        let list = format!("[true, 2.5, {}, null]", even.join(", "));
        for condition in [
            format!("tags.a IN {list}"),
            format!("NOT (tags.a NIN {list})"),
        ] {
            let query = Query::parse(&format!("SELECT * FROM devices WHERE {condition}"));
            let program = Program::compile(&query.unwrap());
            let numbers = (0..100_i64).map(|n| (Value::Number(Number::Int(n)), n % 2 == 0));
            let others = [
                (Value::Number(Number::Float(4.0)), true),
                (Value::Number(Number::Float(2.5)), true),
                (Value::Text("49".into()), true),
                (Value::Text("50".into()), false),
                (Value::Bool(true), true),
                (Value::Bool(false), false),
                (Value::Null, true),
                (Value::Object, false),
            ];
            for (value, is_match) in numbers.chain(others) {
                assert_eq!(program.keeps(&|_| value.clone()), is_match, "{value:?}");
            }
        }
    }
}
