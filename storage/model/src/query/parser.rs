//! A recursive-descent parser. It reports the first invalid character.

mod check;
mod expression;
mod hyphens;
mod names;
mod primary;
mod select;
mod spelling;
mod text;

pub use self::hyphens::Ambiguity;
pub use self::text::QueryText;

use self::hyphens::Difference;
use self::spelling::BareName;
use super::ast::{Query, Source};
use super::error::QueryError;
use super::lexer::{self, Kind, Token};
use crate::limits::MAX_QUERY_CHARS;

/// An alias of `devices`. It is a prefix of paths only in a query that has it after `FROM`.
const DEVICES_ALIAS: &str = "c";

pub(super) type Parsed<T> = Result<T, QueryError>;

pub(super) struct Parser<'t> {
    text: &'t str,
    origin: Origin,
    token: Token<'t>,
    /// The byte offset from which `token` was read: the end of the previous one.
    position: usize,
    /// The current nesting depth.
    depth: usize,
    source: Source,
    /// Whether `FROM` is followed by [`DEVICES_ALIAS`].
    has_alias: bool,
    /// Disables validation of top-level field names.
    any_names: bool,
    /// Whether names may have hyphens or begin with a digit.
    extends_names: bool,
    bare_names: Vec<BareName>,
    /// Subtractions that are also valid paths.
    differences: Vec<Difference>,
}

/// Where a text comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// A client.
    Input,
    /// A stored document or another node. Whatever an earlier release accepted keeps its meaning, so
    /// `tags.line-1 = 'x'` is a subtraction. [`QueryText::to_stored`] converts input.
    Stored,
}

impl Query {
    /// Parses a query.
    ///
    /// # Errors
    /// Fails on more than [`MAX_QUERY_CHARS`] characters, a syntax error, an unknown top-level field or inconsistent
    /// clauses.
    pub fn parse(text: &str) -> Result<Self, QueryError> {
        Parser::new(text, Origin::Input)?.query()
    }

    /// Parses a query that was stored, or that another node sent.
    ///
    /// # Errors
    /// Same as [`Self::parse`].
    pub fn parse_stored(text: &str) -> Result<Self, QueryError> {
        Parser::new(text, Origin::Stored)?.query()
    }

    /// Parses a query and also returns its text for [`Self::parse_stored`].
    ///
    /// # Errors
    /// Same as [`Self::parse`].
    pub fn parse_and_spell(text: &str) -> Result<(Self, String), QueryError> {
        let mut parser = Parser::new(text, Origin::Input)?;
        let query = parser.query()?;
        Ok((query, parser.into_respelled()))
    }

    /// Parses the stored target condition of a job or configuration: a `WHERE` expression, or `*` for all. It selects
    /// from `source` unless it begins with `FROM devices.modules`.
    ///
    /// # Errors
    /// Same as [`Self::parse`].
    pub(super) fn parse_condition(text: &str, source: Source) -> Result<Self, QueryError> {
        Parser::new(text, Origin::Stored)?.condition(source)
    }

    /// Parses a query without validating field names.
    #[cfg(test)]
    pub(super) fn parse_any_names(text: &str) -> Result<Self, QueryError> {
        let mut parser = Parser::new(text, Origin::Input)?;
        parser.any_names = true;
        parser.query()
    }
}

impl std::str::FromStr for Query {
    type Err = QueryError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::parse(text)
    }
}

impl<'t> Parser<'t> {
    fn new(text: &'t str, origin: Origin) -> Parsed<Self> {
        if let Some((byte, _)) = text.char_indices().nth(MAX_QUERY_CHARS) {
            let message = format!("a query has at most {MAX_QUERY_CHARS} characters");
            return Err(QueryError::at(text, byte, message));
        }
        let mut parser = Self {
            text,
            origin,
            token: lexer::token_at(text, 0),
            position: 0,
            depth: 0,
            source: Source::Devices,
            has_alias: false,
            any_names: false,
            extends_names: true,
            bare_names: Vec::new(),
            differences: Vec::new(),
        };
        parser.peek_source();
        Ok(parser)
    }

    /// Looks ahead to the `FROM` clause, because earlier paths may be prefixed with the collection's name.
    fn peek_source(&mut self) {
        while !matches!(self.kind(), Kind::End) && !self.take_keyword("FROM") {
            if self.take_symbol(".") || self.take_keyword("AS") {
                self.extend_name();
            }
            self.advance();
        }
        self.has_alias = self.is_keyword(DEVICES_ALIAS);
        // An invalid source is reported when the parser reaches it.
        self.source = self.source().unwrap_or(Source::Devices);
        self.bare_names.clear();
        self.seek(0);
    }

    /// Continues with the first token at or after byte `position`.
    fn seek(&mut self, position: usize) {
        self.position = position;
        self.token = lexer::token_at(self.text, position);
    }

    fn advance(&mut self) {
        self.seek(self.token.end);
    }

    fn kind(&self) -> &Kind<'t> {
        &self.token.kind
    }

    fn peek_kind(&self) -> Kind<'t> {
        lexer::token_at(self.text, self.token.end).kind
    }

    /// Returns the byte offset of the current token.
    fn at(&self) -> usize {
        self.token.at
    }

    fn error(&self, at: usize, message: impl Into<String>) -> QueryError {
        QueryError::at(self.text, at, message)
    }

    /// Returns the error for an unexpected token.
    fn expected<T>(&self, description: &str) -> Parsed<T> {
        let found = match self.kind() {
            Kind::Bad(message) => return Err(self.error(self.at(), *message)),
            Kind::Word(word) => (*word).to_owned(),
            Kind::Raw(name) => format!("[[{name}]]"),
            Kind::Text(_) => "a string".to_owned(),
            Kind::Number(number) => number.to_string(),
            Kind::Symbol(symbol) => (*symbol).to_owned(),
            Kind::End => "the end".to_owned(),
        };
        Err(self.error(self.at(), format!("expected {description}, found {found}")))
    }

    fn is_keyword(&self, keyword: &str) -> bool {
        matches!(self.kind(), Kind::Word(word) if word.eq_ignore_ascii_case(keyword))
    }

    fn is_symbol(&self, symbol: &str) -> bool {
        matches!(self.kind(), Kind::Symbol(found) if *found == symbol)
    }

    fn take_keyword(&mut self, keyword: &str) -> bool {
        let found = self.is_keyword(keyword);
        if found {
            self.advance();
        }
        found
    }

    fn take_symbol(&mut self, symbol: &str) -> bool {
        let found = self.is_symbol(symbol);
        if found {
            self.advance();
        }
        found
    }

    fn expect_keyword(&mut self, keyword: &str) -> Parsed<()> {
        if self.take_keyword(keyword) {
            Ok(())
        } else {
            self.expected(keyword)
        }
    }

    fn expect_symbol(&mut self, symbol: &str) -> Parsed<()> {
        if self.take_symbol(symbol) {
            Ok(())
        } else {
            self.expected(symbol)
        }
    }

    /// Parses a non-empty comma-separated list.
    fn list<T>(&mut self, parse_item: impl Fn(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        let mut found = vec![parse_item(self)?];
        while self.take_symbol(",") {
            found.push(parse_item(self)?);
        }
        Ok(found)
    }
}
