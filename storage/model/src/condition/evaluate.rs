//! Evaluates the tree of a condition.

use std::borrow::Cow;
use std::cell::Cell;
use std::cmp::Ordering;
use std::mem::discriminant;

use serde_json::Value as Json;

use super::Subject;
use super::expression::{Expression, Operator, Step};
use super::value::{Type, Value};

impl Expression {
    /// Evaluates the expression, charging each string read or built to `budget`. Undefined once that is exhausted.
    pub(super) fn evaluate<'a>(
        &'a self,
        subject: &'a impl Subject,
        twin: &'a Json,
        budget: &Cell<usize>,
    ) -> Value<'a> {
        if budget.get() == 0 {
            return Value::Undefined;
        }
        let json = |found: Option<&'a Json>| found.map_or(Value::Undefined, Value::of_json);
        let text = |found: Option<Cow<'a, str>>| found.map_or(Value::Undefined, Value::Text);
        let property = |name| subject.application_property(name).map(Cow::Borrowed);
        let value = match self {
            Self::Constant(Value::Text(text)) => Value::text(&**text),
            Self::Constant(value) => return value.clone(),
            Self::Application(name) => text(property(name)),
            Self::System(name) => text(subject.system_property(name)),
            Self::SystemOrApplication(name) => text(
                subject
                    .system_property(&name[1..])
                    .or_else(|| property(name)),
            ),
            Self::Body(path) => json(
                subject
                    .json_body()
                    .and_then(|body| follow(body, path, false)),
            ),
            Self::Field(name) => json(subject.field(name)),
            Self::Measurement(_) | Self::Selected => json(subject.measurement()),
            Self::Window(call) => subject.window(call).map_or(Value::Undefined, Value::number),
            Self::Item(path) => json(subject.item().and_then(|item| follow(item, path, false))),
            Self::Twin(path) => json(follow(twin, path, true)),
            Self::NonNull(operand) => match operand.evaluate(subject, twin, budget) {
                Value::Null => Value::Undefined,
                value => return value,
            },
            Self::Not(operand) => match operand.evaluate(subject, twin, budget) {
                Value::Bool(truth) => Value::Bool(!truth),
                _ => Value::Undefined,
            },
            Self::Negate(operand) => {
                match as_number(subject, operand.evaluate(subject, twin, budget)) {
                    Value::Number(number) => Value::Number(-number),
                    _ => Value::Undefined,
                }
            }
            Self::Chain(first, links) => {
                let first = first.evaluate(subject, twin, budget);
                links.iter().fold(first, |left, (operator, right)| {
                    if operator.short_circuits_on(&left) {
                        return left;
                    }
                    let value = right.evaluate(subject, twin, budget);
                    if subject.reads_decimal_text() && operator.needs_numbers(&left, &value) {
                        operator.apply(left.into_decimal(), value.into_decimal())
                    } else {
                        operator.apply(left, value)
                    }
                })
            }
            Self::Call(function, arguments) => {
                let values = arguments.iter().enumerate().map(|(index, argument)| {
                    let value = argument.evaluate(subject, twin, budget);
                    match function.parameter(index) {
                        Type::Number => as_number(subject, value),
                        _ => value,
                    }
                });
                function
                    .apply(&values.collect::<Vec<_>>())
                    .unwrap_or(Value::Undefined)
            }
        };
        if let Value::Text(text) = &value {
            budget.set(budget.get().saturating_sub(text.len()));
        }
        value
    }
}

/// Prepares a value for a place that needs a number.
fn as_number<'a>(subject: &impl Subject, value: Value<'a>) -> Value<'a> {
    if subject.reads_decimal_text() {
        value.into_decimal()
    } else {
        value
    }
}

/// Returns the value at `path`. With `ignore_case`, falls back to case-insensitive matching.
pub(super) fn follow<'j>(root: &'j Json, path: &[Step], ignore_case: bool) -> Option<&'j Json> {
    path.iter().try_fold(root, |value, step| match step {
        Step::Index(index) => value.get(index),
        Step::Field(name) => member(value, name).or_else(|| {
            let mut fields = value.as_object().filter(|_| ignore_case)?.iter();
            fields.find_map(|(key, value)| key.eq_ignore_ascii_case(name).then_some(value))
        }),
    })
}

fn member<'j>(value: &'j Json, name: &str) -> Option<&'j Json> {
    /// Up to this size a scan is faster than a search, because most keys differ in length.
    const MAX_SCANNED: usize = 8;
    let members = value.as_object()?;
    if members.len() > MAX_SCANNED {
        return members.get(name);
    }
    members
        .iter()
        .find_map(|(key, value)| (key == name).then_some(value))
}

impl Operator {
    /// Returns whether `left` alone determines the result, so that the right operand need not be evaluated.
    fn short_circuits_on(self, left: &Value<'_>) -> bool {
        match self {
            Self::Coalesce => *left != Value::Undefined,
            Self::Or => *left == Value::Bool(true),
            Self::And => *left == Value::Bool(false),
            _ => false,
        }
    }

    /// Returns whether an operand is text, although this is arithmetic, an ordering or a comparison with a number.
    fn needs_numbers(self, left: &Value<'_>, right: &Value<'_>) -> bool {
        match (left, right) {
            (Value::Text(_), Value::Number(_)) | (Value::Number(_), Value::Text(_)) => {
                self != Self::Concatenate
            }
            (Value::Text(_), Value::Text(_)) => {
                self.orders() || self.operand_type() == Some(Type::Number)
            }
            _ => false,
        }
    }

    pub(super) fn apply<'a>(self, left: Value<'a>, right: Value<'a>) -> Value<'a> {
        let ordered = |holds: fn(Ordering) -> bool| order(&left, &right).map(holds);
        let arithmetic = |compute: fn(f64, f64) -> f64| match (&left, &right) {
            (Value::Number(left), Value::Number(right)) => Value::number(compute(*left, *right)),
            _ => Value::Undefined,
        };
        let truth = match self {
            Self::Coalesce => return right,
            Self::Or | Self::And if self.short_circuits_on(&right) => return right,
            Self::Or | Self::And => match (&left, &right) {
                (Value::Bool(_), Value::Bool(right)) => Some(*right),
                _ => None,
            },
            Self::Equal => equal(&left, &right),
            Self::NotEqual => equal(&left, &right).map(|equal| !equal),
            Self::Less => ordered(Ordering::is_lt),
            Self::LessOrEqual => ordered(Ordering::is_le),
            Self::Greater => ordered(Ordering::is_gt),
            Self::GreaterOrEqual => ordered(Ordering::is_ge),
            Self::Concatenate => return left.concatenate(&right),
            Self::Add => return arithmetic(|left, right| left + right),
            Self::Subtract => return arithmetic(|left, right| left - right),
            Self::Multiply => return arithmetic(|left, right| left * right),
            Self::Divide => return arithmetic(|left, right| left / right),
            Self::Remainder => return arithmetic(|left, right| left % right),
        };
        truth.map_or(Value::Undefined, Value::Bool)
    }
}

fn equal(left: &Value<'_>, right: &Value<'_>) -> Option<bool> {
    match (left, right) {
        (Value::Undefined, _) | (_, Value::Undefined) => None,
        _ if discriminant(left) != discriminant(right) => Some(false),
        (Value::Array | Value::Object, _) => None,
        _ => Some(left == right),
    }
}

fn order(left: &Value<'_>, right: &Value<'_>) -> Option<Ordering> {
    match (left, right) {
        (Value::Number(left), Value::Number(right)) => left.partial_cmp(right),
        (Value::Text(left), Value::Text(right)) => {
            Some(left.encode_utf16().cmp(right.encode_utf16()))
        }
        (Value::Bool(left), Value::Bool(right)) => Some(left.cmp(right)),
        _ => None,
    }
}
