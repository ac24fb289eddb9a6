//! Splits a condition into tokens.
//!
//! Names may contain almost any character, so `a-1` is a name and arithmetic operators need spaces.

use std::ops::Range;

use super::SpannedError;
use super::expression::Operator;
use crate::text::is_blank;

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Token<'t> {
    /// A name, a keyword or the fields of a path.
    Word(&'t str),
    Number(f64),
    Text(String),
    Operator(Operator),
    /// One of `(),[]{}`.
    Punctuation(char),
}

/// A token and its byte range in the condition.
pub(super) type Spanned<'t> = (Token<'t>, Range<usize>);

/// The recognized symbols, ordered longest first for greedy matching.
const OPERATORS: &[(&str, Operator)] = &[
    ("??", Operator::Coalesce),
    ("||", Operator::Concatenate),
    ("!=", Operator::NotEqual),
    ("<>", Operator::NotEqual),
    ("<=", Operator::LessOrEqual),
    (">=", Operator::GreaterOrEqual),
    ("=", Operator::Equal),
    ("<", Operator::Less),
    (">", Operator::Greater),
    ("+", Operator::Add),
    ("-", Operator::Subtract),
    ("*", Operator::Multiply),
    ("/", Operator::Divide),
    ("%", Operator::Remainder),
];
const DELIMITERS: &str = "()<>@,;:\\\"'/[]?={}‘’“”„";
/// Operators from other languages and their equivalents, for error hints.
const OPERATOR_HINTS: &[(&str, &str)] = &[("==", "="), ("&&", "AND")];

pub(super) fn tokenize(text: &str) -> Result<Vec<Spanned<'_>>, SpannedError> {
    let mut tokens = Vec::new();
    let mut at = 0;
    while let Some(first) = text[at..].chars().next() {
        let rest = &text[at..];
        if is_blank(first) {
            at += first.len_utf8();
        } else if let Some(comment) = rest.strip_prefix("/*") {
            let unterminated = || SpannedError("unterminated comment".into(), at..at + 2);
            at += comment.find("*/").ok_or_else(unterminated)? + 4;
        } else {
            let (token, length) = token(rest, first).map_err(|SpannedError(message, range)| {
                SpannedError(message, at + range.start..at + range.end)
            })?;
            tokens.push((token, at..at + length));
            at += length;
        }
    }
    Ok(tokens)
}

/// Returns a name that begins like a number, such as `8°C`, `.5` or `−18`, unless it is used as the text that a property is.
pub(super) fn malformed_number<'t>(tokens: &[Spanned<'t>]) -> Option<&'t str> {
    let token = |index: usize| tokens.get(index).map(|(token, _)| token);
    (0..tokens.len()).find_map(|index| {
        let Token::Word(word) = token(index)? else {
            return None;
        };
        let (before, after) = (token(index.wrapping_sub(1)), token(index + 1));
        let is_operand = [before, after].into_iter().any(
            |it| matches!(it, Some(Token::Operator(it)) if it.precedence() > Operator::NOT),
        );
        let is_beside_text = [token(index.wrapping_sub(2)), token(index + 2)]
            .into_iter()
            .zip([before, after])
            .any(|pair| matches!(pair, (Some(Token::Text(_)), Some(Token::Operator(it))) if it.precedence() > Operator::NOT));
        let continues_path = before == Some(&Token::Punctuation(']'));
        let digits = word.trim_start_matches(['−', '–', '.']);
        let is_malformed = digits.starts_with(|first: char| first.is_ascii_digit());
        (is_malformed && is_operand && !is_beside_text && !continues_path).then_some(*word)
    })
}

/// Returns the token at the front of `rest`, with its length.
fn token(rest: &str, first: char) -> Result<(Token<'_>, usize), SpannedError> {
    if let Some((wrong, right)) = OPERATOR_HINTS
        .iter()
        .find(|(wrong, _)| rest.starts_with(wrong))
    {
        return Err(SpannedError(
            format!("write {right} for {wrong}"),
            0..wrong.len(),
        ));
    }
    if let Some((symbol, operator)) = OPERATORS
        .iter()
        .find(|(symbol, _)| rest.starts_with(symbol))
    {
        return Ok((Token::Operator(*operator), symbol.len()));
    }
    let refuse = |message: String| Err(SpannedError(message, 0..first.len_utf8()));
    match first {
        '(' | ')' | ',' | '[' | ']' | '{' | '}' => Ok((Token::Punctuation(first), 1)),
        '\'' | '"' => quoted(rest, first),
        '‘' | '’' | '“' | '”' | '„' => {
            refuse(format!("write a straight quote for {first}"))
        }
        _ if DELIMITERS.contains(first) => refuse(format!("unexpected character {first}")),
        _ => Ok(word(rest)),
    }
}

fn word(rest: &str) -> (Token<'_>, usize) {
    let ends_word = |(at, character): &(usize, char)| {
        is_blank(*character)
            || DELIMITERS.contains(*character)
            || ["!=", "||"]
                .iter()
                .any(|symbol| rest[*at..].starts_with(symbol))
    };
    let length = rest
        .char_indices()
        .find(ends_word)
        .map_or(rest.len(), |(at, _)| at);
    let word = &rest[..length];
    let token = match number(word) {
        Some(number) => Token::Number(number),
        None if word.eq_ignore_ascii_case("and") => Token::Operator(Operator::And),
        None if word.eq_ignore_ascii_case("or") => Token::Operator(Operator::Or),
        None => Token::Word(word),
    };
    (token, length)
}

fn number(word: &str) -> Option<f64> {
    if let Some(digits) = word.strip_prefix("0x").or(word.strip_prefix("0X")) {
        return u64::from_str_radix(digits, 16)
            .ok()
            .map(|whole| whole as f64);
    }
    let begins_with_digit = word.starts_with(|first: char| first.is_ascii_digit());
    word.parse().ok().filter(|_| begins_with_digit)
}

fn quoted(rest: &str, quote: char) -> Result<(Token<'_>, usize), SpannedError> {
    // Collect UTF-16, because two escapes may form a surrogate pair.
    let mut units = Vec::new();
    let mut characters = rest.char_indices().skip(1);
    while let Some((at, character)) = characters.next() {
        if character == quote {
            return Ok((Token::Text(String::from_utf16_lossy(&units)), at + 1));
        }
        if character != '\\' {
            units.extend_from_slice(character.encode_utf16(&mut [0; 2]));
            continue;
        }
        let unit = match characters.next().map(|(_, escaped)| escaped) {
            Some(plain @ ('\'' | '"' | '\\' | '/')) => Some(plain as u16),
            Some('b') => Some(8),
            Some('t') => Some(9),
            Some('n') => Some(10),
            Some('f') => Some(12),
            Some('r') => Some(13),
            Some('u') => {
                let digits: String = characters
                    .by_ref()
                    .take(4)
                    .map(|(_, digit)| digit)
                    .collect();
                u16::from_str_radix(&digits, 16).ok()
            }
            _ => None,
        };
        let unknown = || {
            SpannedError(
                r"unknown escape; write \\ for a backslash".into(),
                at..at + 1,
            )
        };
        units.push(unit.ok_or_else(unknown)?);
    }
    Err(SpannedError(
        format!("the string has no closing {quote}"),
        0..rest.len(),
    ))
}
