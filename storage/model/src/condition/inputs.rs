//! Finds the parts of a message or twin that a condition reads.

use std::borrow::Cow;

use serde_json::{Map, Value as Json};

use super::Subject;
use super::evaluate::follow;
use super::expression::{Expression, Operator, Step};
use super::lexer::{Token, tokenize};
use super::value::json_number;
use super::window::WindowCall;

/// A property, or a value in the body or the twin.
#[derive(Debug, Clone)]
pub(crate) struct Input {
    /// The input as a condition writes it, such as `$body.temperature`.
    pub(crate) name: String,
    /// Whether the condition handles its absence, with `is_defined` or `??`, wherever it is read.
    pub(crate) is_optional: bool,
    pub(super) expression: Expression,
}

impl Input {
    /// Returns the distinct inputs of an expression, in order of appearance.
    pub(super) fn all_of(expression: &Expression) -> Vec<Self> {
        let mut inputs = Vec::new();
        collect(expression, false, &mut inputs);
        inputs
    }

    /// Returns how a condition writes the member `key` of `path`.
    pub(crate) fn name_of_member(path: &str, key: &str) -> String {
        let step = format!(".{key}");
        let is_word =
            matches!(tokenize(&step).as_deref(), Ok([(Token::Word(word), _)]) if *word == step);
        if is_word && !key.is_empty() && !key.contains('.') {
            format!("{path}{step}")
        } else {
            format!("{path}[{}]", quote(key))
        }
    }

    /// Returns how a condition writes a field of a device's history.
    pub(crate) fn name_of_field(field: &str) -> String {
        format!("field({})", quote(field))
    }

    /// Returns how a condition writes the reading of a measurement.
    pub(crate) fn name_of_measurement(name: &str) -> String {
        format!("measurement({})", quote(name))
    }

    /// Returns the argument of `field`.
    pub(crate) fn field(&self) -> Option<&str> {
        match &self.expression {
            Expression::Field(name) => Some(name),
            _ => None,
        }
    }

    /// Returns the argument of `measurement`.
    pub(crate) fn measurement(&self) -> Option<&str> {
        match &self.expression {
            Expression::Measurement(name) => Some(name),
            _ => None,
        }
    }

    pub(crate) fn window(&self) -> Option<&WindowCall> {
        match &self.expression {
            Expression::Window(call) => Some(call),
            _ => None,
        }
    }

    /// Returns the measurement of `measurement` or of a window.
    pub(crate) fn any_measurement(&self) -> Option<&str> {
        let of_window = self.window().map(|call| call.span.measurement.as_str());
        self.measurement().or(of_window)
    }

    /// Returns the name that a `$body` path or a field has in a device's history, without a topic for the former.
    pub(crate) fn history_name(&self) -> Option<String> {
        let Expression::Body(path) = &self.expression else {
            return self.field().map(str::to_owned);
        };
        Some(path.iter().fold(String::new(), |name, step| match step {
            Step::Field(key) if name.is_empty() => key.clone(),
            Step::Field(key) => format!("{name}.{key}"),
            Step::Index(index) => format!("{name}[{index}]"),
        }))
    }

    pub(crate) fn is_in_body(&self) -> bool {
        self.expression.is_in_body()
    }

    /// Returns the member of the body's top-level object in which a `$body` path begins.
    pub(crate) fn body_member(&self) -> Option<&str> {
        match &self.expression {
            Expression::Body(path) => match path.first()? {
                Step::Field(name) => Some(name),
                Step::Index(_) => None,
            },
            _ => None,
        }
    }

    pub(crate) fn value<'a>(
        &self,
        subject: &'a impl Subject,
        twin: &'a Json,
    ) -> Option<Cow<'a, Json>> {
        let application = |name: &str| subject.application_property(name).map(Cow::Borrowed);
        let text = match &self.expression {
            Expression::Body(path) => {
                let value = follow(subject.json_body()?, path, false)?;
                // `$body` alone stands for a bare value.
                let is_missing = path.is_empty() && (value.is_object() || value.is_array());
                return (!is_missing).then_some(Cow::Borrowed(value));
            }
            Expression::Field(name) => return subject.field(name).map(Cow::Borrowed),
            Expression::Measurement(_) => return subject.measurement().map(Cow::Borrowed),
            Expression::Window(call) => {
                return subject.window(call).map(json_number).map(Cow::Owned);
            }
            Expression::Twin(path) => return follow(twin, path, true).map(Cow::Borrowed),
            Expression::Application(name) => application(name),
            Expression::System(name) => subject.system_property(name),
            Expression::SystemOrApplication(name) => subject
                .system_property(&name[1..])
                .or_else(|| application(name)),
            _ => None,
        };
        text.map(|text| Cow::Owned(Json::String(text.into_owned())))
    }

    /// Returns a copy of a twin that has only what `inputs` read.
    pub(crate) fn prune_twin<'i>(inputs: impl Iterator<Item = &'i Self>, twin: &Json) -> Json {
        let paths = inputs.filter_map(|input| match &input.expression {
            Expression::Twin(path) => Some(path.as_slice()),
            _ => None,
        });
        prune(twin, &Vec::from_iter(paths))
    }
}

fn collect(expression: &Expression, is_optional: bool, inputs: &mut Vec<Input>) {
    let name = match expression {
        Expression::Constant(_) | Expression::Selected => return,
        Expression::NonNull(operand) | Expression::Not(operand) | Expression::Negate(operand) => {
            return collect(operand, is_optional, inputs);
        }
        Expression::Chain(first, links) => {
            let mut operators = links.iter().map(|(operator, _)| *operator);
            let is_optional = is_optional || operators.any(|found| found == Operator::Coalesce);
            collect(first, is_optional, inputs);
            for (_, operand) in links {
                collect(operand, is_optional, inputs);
            }
            return;
        }
        Expression::Call(function, arguments) => {
            for argument in arguments {
                collect(argument, is_optional || function.tests_presence(), inputs);
            }
            return;
        }
        Expression::Application(name) | Expression::SystemOrApplication(name) => name.clone(),
        Expression::System(name) => format!("{{${name}}}"),
        Expression::Body(path) => path_name("$body", path),
        Expression::Item(path) => path_name("$item", path),
        Expression::Twin(path) => path_name("$twin", path),
        Expression::Field(name) => Input::name_of_field(name),
        Expression::Measurement(name) => Input::name_of_measurement(name),
        Expression::Window(call) => {
            let [name, length] = [&call.span.measurement, &call.length].map(|it| quote(it));
            format!("{}({name}, {length})", call.function.name())
        }
    };
    match inputs.iter_mut().find(|input| input.name == name) {
        Some(input) => input.is_optional &= is_optional,
        None => inputs.push(Input {
            name,
            is_optional,
            expression: expression.clone(),
        }),
    }
}

fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\\', r"\\").replace('\'', r"\'"))
}

fn path_name(root: &str, path: &[Step]) -> String {
    path.iter().fold(root.to_owned(), |name, step| match step {
        Step::Field(field) => Input::name_of_member(&name, field),
        Step::Index(index) => format!("{name}[{index}]"),
    })
}

fn prune(value: &Json, paths: &[&[Step]]) -> Json {
    let is_needed_whole = paths.iter().any(|path| path.is_empty());
    let Some(members) = value.as_object().filter(|_| !is_needed_whole) else {
        return value.clone();
    };
    let mut kept = Map::new();
    for (key, member) in members {
        let below = paths.iter().filter_map(|path| match path.split_first()? {
            (Step::Field(name), rest) if name.eq_ignore_ascii_case(key) => Some(rest),
            _ => None,
        });
        let below = Vec::from_iter(below);
        if !below.is_empty() {
            kept.insert(key.clone(), prune(member, &below));
        }
    }
    Json::Object(kept)
}
