//! The functions that conditions can call. Positions and lengths count UTF-16 code units, as IoT Hub's do.

use super::value::{Type, Value};
use crate::nearest::{Reach, nearest};

#[derive(Debug)]
pub(super) struct Function {
    name: &'static str,
    kind: Kind,
    pub(super) result: Type,
}

#[derive(Debug)]
enum Kind {
    Math(fn(f64) -> f64),
    Power,
    AsNumber,
    /// Accepts any value and never returns undefined.
    Predicate(fn(&Value<'_>) -> bool),
    OfText(fn(&str) -> Value<'static>),
    OfTwoTexts(fn(&str, &str) -> Value<'static>),
    Concat,
    Substring,
}

macro_rules! functions {
    ($($name:literal -> $result:ident, $kind:expr;)*) => {
        static FUNCTIONS: &[Function] = {
            use Kind::*;
            use Value::{Array, Bool, Null, Number, Object, Text, Undefined};
            &[$(Function { name: $name, kind: $kind, result: Type::$result },)*]
        };
    };
}

functions! {
    "abs" -> Number, Math(f64::abs);
    "ceiling" -> Number, Math(f64::ceil);
    "exp" -> Number, Math(f64::exp);
    "floor" -> Number, Math(f64::floor);
    "power" -> Number, Power;
    "sign" -> Number, Math(|x| if x == 0.0 { 0.0 } else { x.signum() });
    "sqrt" -> Number, Math(f64::sqrt);
    "square" -> Number, Math(|x| x * x);
    "as_number" -> Number, AsNumber;
    "is_array" -> Bool, Predicate(|value| *value == Array);
    "is_bool" -> Bool, Predicate(|value| matches!(value, Bool(_)));
    "is_defined" -> Bool, Predicate(|value| *value != Undefined);
    "is_null" -> Bool, Predicate(|value| *value == Null);
    "is_number" -> Bool, Predicate(|value| matches!(value, Number(_)));
    "is_object" -> Bool, Predicate(|value| *value == Object);
    "is_primitive" -> Bool, Predicate(|value| !matches!(value, Undefined | Array | Object));
    "is_string" -> Bool, Predicate(|value| matches!(value, Text(_)));
    "concat" -> Text, Concat;
    "contains" -> Bool, OfTwoTexts(|text, part| Bool(text.contains(part)));
    "ends_with" -> Bool, OfTwoTexts(|text, part| Bool(text.ends_with(part)));
    "index_of" -> Number,
        OfTwoTexts(|text, part| Number(text.find(part).map_or(-1.0, |at| length(&text[..at]))));
    "length" -> Number, OfText(|text| Number(length(text)));
    "lower" -> Text, OfText(|text| Value::text(text.to_lowercase()));
    "starts_with" -> Bool, OfTwoTexts(|text, part| Bool(text.starts_with(part)));
    "substring" -> Text, Substring;
    "upper" -> Text, OfText(|text| Value::text(text.to_uppercase()));
}

impl Function {
    pub(super) fn named(name: &str) -> Result<&'static Self, String> {
        let mut all = FUNCTIONS.iter();
        all.find(|function| function.name.eq_ignore_ascii_case(name))
            .ok_or_else(|| {
                match nearest(
                    name,
                    FUNCTIONS.iter().map(|function| function.name),
                    Reach::Mistyped,
                ) {
                    Some(suggestion) => {
                        format!("there is no function {name}, did you mean {suggestion}?")
                    }
                    None => format!("there is no function {name}"),
                }
            })
    }

    /// Returns the type of the parameter at this index.
    pub(super) fn parameter(&self, index: usize) -> Type {
        match self.kind {
            Kind::Math(_) | Kind::Power => Type::Number,
            Kind::AsNumber | Kind::Predicate(_) => Type::Any,
            Kind::Substring if index > 0 => Type::Number,
            Kind::OfText(_) if index > 0 => Type::Any,
            Kind::OfText(_) | Kind::OfTwoTexts(_) | Kind::Concat | Kind::Substring => Type::Text,
        }
    }

    pub(super) fn tests_presence(&self) -> bool {
        self.name == "is_defined"
    }

    pub(super) fn tests_null(&self) -> bool {
        self.name == "is_null"
    }

    pub(super) fn check_count(&self, count: usize) -> Result<(), String> {
        let (counts, expected) = match self.kind {
            Kind::Power | Kind::OfTwoTexts(_) => (2..=2, "two arguments"),
            Kind::Substring => (2..=3, "two or three arguments"),
            Kind::Concat => (2..=usize::MAX, "two or more arguments"),
            _ => (1..=1, "one argument"),
        };
        if counts.contains(&count) {
            Ok(())
        } else {
            Err(format!("{} takes {expected}, not {count}", self.name))
        }
    }

    /// Calls the function. `None` means undefined.
    pub(super) fn apply<'a>(&self, arguments: &[Value<'a>]) -> Option<Value<'a>> {
        use Value::{Number, Text};
        Some(match (&self.kind, arguments) {
            (Kind::Math(compute), [Number(x)]) => Value::number(compute(*x)),
            (Kind::Power, [Number(x), Number(y)]) => Value::number(x.powf(*y)),
            (Kind::AsNumber, [Number(x)]) => Number(*x),
            (Kind::AsNumber, [Text(text)]) => {
                Number(text.trim().parse().ok().filter(|x: &f64| x.is_finite())?)
            }
            (Kind::Predicate(predicate), [value]) => Value::Bool(predicate(value)),
            (Kind::OfText(compute), [Text(text)]) => compute(text),
            (Kind::OfTwoTexts(compute), [Text(left), Text(right)]) => compute(left, right),
            (Kind::Concat, all) => all.iter().fold(Value::text(""), Value::concatenate),
            (Kind::Substring, [Text(text), Number(start)]) => {
                substring(text, *start, length(text))?
            }
            (Kind::Substring, [Text(text), Number(start), Number(count)]) => {
                substring(text, *start, start + count)?
            }
            _ => return None,
        })
    }
}

fn length(text: &str) -> f64 {
    text.encode_utf16().count() as f64
}

fn substring(text: &str, start: f64, end: f64) -> Option<Value<'static>> {
    let units: Vec<u16> = text.encode_utf16().collect();
    let part = units.get(start as usize..end as usize)?;
    (0.0 <= start && start <= end).then(|| Value::text(String::from_utf16_lossy(part)))
}
