//! The conditions of alarm rules. They are those of routes, with `field('NAME')`, `measurement('NAME')`, windows and any
//! `$body` path.

use std::cell::Cell;
use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::branch::{Branch, SERIES_PROPERTIES, is_property, operands};
use super::expression::{Expression, Operator};
use super::inputs::Input;
use super::lexer::{Token, tokenize};
use super::types::Expectation;
use super::value::{Type, Value};
use super::window::WindowFunction;
use super::{Condition, Dialect, InvalidCondition, Subject, Truth};
use crate::event::SystemProperty;
use crate::id::DEVICE_PLACEHOLDER;
use crate::limits::MAX_CONDITION_WORK_BYTES;
use crate::plain::TOPIC_PROPERTY;

/// The system property that marks a gateway's notice.
const DELIVERY_PROPERTY: &str = SystemProperty::MqttDelivery.name();

/// A condition, split into its [branches](Branch).
#[derive(Debug, Clone)]
pub(crate) struct AlarmCondition {
    pub(crate) condition: Condition,
    pub(crate) inputs: Vec<Input>,
    branches: Vec<Branch>,
    expectations: Vec<Expectation>,
    /// The strings in a condition that names a topic.
    pub(crate) topics: Vec<String>,
    /// Whether the condition asks for a gateway's notices, by naming a topic or their property.
    pub(crate) reads_notices: bool,
}

/// An expression whose value is used, rather than its truth.
#[derive(Debug, Clone)]
pub(crate) struct AlarmOperand {
    expression: Expression,
    pub(crate) is_condition: bool,
    pub(crate) inputs: Vec<Input>,
}

impl AlarmOperand {
    pub(crate) fn parse(text: &str) -> Result<Self, InvalidCondition> {
        let Condition {
            expression, result, ..
        } = Condition::parse_for(text, Dialect::Alarm)?;
        let inputs = Input::all_of(&expression);
        Ok(Self {
            expression,
            is_condition: result == Type::Bool,
            inputs,
        })
    }

    /// Returns whether the expression is nothing but a value in the body.
    pub(crate) fn is_field(&self) -> bool {
        self.expression.is_in_body()
    }

    /// Returns whether the expression reads only the topic, the component or the module.
    pub(crate) fn is_series(&self) -> bool {
        self.inputs
            .iter()
            .all(|input| is_property(input, &SERIES_PROPERTIES))
    }

    /// Returns a string, a number or a boolean as text.
    pub(crate) fn text(&self, subject: &impl Subject) -> Option<String> {
        let budget = Cell::new(MAX_CONDITION_WORK_BYTES);
        match self.expression.evaluate(subject, &Json::Null, &budget) {
            Value::Text(text) => Some(text.into_owned()),
            // An `f64` would round a 64-bit id.
            Value::Number(number) if number.abs() >= 1e15 && self.is_field() => Some(
                self.inputs
                    .first()?
                    .value(subject, &Json::Null)?
                    .to_string(),
            ),
            Value::Number(number) => Some(number.to_string()),
            Value::Bool(truth) => Some(truth.to_string()),
            _ => None,
        }
    }
}

impl AlarmCondition {
    pub(crate) fn parse(text: &str) -> Result<Self, InvalidCondition> {
        let condition = Condition::parse_for(text, Dialect::Alarm)?;
        let inputs = Input::all_of(&condition.expression);
        let reads_notices = inputs.iter().any(|input| {
            input.field().is_some() || is_property(input, &[TOPIC_PROPERTY, DELIVERY_PROPERTY])
        });
        let literals = Vec::from_iter(tokens(text).into_iter().filter_map(|token| match token {
            Token::Text(text) => Some(text),
            _ => None,
        }));
        Ok(Self {
            branches: Branch::all_of(&condition, &literals),
            expectations: Expectation::all_of(&condition.expression),
            topics: if reads_notices { literals } else { Vec::new() },
            condition,
            inputs,
            reads_notices,
        })
    }

    /// Returns whether two valid conditions differ at most in their spacing and comments.
    pub(crate) fn is_same(left: &str, right: &str) -> bool {
        tokens(left) == tokens(right)
    }

    /// Returns whether a value of the wrong type can only make the condition undefined.
    pub(crate) fn is_threshold(&self) -> bool {
        matches!(self.branches.as_slice(), [only] if only.is_threshold)
    }

    /// Returns the bit set of all branches.
    pub(crate) fn all_branches(&self) -> u64 {
        u64::MAX >> (u64::BITS as usize - self.branches.len())
    }

    /// Returns the bit sets of the branches that are true, and of those that are false.
    pub(crate) fn evaluate(&self, subject: &impl Subject, twin: &Json) -> (u64, u64) {
        let mut sets = (0, 0);
        for (index, branch) in self.branches.iter().enumerate() {
            match branch.evaluate(subject, twin) {
                Truth::True => sets.0 |= 1 << index,
                Truth::False => sets.1 |= 1 << index,
                Truth::Undefined => {}
            }
        }
        sets
    }

    /// Returns whether a branch is true, and has no [unusable](Branch::unusable_value) value.
    pub(crate) fn is_surely_true(&self, subject: &impl Subject, twin: &Json) -> bool {
        let mut branches = self.branches.iter();
        branches.any(|it| {
            it.evaluate(subject, twin) == Truth::True && it.unusable_value(subject).is_none()
        })
    }

    /// Returns the first [unusable](Branch::unusable_value) field of any branch.
    pub(crate) fn unusable_value(&self, subject: &impl Subject) -> Option<&Input> {
        self.branches
            .iter()
            .find_map(|branch| branch.unusable_value(subject))
    }

    /// Returns the measurement at whose readings the condition is judged: that of `measurement`, or else of the first window.
    pub(crate) fn measurement(&self) -> Option<&str> {
        let plain = self.inputs.iter().find_map(Input::measurement);
        plain.or_else(|| self.inputs.iter().find_map(Input::any_measurement))
    }

    /// Returns the numbers with which the terms of the condition compare its measurement.
    pub(crate) fn measurement_thresholds(&self) -> Vec<f64> {
        let alternatives = operands(&self.condition.expression, Operator::Or);
        let terms = alternatives
            .iter()
            .flat_map(|it| operands(it, Operator::And));
        let is_measurement = |name: &str| {
            self.inputs
                .iter()
                .any(|it| it.name == name && it.measurement().is_some())
        };
        Vec::from_iter(terms.filter_map(|term| match comparison(&term)? {
            (name, _, Value::Number(number)) if is_measurement(&name) => Some(number),
            _ => None,
        }))
    }

    /// Returns whether the message has a field of some branch, whatever its series.
    pub(crate) fn finds_field(&self, subject: &impl Subject) -> bool {
        self.branches
            .iter()
            .any(|branch| branch.finds_field(subject))
    }

    /// Returns whether the message has a field of a branch that selects its series.
    pub(crate) fn applies_to(&self, subject: &impl Subject) -> bool {
        let mut branches = self.branches.iter();
        branches.any(|branch| branch.finds_field(subject) && branch.selects(subject))
    }

    /// Returns whether some branch selects the message's series.
    pub(crate) fn selects(&self, subject: &impl Subject) -> bool {
        self.branches.iter().any(|branch| branch.selects(subject))
    }

    /// Returns whether the condition names a topic, a component or a module.
    pub(crate) fn selects_series(&self) -> bool {
        self.inputs
            .iter()
            .any(|input| is_property(input, &SERIES_PROPERTIES))
    }

    /// Describes the first value whose type the condition can never match.
    pub(crate) fn type_mismatch(&self, subject: &impl Subject, twin: &Json) -> Option<String> {
        self.expectations.iter().find_map(|expected| {
            let value = expected.input.value(subject, twin);
            let value = value.filter(|value| !expected.allows(value))?.to_string();
            let (name, needed) = (&expected.input.name, expected.types.first()?);
            Some(format!(
                "{name:.128} is {value:.64}, but the rule needs {needed}"
            ))
        })
    }

    /// Returns whether the condition reads the twin, unless the message has none of its fields.
    pub(crate) fn needs_twin(&self, subject: &impl Subject) -> bool {
        self.condition.reads_twin && self.finds_field(subject)
    }

    /// Returns whether a field can select several items of an array.
    pub(crate) fn selects_items(&self) -> bool {
        let mut fields = self.inputs.iter().filter_map(Input::field);
        fields.any(|name| name.contains('[') && name.contains(['*', '=']))
    }

    /// Describes what is probably a mistake, as the rest of a sentence that begins with the condition's name.
    pub(crate) fn warnings(&self) -> Vec<String> {
        if self.inputs.is_empty() {
            return vec!["is a constant, because it reads nothing of a message".to_owned()];
        }
        let terms = operands(&self.condition.expression, Operator::And);
        let comparisons = Vec::from_iter(terms.iter().filter_map(comparison));
        let mut warnings = Vec::new();
        let is_field = |text: &str| self.inputs.iter().any(|input| input.field() == Some(text));
        if self
            .topics
            .iter()
            .any(|text| text.contains(DEVICE_PLACEHOLDER) && !is_field(text))
        {
            warnings.push("has {deviceId} outside field(), where it is not replaced: write 'a/' || $connectionDeviceId".to_owned());
        }
        for input @ Input { name, .. } in &self.inputs {
            let own = comparisons.iter().filter(|found| found.0 == *name);
            let bounds = Vec::from_iter(own.filter_map(|(_, operator, constant)| match constant {
                Value::Number(number) => Some((*operator, *number)),
                _ => None,
            }));
            let counts_own = input.window().is_some_and(|it| {
                it.function == WindowFunction::Count
                    && Some(&*it.span.measurement) == self.measurement()
            });
            let with_own = [&bounds[..], &[(Operator::GreaterOrEqual, 1.0)]].concat();
            if counts_own && !is_satisfiable(&with_own) {
                warnings.push(format!(
                    "is never true, because {name} includes the reading that is judged: use a rule on silence"
                ));
            } else if !is_satisfiable(&bounds) {
                warnings.push(format!(
                    "is never true, because no value of {name} meets all of its comparisons"
                ));
            }
        }
        warnings
    }

    /// Returns whether both conditions only compare the same field with numbers, and some value meets both.
    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        let both = [self, other].into_iter();
        let mut bounds = BTreeMap::<String, Vec<(Operator, f64)>>::new();
        for term in both.flat_map(|one| operands(&one.condition.expression, Operator::And)) {
            let Some((name, operator, Value::Number(number))) = comparison(&term) else {
                return false;
            };
            bounds.entry(name).or_default().push((operator, number));
        }
        // Conditions on different fields, such as an alarm code and a reset flag, need not exclude each other.
        bounds.len() == 1 && bounds.values().all(|bounds| is_satisfiable(bounds))
    }
}

fn tokens(text: &str) -> Vec<Token<'_>> {
    let spanned = tokenize(text).unwrap_or_default();
    spanned.into_iter().map(|(token, _)| token).collect()
}

/// Returns the parts of a term that compares an input with a constant.
fn comparison(term: &Expression) -> Option<(String, Operator, Value<'static>)> {
    let Expression::Chain(left, links) = term else {
        return None;
    };
    let [(operator, right)] = links.as_slice() else {
        return None;
    };
    let is_path = left.is_in_body() || matches!(**left, Expression::Twin(_));
    let constant = match right {
        Expression::Constant(value) => value.clone(),
        Expression::Negate(operand) => match **operand {
            Expression::Constant(Value::Number(number)) => Value::Number(-number),
            _ => return None,
        },
        _ => return None,
    };
    let input = Input::all_of(left).pop().filter(|_| is_path)?;
    Some((input.name, *operator, constant))
}

/// Returns whether some number meets all comparisons. If one does, so does a bound or a number next to one.
fn is_satisfiable(bounds: &[(Operator, f64)]) -> bool {
    let meets_all = |number: f64| {
        bounds.iter().all(|(operator, bound)| {
            operator.apply(Value::Number(number), Value::Number(*bound)) != Value::Bool(false)
        })
    };
    let mut candidates = bounds
        .iter()
        .flat_map(|(_, bound)| [bound.next_down(), *bound, bound.next_up()]);
    bounds.is_empty() || candidates.any(meets_all)
}
