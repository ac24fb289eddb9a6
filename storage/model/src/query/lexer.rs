//! Splits text into tokens. An error becomes a token too, and is reported when the parser reaches it.

mod literal;

use super::number::Number;

/// Words that a path can't begin with unless it is put into `[[ ]]`.
const KEYWORDS: [&str; 21] = [
    "SELECT",
    "TOP",
    "FROM",
    "WHERE",
    "GROUP",
    "ORDER",
    "BY",
    "ASC",
    "DESC",
    "AS",
    "AND",
    "OR",
    "NOT",
    "IN",
    "NIN",
    "LIKE",
    "ESCAPE",
    "TRUE",
    "FALSE",
    "NULL",
    "UNDEFINED",
];

/// The recognized symbols, ordered longest first for greedy matching.
const SYMBOLS: [&str; 19] = [
    "!=", "<>", "<=", ">=", "=", "<", ">", "+", "-", "*", "/", "%", "|", "(", ")", "[", "]", ",",
    ".",
];

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Token<'t> {
    pub(super) kind: Kind<'t>,
    /// Byte offset in the query. For [`Kind::Bad`], that of the error.
    pub(super) at: usize,
    /// Byte offset of the token's end.
    pub(super) end: usize,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Kind<'t> {
    /// A name or keyword.
    Word(&'t str),
    /// `[[name]]`, without the brackets.
    Raw(&'t str),
    Text(String),
    Number(Number),
    Symbol(&'static str),
    /// Invalid input, with an error message.
    Bad(&'static str),
    End,
}

/// Returns the first token at or after byte `from`.
pub(super) fn token_at(text: &str, from: usize) -> Token<'_> {
    let (at, rest) = skip_spaces(text, from);
    match token(rest) {
        Ok((kind, length)) => Token {
            kind,
            at,
            end: at + length,
        },
        Err(LexError { message, offset }) => Token {
            kind: Kind::Bad(message),
            at: at + offset,
            end: text.len(),
        },
    }
}

/// Returns the text at or after byte `from` as one word, if it is a name with inner hyphens or a leading digit. Only the
/// parser knows where such a name can stand.
pub(super) fn extended_name(text: &str, from: usize) -> Option<Token<'_>> {
    let (at, rest) = skip_spaces(text, from);
    let length = rest.find(|char| !continues_word(char) && char != '-');
    let name = rest[..length.unwrap_or(rest.len())].trim_end_matches('-');
    let is_extended = name.contains('-') || !name.starts_with(begins_word);
    (name.starts_with(continues_word) && is_extended).then_some(Token {
        kind: Kind::Word(name),
        at,
        end: at + name.len(),
    })
}

/// Returns the offset of the first character at or after `from` that is not a space, and the text from there on.
fn skip_spaces(text: &str, from: usize) -> (usize, &str) {
    let rest = text.get(from..).unwrap_or_default().trim_start();
    (text.len() - rest.len(), rest)
}

/// A lexical error, and its offset in bytes from the token's start.
struct LexError {
    message: &'static str,
    offset: usize,
}

impl LexError {
    fn at(offset: usize, message: &'static str) -> Self {
        Self { message, offset }
    }
}

/// Returns the token that a text begins with, and its length in bytes.
fn token(text: &str) -> Result<(Kind<'_>, usize), LexError> {
    let Some(first) = text.chars().next() else {
        return Ok((Kind::End, 0));
    };
    if let Some(rest) = text.strip_prefix("[[") {
        return bracketed_name(rest);
    }
    match first {
        '\'' | '"' => literal::text(text, first),
        '0'..='9' => literal::number(text),
        first if begins_word(first) => {
            let end = text
                .find(|char| !continues_word(char))
                .unwrap_or(text.len());
            Ok((Kind::Word(&text[..end]), end))
        }
        _ => SYMBOLS
            .into_iter()
            .find(|symbol| text.starts_with(symbol))
            .map(|symbol| (Kind::Symbol(symbol), symbol.len()))
            .ok_or(LexError::at(0, "unexpected character")),
    }
}

/// Reads the name between `[[` and `]]`; the name may end in a bracket of its own.
fn bracketed_name(rest: &str) -> Result<(Kind<'_>, usize), LexError> {
    let Some(mut end) = rest.find("]]") else {
        return Err(LexError::at(0, "this [[ is never closed by ]]"));
    };
    while rest[end..].starts_with("]]]") {
        end += 1;
    }
    if end == 0 {
        return Err(LexError::at(2, "expected a name between [[ and ]]"));
    }
    Ok((Kind::Raw(&rest[..end]), end + 4))
}

fn begins_word(char: char) -> bool {
    char.is_alphabetic() || char == '_' || char == '$'
}

fn continues_word(char: char) -> bool {
    begins_word(char) || char.is_numeric()
}

/// Returns whether a name needs no `[[ ]]`.
pub(super) fn is_plain_name(name: &str) -> bool {
    name.starts_with(begins_word) && name.chars().all(continues_word) && !is_keyword(name)
}

pub(super) fn is_keyword(word: &str) -> bool {
    KEYWORDS
        .iter()
        .any(|keyword| keyword.eq_ignore_ascii_case(word))
}
