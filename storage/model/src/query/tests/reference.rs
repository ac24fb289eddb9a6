//! A reference evaluator over JSON values.

use serde_json::Value;

use crate::query::{Arithmetic, Comparison, Expr, Literal, Number, Path, TextFunction, TypeTest};

/// Returns the value of an expression; `None` is undefined.
pub(super) fn reference_eval(expr: &Expr<Path>, document: &Value) -> Option<Value> {
    let value_of = |inner: &Expr<Path>| reference_eval(inner, document);
    match expr {
        Expr::Literal(literal) => constant(literal),
        Expr::Path(path) => find(path, document),
        Expr::Negate(inner) => number(-value_of(inner)?.as_f64()?),
        Expr::Not(inner) => truth(2 - truth_rank(value_of(inner))),
        Expr::All(terms) => truth(terms.iter().map(|term| truth_rank(value_of(term))).min()?),
        Expr::Any(terms) => truth(terms.iter().map(|term| truth_rank(value_of(term))).max()?),
        Expr::Compare(operator, left, right) => {
            compare(*operator, &value_of(left)?, &value_of(right)?)
        }
        Expr::Arithmetic(operator, left, right) => calculate(
            *operator,
            value_of(left)?.as_f64()?,
            value_of(right)?.as_f64()?,
        ),
        Expr::In(inner, list) => is_in_list(&value_of(inner)?, list).map(Value::Bool),
        Expr::NotIn(inner, list) => {
            is_in_list(&value_of(inner)?, list).map(|found| Value::Bool(!found))
        }
        Expr::Like(inner, pattern) => {
            let value = value_of(inner)?;
            let text: Vec<char> = value.as_str()?.chars().collect();
            let pattern = parse_pattern(pattern.text(), pattern.escape());
            Some(Value::Bool(like(&text, &pattern)))
        }
        Expr::IsDefined(path) => Some(Value::Bool(find(path, document).is_some())),
        Expr::IsOfType(test, inner) => {
            Some(Value::Bool(value_of(inner).is_some_and(
                |value| match test {
                    TypeTest::Null => value.is_null(),
                    TypeTest::Bool => value.is_boolean(),
                    TypeTest::Number => value.is_number(),
                    TypeTest::Text => value.is_string(),
                    TypeTest::Object => value.is_object(),
                    TypeTest::Primitive => !value.is_object() && !value.is_array(),
                },
            )))
        }
        Expr::ArrayContains(list, inner) => {
            let list = value_of(list)?;
            let needle = value_of(inner)?;
            let primitive = !needle.is_object() && !needle.is_array();
            let equals =
                |one: &Value| compare(Comparison::Equal, one, &needle) == Some(Value::Bool(true));
            primitive.then_some(Value::Bool(list.as_array()?.iter().any(equals)))
        }
        Expr::Text(function, text, part) => {
            let text = value_of(text)?;
            let part = value_of(part)?;
            let text = text.as_str()?;
            let part = part.as_str()?;
            Some(Value::Bool(match function {
                TextFunction::StartsWith => text.get(..part.len()) == Some(part),
                TextFunction::EndsWith => {
                    text.len() >= part.len() && text.get(text.len() - part.len()..) == Some(part)
                }
            }))
        }
    }
}

fn find(path: &Path, document: &Value) -> Option<Value> {
    let mut names = path.names().iter();
    names
        .try_fold(document, |value, name| value.as_object()?.get(name))
        .cloned()
}

fn constant(literal: &Literal) -> Option<Value> {
    Some(match literal {
        Literal::Undefined => return None,
        Literal::Null => Value::Null,
        Literal::Bool(value) => Value::Bool(*value),
        Literal::Number(Number::Int(value)) => Value::from(*value),
        Literal::Number(Number::Float(value)) => Value::from(*value),
        Literal::Text(text) => Value::from(text.as_str()),
        Literal::Array(values) => Value::Array(values.iter().filter_map(constant).collect()),
    })
}

/// False is 0, undefined 1, true 2: then `AND` is the minimum and `OR` the maximum.
fn truth_rank(value: Option<Value>) -> u8 {
    match value {
        Some(Value::Bool(false)) => 0,
        Some(Value::Bool(true)) => 2,
        _ => 1,
    }
}

fn truth(truth_rank: u8) -> Option<Value> {
    match truth_rank {
        0 => Some(Value::Bool(false)),
        2 => Some(Value::Bool(true)),
        _ => None,
    }
}

fn number(value: f64) -> Option<Value> {
    value.is_finite().then(|| Value::from(value))
}

fn compare(operator: Comparison, left: &Value, right: &Value) -> Option<Value> {
    let (less, equal) = match (left, right) {
        (Value::Null, Value::Null) => (false, true),
        (Value::Bool(left), Value::Bool(right)) => (!left & right, left == right),
        (Value::Number(left), Value::Number(right)) => (
            left.as_f64()? < right.as_f64()?,
            left.as_f64()? == right.as_f64()?,
        ),
        (Value::String(left), Value::String(right)) => (left < right, left == right),
        _ => return None,
    };
    Some(Value::Bool(match operator {
        Comparison::Equal => equal,
        Comparison::NotEqual => !equal,
        Comparison::Less => less,
        Comparison::LessOrEqual => less || equal,
        Comparison::Greater => !less && !equal,
        Comparison::GreaterOrEqual => !less,
    }))
}

fn calculate(operator: Arithmetic, left: f64, right: f64) -> Option<Value> {
    let whole = |value: f64| (value.fract() == 0.0).then_some(value as i64);
    number(match operator {
        Arithmetic::Add => left + right,
        Arithmetic::Subtract => left - right,
        Arithmetic::Multiply => left * right,
        Arithmetic::Divide => left / right,
        Arithmetic::Remainder => left % right,
        Arithmetic::BitOr => (whole(left)? | whole(right)?) as f64,
    })
}

fn is_in_list(value: &Value, list: &[Literal]) -> Option<bool> {
    if value.is_object() || value.is_array() {
        return None;
    }
    Some(
        list.iter()
            .filter_map(constant)
            .any(|literal| compare(Comparison::Equal, value, &literal) == Some(Value::Bool(true))),
    )
}

/// Returns each character and whether it is a literal.
fn parse_pattern(pattern: &str, escape: Option<char>) -> Vec<(char, bool)> {
    let mut chars = pattern.chars();
    let mut out = Vec::new();
    while let Some(char) = chars.next() {
        if Some(char) == escape {
            out.extend(chars.next().map(|char| (char, true)));
        } else {
            out.push((char, !matches!(char, '%' | '_')));
        }
    }
    out
}

fn like(text: &[char], pattern: &[(char, bool)]) -> bool {
    match (pattern.split_first(), text.split_first()) {
        (None, first) => first.is_none(),
        (Some((('%', false), rest)), _) => {
            (0..=text.len()).any(|skipped| like(&text[skipped..], rest))
        }
        (Some((('_', false), rest)), Some((_, text))) => like(text, rest),
        (Some(((needle, _), rest)), Some((found, text))) => needle == found && like(text, rest),
        (Some(_), None) => false,
    }
}
