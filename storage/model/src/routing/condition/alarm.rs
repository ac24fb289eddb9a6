//! The conditions of alarm rules. They are those of routes, with `field('NAME')` and any `$body` path.

use std::cell::Cell;
use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::expression::{Expression, Operator};
use super::inputs::Input;
use super::value::Value;
use super::{Condition, InvalidCondition, Subject, Truth};
use crate::event::SystemProperty;
use crate::limits::MAX_CONDITION_WORK_BYTES;
use crate::plain::{TOPIC_PROPERTY, is_notice_delivery};

/// The system property that marks a gateway's notice.
const DELIVERY_PROPERTY: &str = SystemProperty::MqttDelivery.name();

/// The properties that tell a device's series of values apart.
const SERIES_PROPERTIES: [&str; 3] = [TOPIC_PROPERTY, "dt-subject", "connectionModuleId"];

/// A condition that can tell a message that contradicts it from one that is about something else.
#[derive(Debug, Clone)]
pub(crate) struct AlarmCondition {
    pub(crate) condition: Condition,
    pub(crate) inputs: Vec<Input>,
    /// The terms of the top-level `AND` that only select a series, such as `mqtt-topic = 'hall'`.
    selectors: Vec<Expression>,
    /// Whether the condition asks for a gateway's notices, by naming a topic or their property.
    reads_notices: bool,
}

impl AlarmCondition {
    pub(crate) fn parse(text: &str) -> Result<Self, InvalidCondition> {
        let condition = Condition::parse_for(text, true)?;
        let inputs = Input::all_of(&condition.expression);
        let mut selectors = conjuncts(&condition.expression);
        let reads_body = inputs.iter().any(Input::is_in_body);
        selectors.retain(|term| reads_body && is_selector(term));
        let reads_notices = inputs.iter().any(|input| {
            matches!(input.expression, Expression::Field(_))
                || is_property(input, &[TOPIC_PROPERTY, DELIVERY_PROPERTY])
        });
        Ok(Self {
            condition,
            inputs,
            selectors,
            reads_notices,
        })
    }

    pub(crate) fn is_true(&self, subject: &impl Subject, twin: &Json) -> bool {
        self.condition.evaluate(subject, twin) == Truth::True && !self.ignores(subject)
    }

    /// Like [`Condition::evaluate`], but a message that lacks a field or belongs to another series is never false,
    /// and a notice that the condition does not ask for is undefined.
    pub(crate) fn evaluate(&self, subject: &impl Subject, twin: &Json) -> Truth {
        let has_field = |input: &Input| input.value(subject, twin).is_some();
        let is_selected = |term: &Expression| {
            let budget = Cell::new(MAX_CONDITION_WORK_BYTES);
            term.evaluate(subject, twin, &budget) == Value::Bool(true)
        };
        match self.condition.evaluate(subject, twin) {
            Truth::False
                if !(self.fields().all(has_field) && self.selectors.iter().all(is_selected)) =>
            {
                Truth::Undefined
            }
            Truth::True | Truth::False if self.ignores(subject) => Truth::Undefined,
            truth => truth,
        }
    }

    /// Decodes the message's properties, which is slow, so callers ask last.
    fn ignores(&self, subject: &impl Subject) -> bool {
        !self.reads_notices
            && subject
                .system_property(DELIVERY_PROPERTY)
                .is_some_and(|delivery| is_notice_delivery(&delivery))
    }

    /// Returns whether the condition reads the twin, unless the message has none of its fields.
    pub(crate) fn needs_twin(&self, subject: &impl Subject) -> bool {
        let has_field = |input: &Input| input.value(subject, &Json::Null).is_some();
        self.condition.reads_twin
            && (self.fields().next().is_none() || self.fields().any(has_field))
    }

    /// Describes what is probably a mistake, as the rest of a sentence that begins with the condition's name.
    pub(crate) fn warnings(&self) -> Vec<String> {
        if self.inputs.is_empty() {
            return vec!["is a constant, because it reads nothing of a message".to_owned()];
        }
        let terms = conjuncts(&self.condition.expression);
        let comparisons = Vec::from_iter(terms.iter().filter_map(comparison));
        let mut warnings = Vec::new();
        for Input { name, .. } in &self.inputs {
            let own = comparisons.iter().filter(|found| found.0 == *name);
            let bounds = Vec::from_iter(own.filter_map(|(_, operator, constant)| match constant {
                Value::Number(number) => Some((*operator, *number)),
                _ => None,
            }));
            if name.contains("[*]") {
                warnings.push(format!(
                    "reads only the last item of {name}, and misses a peak in an earlier one"
                ));
            }
            if !is_satisfiable(&bounds) {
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
        for term in both.flat_map(|one| conjuncts(&one.condition.expression)) {
            let Some((name, operator, Value::Number(number))) = comparison(&term) else {
                return false;
            };
            bounds.entry(name).or_default().push((operator, number));
        }
        // Conditions on different fields, such as an alarm code and a reset flag, need not exclude each other.
        bounds.len() == 1 && bounds.values().all(|bounds| is_satisfiable(bounds))
    }

    /// Returns the values in the body that the condition expects.
    fn fields(&self) -> impl Iterator<Item = &Input> {
        let inputs = self.inputs.iter();
        inputs.filter(|input| input.is_in_body() && !input.is_optional)
    }
}

/// Returns the terms of a top-level `AND`, or else the expression itself.
fn conjuncts(expression: &Expression) -> Vec<Expression> {
    let Expression::Chain(first, links) = expression else {
        return vec![expression.clone()];
    };
    let is_other = |(operator, _): &(Operator, Expression)| *operator != Operator::And;
    let head_length = links.iter().rposition(is_other).map_or(0, |last| last + 1);
    let (head, tail) = links.split_at(head_length);
    let mut terms = if head.is_empty() {
        conjuncts(first)
    } else {
        vec![Expression::Chain(first.clone(), head.to_vec())]
    };
    terms.extend(tail.iter().flat_map(|(_, term)| conjuncts(term)));
    terms
}

fn is_selector(term: &Expression) -> bool {
    let inputs = Input::all_of(term);
    let names_series = |input: &Input| is_property(input, &SERIES_PROPERTIES);
    !inputs.is_empty() && inputs.iter().all(names_series)
}

fn is_property(input: &Input, names: &[&str]) -> bool {
    let name = input.name.trim_matches(['{', '$', '}']);
    names.iter().any(|known| known.eq_ignore_ascii_case(name))
}

/// Returns the parts of a term that compares an input with a constant.
fn comparison(term: &Expression) -> Option<(String, Operator, Value<'static>)> {
    let Expression::Chain(left, links) = term else {
        return None;
    };
    let [(operator, right)] = links.as_slice() else {
        return None;
    };
    let is_path = matches!(
        **left,
        Expression::Body(_) | Expression::Field(_) | Expression::Twin(_)
    );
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
