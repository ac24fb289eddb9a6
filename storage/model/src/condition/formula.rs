//! The expressions `when` and `value` of a measurement's source. They have `$value` and `$item`, but no `$twin`.

use std::cell::Cell;
use std::str::FromStr;

use serde_json::Value as Json;

use super::expression::{Expression, Step};
use super::inputs::Input;
use super::value::{Type, Value};
use super::{Condition, Dialect, Subject};
use crate::limits::MAX_CONDITION_WORK_BYTES;

const MAX_BYTES: usize = 256;

/// An expression whose syntax and types were checked.
#[derive(Debug)]
pub struct Formula {
    condition: Condition,
    inputs: Vec<Input>,
}

impl Formula {
    /// Returns the result if it is a number, a boolean or text.
    pub(crate) fn evaluate(&self, subject: &impl Subject) -> Option<Json> {
        let budget = Cell::new(MAX_CONDITION_WORK_BYTES);
        let expression = &self.condition.expression;
        match expression.evaluate(subject, &Json::Null, &budget) {
            Value::Number(number) if number.is_finite() => Some(number.into()),
            Value::Bool(truth) => Some(truth.into()),
            Value::Text(text) => Some(text.into()),
            _ => None,
        }
    }

    pub(crate) fn can_be_true(&self) -> bool {
        self.condition.result.fits(Type::Bool)
    }

    /// Returns the keys with which the paths into `$body` and `$item` begin.
    pub(crate) fn members(&self) -> impl Iterator<Item = &str> {
        self.inputs.iter().filter_map(|it| match &it.expression {
            Expression::Body(path) | Expression::Item(path) => match path.first()? {
                Step::Field(name) => Some(name.as_str()),
                Step::Index(_) => None,
            },
            _ => None,
        })
    }
}

impl FromStr for Formula {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.len() > MAX_BYTES {
            return Err(format!("an expression has at most {MAX_BYTES} bytes"));
        }
        let condition =
            Condition::parse_for(text, Dialect::Formula).map_err(|it| it.to_string())?;
        let inputs = Input::all_of(&condition.expression);
        let is_misspelled = |input: &&Input| {
            let name = input.name.to_ascii_lowercase();
            matches!(input.expression, Expression::SystemOrApplication(_))
                && name.starts_with("$value")
                || name.starts_with('.')
        };
        if condition.reads_twin {
            Err(
                "it cannot read $twin, because a later change would alter stored readings"
                    .to_owned(),
            )
        } else if let Some(word) = &condition.malformed_number {
            Err(format!(
                "{word} is not a number: write for example -18 or 0.5"
            ))
        } else if let Some(Input { name, .. }) = inputs.iter().find(is_misspelled) {
            Err(format!(
                "{name} is read as a property: put spaces around operators, and single quotes around the expression in a shell"
            ))
        } else {
            Ok(Self { condition, inputs })
        }
    }
}
