//! Infers the types that a condition expects of the values in a body or a twin.

use serde_json::Value as Json;

use super::expression::{Expression, Operator};
use super::inputs::Input;
use super::value::{Type, Value};
use crate::body::number_in;

/// An input, and the type that each of its uses expects.
#[derive(Debug, Clone)]
pub(super) struct Expectation {
    pub(super) input: Input,
    pub(super) types: Vec<Type>,
}

impl Expectation {
    /// Returns the inputs that are used only where a certain type is needed.
    pub(super) fn all_of(expression: &Expression) -> Vec<Self> {
        let mut all = Vec::new();
        collect(expression, Type::Bool, &mut all);
        all.retain(|found| !found.types.contains(&Type::Any));
        all
    }

    pub(super) fn allows(&self, value: &Json) -> bool {
        value.is_null()
            || self.types.iter().any(|expected| match expected {
                Type::Any => true,
                Type::Bool => value.is_boolean(),
                Type::Number => number_in(value).is_some(),
                Type::Text => value.is_string(),
            })
    }
}

/// Returns whether an expression only orders a field and a number. If it is true or false, it has all its values, with the
/// right types.
pub(super) fn is_threshold(expression: &Expression) -> bool {
    let Expression::Chain(first, links) = expression else {
        return false;
    };
    first.is_in_body()
        && matches!(links.as_slice(), [(operator, limit)] if operator.orders() && type_of(limit) == Type::Number)
}

fn collect(expression: &Expression, expected: Type, all: &mut Vec<Expectation>) {
    match expression {
        Expression::Body(_)
        | Expression::Field(_)
        | Expression::Measurement(_)
        | Expression::Twin(_) => {
            for input in Input::all_of(expression) {
                match all.iter_mut().find(|it| it.input.name == input.name) {
                    Some(known) => known.types.push(expected),
                    None => all.push(Expectation {
                        input,
                        types: vec![expected],
                    }),
                }
            }
        }
        Expression::Not(operand) => collect(operand, Type::Bool, all),
        Expression::Negate(operand) => collect(operand, Type::Number, all),
        Expression::Call(function, arguments) if !function.tests_presence() => {
            for (index, argument) in arguments.iter().enumerate() {
                collect(argument, function.parameter(index), all);
            }
        }
        Expression::Chain(first, links) => {
            let mut left = type_of(first);
            for (index, (operator, right)) in links.iter().enumerate() {
                if index == 0 {
                    collect(
                        first,
                        operator.operand_type().unwrap_or(type_of(right)),
                        all,
                    );
                }
                collect(right, operator.operand_type().unwrap_or(left), all);
                left = result_type(*operator, right);
            }
        }
        _ => {}
    }
}

fn type_of(expression: &Expression) -> Type {
    match expression {
        Expression::Constant(Value::Bool(_)) | Expression::Not(_) => Type::Bool,
        Expression::Constant(Value::Number(_)) | Expression::Negate(_) | Expression::Window(_) => {
            Type::Number
        }
        // A decimal number in quotes can be compared with both types.
        Expression::Constant(text @ Value::Text(_)) if text.clone().into_decimal() == *text => {
            Type::Text
        }
        Expression::Call(function, _) => function.result,
        Expression::Chain(_, links) => links
            .last()
            .map_or(Type::Any, |(operator, right)| result_type(*operator, right)),
        _ => Type::Any,
    }
}

fn result_type(operator: Operator, right: &Expression) -> Type {
    match operator {
        Operator::Coalesce => type_of(right),
        _ => operator.operand_type().unwrap_or(Type::Bool),
    }
}
