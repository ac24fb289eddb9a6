//! Evaluates an expression on a row.
//!
//! Logic is three-valued: an operation on unsupported types is undefined, and undefined propagates. However, `AND` is
//! false if either side is false, and `OR` is true if either side is true; both treat non-booleans as undefined. A row
//! matches only if its condition is *true*.
//!
//! Source: IoT Hub developer guide, query language, "Expressions and conditions".

use super::ast::{Arithmetic, Expr, TextFunction};
use super::list::is_in;
use super::number::Number;
use super::value::Value;

/// Evaluates an expression with short-circuiting. `lookup_value` returns the value at a path.
pub(super) fn eval<'v, P>(expr: &'v Expr<P>, lookup_value: &impl Fn(&P) -> Value<'v>) -> Value<'v> {
    match expr {
        Expr::Literal(literal) => Value::of(literal),
        Expr::Path(path) => lookup_value(path),
        Expr::Negate(inner) => number(
            eval(inner, lookup_value)
                .as_number()
                .and_then(Number::negate),
        ),
        Expr::Not(inner) => Value::truth(eval(inner, lookup_value).as_bool().map(|value| !value)),
        Expr::All(terms) => eval_logical(terms, false, lookup_value),
        Expr::Any(terms) => eval_logical(terms, true, lookup_value),
        Expr::Compare(operator, left, right) => {
            let order = eval(left, lookup_value).compare(&eval(right, lookup_value));
            Value::truth(order.map(|order| operator.holds(order)))
        }
        Expr::Arithmetic(operator, left, right) => {
            let numbers = eval(left, lookup_value)
                .as_number()
                .zip(eval(right, lookup_value).as_number());
            number(numbers.and_then(|(left, right)| operator.apply(left, right)))
        }
        Expr::In(inner, list) => Value::truth(is_in(&eval(inner, lookup_value), list)),
        Expr::NotIn(inner, list) => {
            Value::truth(is_in(&eval(inner, lookup_value), list).map(|found| !found))
        }
        Expr::Like(inner, pattern) => {
            let value = eval(inner, lookup_value);
            Value::truth(value.as_text().map(|text| pattern.matches(text)))
        }
        Expr::IsDefined(path) => Value::Bool(lookup_value(path).is_defined()),
        Expr::IsOfType(test, inner) => Value::Bool(eval(inner, lookup_value).is_of_type(*test)),
        Expr::ArrayContains(list, inner) => match eval(list, lookup_value) {
            Value::List(elements) => Value::truth(elements.contain(&eval(inner, lookup_value))),
            _ => Value::Undefined,
        },
        Expr::Text(function, left, right) => {
            let left = eval(left, lookup_value);
            let right = eval(right, lookup_value);
            let texts = left.as_text().zip(right.as_text());
            Value::truth(texts.map(|(text, part)| function.holds(text, part)))
        }
    }
}

/// Evaluates three-valued `OR` if `short_circuit` is true, and `AND` otherwise.
fn eval_logical<'v, P>(
    terms: &'v [Expr<P>],
    short_circuit: bool,
    lookup_value: &impl Fn(&P) -> Value<'v>,
) -> Value<'v> {
    let mut result = Value::Bool(!short_circuit);
    for term in terms {
        match eval(term, lookup_value).as_bool() {
            Some(value) if value == short_circuit => return Value::Bool(short_circuit),
            Some(_) => {}
            None => result = Value::Undefined,
        }
    }
    result
}

fn number<'v>(number: Option<Number>) -> Value<'v> {
    number.map_or(Value::Undefined, Value::Number)
}

impl Arithmetic {
    fn apply(self, left: Number, right: Number) -> Option<Number> {
        match self {
            Self::Add => left.add(right),
            Self::Subtract => left.subtract(right),
            Self::Multiply => left.multiply(right),
            Self::Divide => left.divide(right),
            Self::Remainder => left.remainder(right),
            Self::BitOr => left.bit_or(right),
        }
    }
}

impl TextFunction {
    fn holds(self, text: &str, part: &str) -> bool {
        match self {
            Self::StartsWith => text.starts_with(part),
            Self::EndsWith => text.ends_with(part),
        }
    }
}
