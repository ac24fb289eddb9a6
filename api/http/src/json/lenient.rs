//! Converts method payloads from the syntax of Json.NET to JSON.
//!
//! The service SDK for C# checks a payload with Json.NET, and then copies its text into the request. That parser also
//! accepts single quotes, names without quotes, comments, trailing commas, hexadecimal numbers and control characters
//! in strings. IoT Hub accepts such payloads, and devices need JSON. Source: `Azure/azure-iot-sdk-csharp`,
//! `CloudToDeviceMethod.cs`, `SetPayloadJson`.
//!
//! Valid JSON is never rewritten. Text that cannot be converted is returned unchanged, so that the position in a
//! parser's error refers to what the client sent.

use std::borrow::Cow;

use serde::de::IgnoredAny;
use serde_json::Value;

/// Converts a text that is a payload as a whole.
pub(crate) fn payload(text: &str) -> Cow<'_, str> {
    convert_if_invalid(text, || {
        let mut json = String::new();
        let rest = push_value(&mut json, text)?;
        skip_blanks(rest)?.is_empty().then_some(json)
    })
}

/// Converts the values of a document's fields named `payload`. The rest of the document must be JSON.
pub(crate) fn payload_fields(text: &str) -> Cow<'_, str> {
    convert_if_invalid(text, || {
        let mut json = String::new();
        let mut rest = text;
        while let Some(start) = rest.find('"') {
            let (string, after) = split_string(&rest[start..])?;
            json.push_str(&rest[..rest.len() - after.len()]);
            rest = after;
            if string.eq_ignore_ascii_case("payload")
                && let Some(value) = after.trim_start().strip_prefix(':')
            {
                json.push(':');
                rest = skip_blanks(push_value(&mut json, value)?)?;
                // Without the blanks, `1 2` would become `12`.
                rest.strip_prefix([',', '}'])?;
            }
        }
        Some(json + rest)
    })
}

fn convert_if_invalid(text: &str, convert: impl FnOnce() -> Option<String>) -> Cow<'_, str> {
    let is_json = |text: &str| serde_json::from_str::<IgnoredAny>(text).is_ok();
    if is_json(text) {
        return text.into();
    }
    let converted = convert().filter(|json| is_json(json));
    converted.map_or(text.into(), Cow::Owned)
}

/// Converts the value at the start of `rest` token by token, and returns the text after it. The result may still be
/// invalid JSON.
fn push_value<'a>(json: &mut String, mut rest: &'a str) -> Option<&'a str> {
    let mut depth = 0_usize;
    loop {
        rest = skip_blanks(rest)?;
        rest = match rest.chars().next()? {
            mark @ ('{' | '[' | '}' | ']' | ',' | ':') => {
                if matches!(mark, '{' | '[') {
                    depth += 1;
                } else if matches!(mark, '}' | ']') {
                    depth = depth.checked_sub(1)?;
                    remove_trailing_comma(json);
                }
                json.push(mark);
                &rest[1..]
            }
            '"' | '\'' => push_string(json, rest)?,
            _ => push_word(json, rest)?,
        };
        if depth == 0 {
            return Some(rest);
        }
    }
}

fn remove_trailing_comma(json: &mut String) {
    if json
        .strip_suffix(',')
        .is_some_and(|before| !before.ends_with(['[', '{']))
    {
        json.pop();
    }
}

/// Converts the string at the start of `text`, and returns the text after it.
fn push_string<'a>(json: &mut String, text: &'a str) -> Option<&'a str> {
    let (string, rest) = split_string(text)?;
    json.push('"');
    let mut chars = string.chars();
    while let Some(char) = chars.next() {
        match char {
            '\\' => match chars.next()? {
                '\'' => json.push('\''),
                escaped => json.extend(['\\', escaped]),
            },
            '"' | '\0'..='\x1f' => {
                let quoted = Value::from(char.to_string()).to_string();
                json.push_str(&quoted[1..quoted.len() - 1]);
            }
            _ => json.push(char),
        }
    }
    json.push('"');
    Some(rest)
}

/// Converts the number, literal or unquoted name at the start of `text`, and returns the text after it.
fn push_word<'a>(json: &mut String, text: &'a str) -> Option<&'a str> {
    let is_in_word = |char: char| char.is_alphanumeric() || "_$.+-".contains(char);
    let rest = text.trim_start_matches(is_in_word);
    let word = &text[..text.len() - rest.len()];
    // Without its white space, `[1 2]` would become `[12]`.
    if word.is_empty() || json.ends_with(is_in_word) {
        return None;
    }
    if skip_blanks(rest)?.starts_with(':') {
        json.extend(["\"", word, "\""]);
    } else if let Some(digits) = word.strip_prefix("0x").or(word.strip_prefix("0X")) {
        json.push_str(&u64::from_str_radix(digits, 16).ok()?.to_string());
    } else {
        json.push_str(word);
    }
    Some(rest)
}

/// Splits a text that starts with a quote into the string's raw content and the text after the closing quote.
fn split_string(text: &str) -> Option<(&str, &str)> {
    let mut chars = text.char_indices();
    let (_, quote) = chars.next()?;
    while let Some((index, char)) = chars.next() {
        if char == quote {
            return Some((&text[1..index], &text[index + 1..]));
        }
        if char == '\\' {
            chars.next();
        }
    }
    None
}

/// Skips white space and comments. Returns `None` if a block comment is not closed.
fn skip_blanks(mut text: &str) -> Option<&str> {
    loop {
        text = text.trim_start();
        text = if let Some(comment) = text.strip_prefix("/*") {
            comment.split_once("*/")?.1
        } else if let Some(comment) = text.strip_prefix("//") {
            comment.split_once('\n').map_or("", |(_, rest)| rest)
        } else {
            return Some(text);
        };
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::{payload, payload_fields};

    fn request(payload: &str) -> String {
        format!(r#"{{"methodName":"payload","payload":{payload},"timeoutInSeconds":5}}"#)
    }

    #[test]
    fn the_syntax_of_json_net_becomes_json() {
        for (text, json) in [
            ("'a line'", r#""a line""#),
            ("{a:'b'}", r#"{"a":"b"}"#),
            (
                "{ 'a' : [1.50, true, null,], $b_2: {ü: -1e+3}, }",
                r#"{"a":[1.50,true,null],"$b_2":{"ü":-1e+3}}"#,
            ),
            (r#"'it\'s "x" \u00e4\\'"#, r#""it's \"x\" \u00e4\\""#),
            ("\"two\nlines\"", r#""two\nlines""#),
            ("/* a */ [0x1F, // b\n '//c'] /* d */", r#"[31,"//c"]"#),
            ("{payload:'}'}", r#"{"payload":"}"}"#),
        ] {
            assert_eq!(payload(text), json);
            assert_eq!(payload_fields(&request(text)), request(json));
        }
    }

    #[test]
    fn json_and_text_that_is_no_value_stay_as_they_are() {
        for text in [
            r#"{ "b": 1.0, "a": "'x'" }"#,
            "",
            "a line",
            "word",
            "NaN",
            "'open",
            "{a:b}",
            "{a:1",
            "[1 2]",
            "[,]",
            "'a' 'b'",
            "1 /* open",
            "1 2",
            "tr/**/ue",
        ] {
            assert_eq!(payload(text), text);
            assert_eq!(payload_fields(&request(text)), request(text));
        }
    }

    #[test]
    fn other_fields_must_be_json() {
        for text in [
            r#"{"methodName":'m',"payload":'a'}"#,
            r#"{methodName:"m"}"#,
            r#"{"payload":1,}"#,
        ] {
            assert_eq!(payload_fields(text), text);
        }
    }

    proptest! {
        #[test]
        fn no_text_makes_the_conversion_panic(text in r#"[\[\]{}:,'"\\/*a1 ü\n]{0,24}"#) {
            let _ = payload(&text);
            let _ = payload_fields(&request(&text));
        }
    }
}
