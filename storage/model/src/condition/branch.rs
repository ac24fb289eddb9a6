//! Splits an alarm's condition into the alternatives of its `OR`, which different messages can make true and false.

use serde_json::Value as Json;

use super::expression::{Expression, Operator};
use super::inputs::Input;
use super::types::{Expectation, is_threshold};
use super::value::Value;
use super::{Condition, Subject, Truth};
use crate::plain::TOPIC_PROPERTY;

/// The properties that tell a device's series of values apart.
pub(super) const SERIES_PROPERTIES: [&str; 3] =
    [TOPIC_PROPERTY, "dt-subject", "connectionModuleId"];
/// What Home Assistant and ESPHome send in place of a value.
const NO_VALUE: [&str; 2] = ["unavailable", "unknown"];
/// A term with more alternatives is not split.
const MAX_BRANCHES: usize = u64::BITS as usize;

/// One alternative of a condition. It can tell a message that contradicts it from one that is about something else.
#[derive(Debug, Clone)]
pub(super) struct Branch {
    condition: Condition,
    pub(super) is_threshold: bool,
    /// The values that it expects in the body, and whether null counts as a value.
    fields: Vec<(Input, bool)>,
    /// If it needs nothing of a message, the fields of the whole condition. A message without any does not contradict it.
    related: Vec<Input>,
    /// Its terms that only select a series, such as `mqtt-topic = 'hall'`.
    selectors: Vec<Condition>,
    /// The types that its fields must have to end an alarm.
    expectations: Vec<Expectation>,
    /// The [`NO_VALUE`] texts that end no alarm.
    ignored_texts: Vec<&'static str>,
}

impl Branch {
    /// Returns the branches of a condition that has these string literals.
    pub(super) fn all_of(condition: &Condition, literals: &[String]) -> Vec<Self> {
        let all = alternatives(&condition.expression);
        Vec::from_iter(all.into_iter().map(|it| Self::new(condition, it, literals)))
    }

    fn new(whole: &Condition, mut expression: Expression, literals: &[String]) -> Self {
        let mut expectations = Expectation::all_of(&expression);
        expectations.retain(|it| it.input.is_in_body());
        let mut ignored_texts = Vec::from(NO_VALUE);
        ignored_texts.retain(|text| !literals.iter().any(|it| it.eq_ignore_ascii_case(text)));
        let part = |expression| Condition {
            expression,
            ..whole.clone()
        };
        let mut inputs = Input::all_of(&expression);
        let needs_nothing = inputs
            .iter()
            .all(|it| it.is_optional || is_property(it, &SERIES_PROPERTIES));
        inputs.retain(Input::is_in_body);
        let mut selectors = operands(&expression, Operator::And);
        selectors.retain(|term| !inputs.is_empty() && is_selector(term));
        inputs.retain(|input| !input.is_optional);
        let mut related = Input::all_of(&whole.expression);
        related.retain(Input::is_in_body);
        if !needs_nothing || !selectors.is_empty() || related.iter().all(|it| it.is_optional) {
            related.clear();
        }
        let is_threshold = is_threshold(&expression);
        let mut tested = Vec::new();
        exclude_nulls(&mut expression, &mut tested);
        let fields = inputs.into_iter().map(|input| {
            let may_be_null = tested.iter().any(|it| it.name == input.name);
            (input, may_be_null)
        });
        Self {
            condition: part(expression),
            is_threshold,
            fields: fields.collect(),
            related,
            selectors: selectors.into_iter().map(part).collect(),
            expectations,
            ignored_texts,
        }
    }

    /// Like [`Condition::evaluate`], but a message that lacks a field, has an [unusable](Self::unusable_value) value or belongs
    /// to another series is never false.
    pub(super) fn evaluate(&self, subject: &impl Subject, twin: &Json) -> Truth {
        let has_field = |(input, may_be_null): &(Input, bool)| {
            input
                .value(subject, twin)
                .is_some_and(|value| *may_be_null || !value.is_null())
        };
        match self.condition.evaluate(subject, twin) {
            truth if self.is_threshold => truth,
            Truth::False if !(self.fields.iter().all(has_field) && self.selects(subject)) => {
                Truth::Undefined
            }
            Truth::False if self.fields.is_empty() && !self.finds_field(subject) => {
                Truth::Undefined
            }
            Truth::False if self.unusable_value(subject).is_some() => Truth::Undefined,
            truth => truth,
        }
    }

    /// Returns a field whose value has the wrong type, or says that there is no value.
    pub(super) fn unusable_value(&self, subject: &impl Subject) -> Option<&Input> {
        let value_of = |input: &Input, test: &dyn Fn(&Json) -> bool| {
            input
                .value(subject, &Json::Null)
                .is_some_and(|it| test(&it))
        };
        let is_ignored = |value: &Json| {
            self.ignored_texts.iter().any(|text| {
                value
                    .as_str()
                    .is_some_and(|it| it.eq_ignore_ascii_case(text))
            })
        };
        let mut fields = self.fields.iter().map(|(input, _)| input);
        let mistyped = self
            .expectations
            .iter()
            .find(|it| value_of(&it.input, &|value| !it.allows(value)));
        mistyped
            .map(|it| &it.input)
            .or_else(|| fields.find(|input| value_of(input, &is_ignored)))
    }

    /// Returns whether the message has one of the branch's fields, if only as null, or the branch needs none.
    pub(super) fn finds_field(&self, subject: &impl Subject) -> bool {
        let mut fields = self
            .fields
            .iter()
            .map(|(input, _)| input)
            .chain(&self.related)
            .peekable();
        fields.peek().is_none() || fields.any(|input| input.value(subject, &Json::Null).is_some())
    }

    pub(super) fn selects(&self, subject: &impl Subject) -> bool {
        let mut selectors = self.selectors.iter();
        selectors.all(|term| term.evaluate(subject, &Json::Null) == Truth::True)
    }
}

/// Returns the operands of a top-level `AND` or `OR`, or else the expression itself.
pub(super) fn operands(expression: &Expression, operator: Operator) -> Vec<Expression> {
    let Expression::Chain(first, links) = expression else {
        return vec![expression.clone()];
    };
    let is_other = |link: &(Operator, Expression)| link.0 != operator;
    let head_length = links.iter().rposition(is_other).map_or(0, |last| last + 1);
    let (head, tail) = links.split_at(head_length);
    let mut terms = if head.is_empty() {
        operands(first, operator)
    } else {
        vec![Expression::Chain(first.clone(), head.to_vec())]
    };
    terms.extend(tail.iter().flat_map(|(_, term)| operands(term, operator)));
    terms
}

pub(super) fn is_property(input: &Input, names: &[&str]) -> bool {
    let name = input.name.trim_matches(['{', '$', '}']);
    names.iter().any(|known| known.eq_ignore_ascii_case(name))
}

/// Returns the terms of the disjunctive normal form. Of a negation, only the outermost `AND` is split.
fn alternatives(expression: &Expression) -> Vec<Expression> {
    let unsplit = || vec![expression.clone()];
    let any = match expression {
        Expression::Not(inner) => {
            let terms = operands(inner, Operator::And).into_iter();
            terms.map(|term| Expression::Not(Box::new(term))).collect()
        }
        _ => operands(expression, Operator::Or),
    };
    if any.len() > 1 {
        let all = Vec::from_iter(any.iter().flat_map(alternatives));
        let fitting = [all, any].into_iter().find(|it| it.len() <= MAX_BRANCHES);
        return fitting.unwrap_or_else(unsplit);
    }
    let terms = operands(expression, Operator::And);
    let choices = Vec::from_iter(terms.iter().filter(|_| terms.len() > 1).map(alternatives));
    let count = choices.iter().map(Vec::len).fold(1, usize::saturating_mul);
    if count == 1 || count > MAX_BRANCHES {
        return unsplit();
    }
    let combination = |mut number: usize| {
        let links = choices.iter().map(|choice| {
            let term = choice[number % choice.len()].clone();
            number /= choice.len();
            (Operator::And, term)
        });
        Expression::Chain(
            Box::new(Expression::Constant(Value::Bool(true))),
            links.collect(),
        )
    };
    (0..count).map(combination).collect()
}

fn is_selector(term: &Expression) -> bool {
    let mut inputs = Input::all_of(term);
    // A topic often contains the device's id.
    inputs.retain(|input| !is_property(input, &["connectionDeviceId"]));
    !inputs.is_empty()
        && inputs
            .iter()
            .all(|input| is_property(input, &SERIES_PROPERTIES))
}

/// Makes a null in the body undefined, except for `is_defined`, `??`, `is_null` and a comparison with `null`. Adds the
/// operands of the last two to `tested`.
fn exclude_nulls(expression: &mut Expression, tested: &mut Vec<Input>) {
    let is_null = |it: &Expression| matches!(it, Expression::Constant(Value::Null));
    let mut visit = |operand: &mut Expression, is_tested: bool, is_optional: bool| {
        if is_tested {
            tested.extend(Input::all_of(operand));
        } else if !(is_optional && operand.is_in_body()) {
            exclude_nulls(operand, tested);
        }
    };
    match expression {
        Expression::Body(_) | Expression::Field(_) => {
            *expression = Expression::NonNull(Box::new(expression.clone()));
        }
        Expression::Not(operand) | Expression::Negate(operand) => visit(operand, false, false),
        Expression::Call(function, arguments) => {
            for argument in arguments {
                visit(argument, function.tests_null(), function.tests_presence());
            }
        }
        Expression::Chain(first, links) => {
            for (index, (operator, right)) in links.iter_mut().enumerate() {
                let is_optional = *operator == Operator::Coalesce;
                if index == 0 {
                    visit(first, is_null(right), is_optional);
                }
                visit(right, index == 0 && is_null(first), is_optional);
            }
        }
        _ => {}
    }
}
