//! Turns deserialization errors into messages in the terms of the configuration file.

use std::path::Path;

use figment::Figment;
use figment::error::{Actual, Error, Kind};
use figment::value::Value;
use roost_model::duration;
use roost_model::nearest::{Reach, nearest};

use super::{ConfigError, variables};

/// A deserialization error and the offending value.
pub(super) struct Problem {
    /// The key path of the value.
    pub(super) path: Vec<String>,
    pub(super) kind: Kind,
    pub(super) value: Option<Value>,
}

impl Problem {
    pub(super) fn of(error: Error, figment: &Figment) -> Self {
        // Figment may chain several errors, one for each file that was tried. Only the most recent one is reported.
        let error = error
            .into_iter()
            .next()
            .unwrap_or_else(|| Error::from("it cannot be parsed".to_owned()));
        let mut path = error.path.clone();
        let root = figment.find_value("").ok();
        let mut value = root.as_ref();
        for name in &path {
            value = value.and_then(|value| match value {
                Value::Dict(_, fields) => fields.get(name),
                Value::Array(_, items) => items.get(name.parse::<usize>().ok()?),
                _ => None,
            });
        }
        let value = value.cloned();
        if let Kind::UnknownField(name, _) = &error.kind
            && path.last() != Some(name)
        {
            path.push(name.clone());
        }
        Self {
            path,
            kind: error.kind.clone(),
            value,
        }
    }

    /// Builds the user-facing error: the key, its file or variable, and the problem.
    pub(super) fn into_error(self, file: &Path) -> ConfigError {
        // Omit list indexes, since the value already identifies the element.
        let names = self
            .path
            .iter()
            .filter(|name| name.parse::<usize>().is_err());
        let key = names.map(String::as_str).collect::<Vec<_>>().join(".");
        let is_unknown = matches!(self.kind, Kind::UnknownField(..));
        let place = variables::of(&key)
            .or_else(|| variables::inside(&key).filter(|_| is_unknown))
            .unwrap_or_else(|| file.display().to_string());
        ConfigError::Unreadable {
            place,
            problem: format!("{key} {}", self.message()).trim().to_owned(),
        }
    }

    fn message(&self) -> String {
        let value = || match &self.value {
            Some(Value::String(_, text)) => format!("`{text}`"),
            Some(value) => describe_actual(&value.to_actual()),
            None => "its value".to_owned(),
        };
        match &self.kind {
            Kind::UnknownField(name, known) => {
                let known: Vec<&str> = known.to_vec();
                match nearest(name, known.iter().copied(), Reach::Related) {
                    Some(suggestion) => format!("is not a setting; did you mean `{suggestion}`?"),
                    None => format!("is not a setting; there are {}", known.join(", ")),
                }
            }
            Kind::MissingField(name) => format!("lacks `{name}`"),
            Kind::DuplicateField(name) => format!("has `{name}` twice"),
            Kind::UnknownVariant(name, known) => {
                format!("cannot be `{name}`; it is one of {}", known.join(", "))
            }
            Kind::InvalidType(found, expected) | Kind::InvalidValue(found, expected) => {
                if expected == "a duration"
                    && let Some(Err(reason)) =
                        literal_text(found).map(|text| duration::parse(&text))
                {
                    return format!("is wrong: {reason}");
                }
                let found = match found {
                    Actual::Str(text) => format!("`{text}`"),
                    found => describe_actual(found),
                };
                format!("is {found}, and should be {}", describe_expected(expected))
            }
            Kind::Message(reason) if reason.contains("socket address") => format!(
                "is {}, which is not an IP address with a port; write for example 0.0.0.0:8883 or [::]:8883",
                value()
            ),
            Kind::Message(reason) => {
                let value = value();
                let bare = value.trim_matches('`');
                let bare = bare.strip_prefix("the number ").unwrap_or(bare);
                if reason.contains(bare) {
                    format!("is wrong: {reason}")
                } else {
                    format!("is {value}, which is wrong: {reason}")
                }
            }
            Kind::InvalidLength(length, expected) => {
                format!(
                    "has {length} parts, and should have {}",
                    describe_expected(expected)
                )
            }
            Kind::ISizeOutOfRange(_) | Kind::USizeOutOfRange(_) => {
                "is too large a number".to_owned()
            }
            Kind::Unsupported(found) | Kind::UnsupportedKey(found, _) => {
                format!("cannot be {}", describe_actual(found))
            }
            other => format!("is wrong: {other}"),
        }
    }
}

/// Returns a string or number as it is written in the file.
fn literal_text(found: &Actual) -> Option<String> {
    match found {
        Actual::Str(text) => Some(text.clone()),
        Actual::Unsigned(number) => Some(number.to_string()),
        Actual::Signed(number) => Some(number.to_string()),
        Actual::Float(number) => Some(number.to_string()),
        _ => None,
    }
}

/// Describes a value without Rust type names.
fn describe_actual(found: &Actual) -> String {
    match found {
        Actual::Bool(value) => value.to_string(),
        Actual::Unsigned(value) => format!("the number {value}"),
        Actual::Signed(value) => format!("the number {value}"),
        Actual::Float(value) => format!("the number {value}"),
        Actual::Char(value) => format!("`{value}`"),
        Actual::Str(_) | Actual::Bytes(_) => "a string".to_owned(),
        Actual::Seq => "a list".to_owned(),
        Actual::Map => "a table".to_owned(),
        _ => "something else".to_owned(),
    }
}

/// Describes the expected type in the terms of the file.
fn describe_expected(expected: &str) -> String {
    let word = match expected {
        "u8" => "a whole number from 0 to 255",
        "u16" => "a whole number from 0 to 65535",
        "u32" | "u64" | "usize" | "u128" => "a whole number from 0",
        "i8" | "i16" | "i32" | "i64" | "isize" => "a whole number",
        "f32" | "f64" => "a number",
        "bool" | "a boolean" => "true or false",
        "a string" | "string" | "a borrowed string" | "a character" => "a string in quotes",
        "path string" => "a path in quotes",
        "a duration" => "a duration such as \"90s\", \"30min\" or \"7days\"",
        "a map" => "a table",
        "socket address" => "an IP address with a port, for example \"0.0.0.0:8883\"",
        expected if expected.starts_with("a sequence") => "a list",
        expected if expected.starts_with("struct ") => "a table",
        expected => expected,
    };
    word.to_owned()
}
