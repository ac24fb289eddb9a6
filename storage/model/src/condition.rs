//! The conditions of routes and alarm rules, and the formulas of measurements. Each is an expression over a message and
//! its sender's twin. A condition is true, false or undefined.
//!
//! Source: IoT Hub developer guide, "IoT Hub message routing query syntax". See `docs/reference/conditions.md`.

mod alarm;
mod branch;
mod evaluate;
mod expression;
mod formula;
mod function;
mod inputs;
mod lexer;
mod parser;
mod twin_use;
mod types;
mod value;
mod window;

use std::borrow::Cow;
use std::cell::Cell;
use std::ops::Range;

use serde::Serialize;
use serde_json::Value as Json;

use crate::event::SystemProperty;
use crate::limits::{MAX_CONDITION_BYTES, MAX_CONDITION_WORK_BYTES};
pub(crate) use alarm::{AlarmCondition, AlarmOperand};
use expression::{Expression, Step};
pub use formula::Formula;
pub(crate) use inputs::Input;
pub use twin_use::TwinUse;
pub(crate) use value::json_number;
use value::{Type, Value};
pub use window::{WindowCall, WindowFunction, WindowSpan};

/// A condition whose syntax and types were checked.
#[derive(Debug, Clone)]
pub struct Condition {
    expression: Expression,
    result: Type,
    /// The names of the system properties that the condition reads, without their `$`.
    system_names: Vec<String>,
    reads_twin: bool,
    /// A name such as `8°C`, which stands where a number was probably meant.
    pub(crate) malformed_number: Option<String>,
}

/// What an expression belongs to, which decides the names that it can read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Dialect {
    Route,
    Alarm,
    Formula,
}

/// The message fields that a condition can read. Names are case-insensitive.
pub trait Subject {
    fn application_property(&self, name: &str) -> Option<&str>;

    /// Looks up a system property by its name in conditions, without the `$`.
    fn system_property(&self, name: &str) -> Option<Cow<'_, str>>;

    /// Returns the body, if it is declared as JSON and parses.
    fn json_body(&self) -> Option<&Json>;

    /// Looks up a value by its name in a device's history. Only the conditions of alarm rules can ask for one.
    fn field(&self, _name: &str) -> Option<&Json> {
        None
    }

    /// Returns the reading that an alarm rule on a measurement is judging, or the `$value` of a formula.
    fn measurement(&self) -> Option<&Json> {
        None
    }

    /// Computes a function of the window that ends with that reading.
    fn window(&self, _call: &WindowCall) -> Option<f64> {
        None
    }

    /// Returns the `$item` of a formula.
    fn item(&self) -> Option<&Json> {
        None
    }

    /// Returns whether a string with a plain decimal number counts as that number where one is needed.
    fn reads_decimal_text(&self) -> bool {
        false
    }
}

/// The result of a condition. A message is routed only if it is `True`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Truth {
    True,
    False,
    Undefined,
}

/// A syntax or type error in a condition, with its span.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {}, column {}: {message}", start.line, start.column)]
pub struct InvalidCondition {
    pub message: String,
    pub start: Place,
    /// The position just past the last offending character.
    pub end: Place,
}

/// A 1-based position in a condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Place {
    pub line: usize,
    pub column: usize,
}

/// An error message and its byte range in the condition.
#[derive(Debug)]
struct SpannedError(String, Range<usize>);

impl Condition {
    /// Parses and type-checks a condition. An empty one is always true.
    ///
    /// # Errors
    /// Returns the first syntax or type error.
    pub fn parse(text: &str) -> Result<Self, InvalidCondition> {
        Self::parse_for(text, Dialect::Route)
    }

    fn parse_for(text: &str, dialect: Dialect) -> Result<Self, InvalidCondition> {
        let parsed = if text.len() > MAX_CONDITION_BYTES {
            let message = format!("a condition has at most {MAX_CONDITION_BYTES} bytes");
            Err(SpannedError(message, 0..0))
        } else {
            lexer::tokenize(text).and_then(|tokens| parser::parse(text, &tokens, dialect))
        };
        parsed.map_err(|SpannedError(message, range)| InvalidCondition {
            message,
            start: Place::after(&text[..range.start]),
            end: Place::after(&text[..range.end]),
        })
    }

    /// Returns whether the condition references `$twin`.
    pub fn reads_twin(&self) -> bool {
        self.reads_twin
    }

    /// Evaluates the condition. `twin` is the result of [`twin_for_conditions`](crate::routing::twin_for_conditions), or null.
    pub fn evaluate(&self, subject: &impl Subject, twin: &Json) -> Truth {
        let budget = Cell::new(MAX_CONDITION_WORK_BYTES);
        match self.expression.evaluate(subject, twin, &budget) {
            _ if budget.get() == 0 => Truth::Undefined,
            Value::Bool(true) => Truth::True,
            Value::Bool(false) | Value::Null => Truth::False,
            _ => Truth::Undefined,
        }
    }

    pub(crate) fn reads_body(&self) -> bool {
        Input::all_of(&self.expression)
            .iter()
            .any(Input::is_in_body)
    }

    pub(crate) fn twin_use(&self) -> TwinUse {
        let uses = Input::all_of(&self.expression).into_iter();
        let uses = uses.map(|input| match &input.expression {
            Expression::Twin(path) => match path.first() {
                Some(Step::Field(name)) if name.eq_ignore_ascii_case("tags") => TwinUse::Tags,
                _ => TwinUse::Everything,
            },
            _ => TwinUse::Nothing,
        });
        uses.max().unwrap_or_default()
    }

    /// Returns the value in a twin, if the whole condition is a path that begins with `$twin`.
    pub(crate) fn twin_value<'t>(&self, twin: &'t Json) -> Option<&'t Json> {
        match &self.expression {
            Expression::Twin(path) => evaluate::follow(twin, path, true),
            _ => None,
        }
    }

    /// Returns the application properties and `$body` paths in a valid condition. A path ends before its first index.
    pub(crate) fn message_names(text: &str) -> Vec<&str> {
        let tokens = lexer::tokenize(text).unwrap_or_default();
        let names = tokens.iter().enumerate().filter_map(|(index, (token, _))| {
            let is_call = matches!(
                tokens.get(index + 1),
                Some((lexer::Token::Punctuation('('), _))
            );
            match token {
                lexer::Token::Word(word) if !is_call => Some(*word),
                _ => None,
            }
        });
        names
            .filter(|word| word.starts_with("$body.") || parser::is_property_name(word))
            .collect()
    }

    /// Returns the name of the result type, if it is statically known not to be boolean.
    pub(crate) fn non_boolean_type(&self) -> Option<String> {
        (!self.result.fits(Type::Bool)).then(|| self.result.to_string())
    }

    pub(crate) fn system_names(&self) -> &[String] {
        &self.system_names
    }

    pub(crate) fn is_twin_path(&self) -> bool {
        matches!(self.expression, Expression::Twin(_))
    }
}

impl Place {
    fn after(text: &str) -> Self {
        let last_line = text.rsplit('\n').next().unwrap_or_default();
        Self {
            line: text.matches('\n').count() + 1,
            column: last_line.chars().count() + 1,
        }
    }
}

/// Returns a property's name in conditions. Source: IoT Hub developer guide, "Create and read IoT Hub messages",
/// keywords for routing queries.
pub(crate) fn routing_name(property: SystemProperty) -> &'static str {
    match property {
        SystemProperty::MessageId => "messageId",
        SystemProperty::CorrelationId => "correlationId",
        SystemProperty::UserId => "userId",
        SystemProperty::ContentType => "contentType",
        SystemProperty::ContentEncoding => "contentEncoding",
        other => other.name(),
    }
}

#[cfg(test)]
mod tests;
