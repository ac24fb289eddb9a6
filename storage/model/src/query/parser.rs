//! A recursive-descent parser. It reports the first invalid character.

mod check;
mod expression;
mod names;
mod primary;
mod select;

use super::ast::{Item, Path, Projection, Query, Select, Source};
use super::error::QueryError;
use super::lexer::{self, Kind, Token};
use crate::limits::MAX_QUERY_CHARS;

pub(super) type Parsed<T> = Result<T, QueryError>;

pub(super) struct Parser<'t> {
    text: &'t str,
    tokens: Vec<Token<'t>>,
    next: usize,
    /// The current nesting depth.
    depth: usize,
    source: Source,
    /// Disables validation of top-level field names.
    any_names: bool,
    /// Names with a non-canonical spelling.
    spellings: Vec<Spelling>,
}

/// A span of the query and its canonical spelling.
struct Spelling {
    /// Byte offset in the query.
    at: usize,
    length: usize,
    canonical: &'static str,
}

impl Query {
    /// Parses a query.
    ///
    /// # Errors
    /// Fails on more than [`MAX_QUERY_CHARS`] characters, a syntax error, an unknown top-level field or inconsistent
    /// clauses.
    pub fn parse(text: &str) -> Result<Self, QueryError> {
        Parser::new(text, false)?.query()
    }

    /// Parses a query and also returns its text with canonical names, the only spelling that earlier releases accept.
    ///
    /// # Errors
    /// Same as [`Self::parse`].
    pub fn parse_and_spell(text: &str) -> Result<(Self, String), QueryError> {
        let mut parser = Parser::new(text, false)?;
        let query = parser.query()?;
        let mut canonical_text = text.to_owned();
        parser.spellings.sort_by_key(|spelling| spelling.at);
        for Spelling {
            at,
            length,
            canonical,
        } in parser.spellings.iter().rev()
        {
            canonical_text.replace_range(*at..at + length, canonical);
        }
        Ok((query, canonical_text))
    }

    /// Parses the target condition of a job or configuration: a `WHERE` expression, or `*` for all. It selects from
    /// `source` unless it begins with `FROM devices.modules`.
    ///
    /// # Errors
    /// Same as [`Self::parse`].
    pub(super) fn parse_condition(text: &str, source: Source) -> Result<Self, QueryError> {
        let mut parser = Parser::new(text, false)?;
        parser.source = source;
        let mut has_filter = !parser.take_symbol("*");
        if has_filter && parser.take_keyword("FROM") {
            let at = parser.at();
            parser.source = parser.source()?;
            if parser.source == Source::Jobs {
                return Err(parser.error(at, "expected devices or devices.modules"));
            }
            has_filter = parser.take_keyword("WHERE") && !parser.take_symbol("*");
        }
        let filter = has_filter.then(|| parser.expression()).transpose()?;
        if !matches!(parser.kind(), Kind::End) {
            return parser.expected("the end of the condition");
        }
        let id = Path::new(vec!["deviceId".to_owned()]).map(|path| Item {
            projection: Projection::Path(path),
            alias: None,
        });
        Ok(Query {
            top: None,
            select: Select::Items(id.into_iter().collect()),
            source: parser.source,
            filter: filter.map(|parsed| parsed.expr),
            group_by: Vec::new(),
            order_by: Vec::new(),
        })
    }

    /// Parses a query without validating field names.
    #[cfg(test)]
    pub(super) fn parse_any_names(text: &str) -> Result<Self, QueryError> {
        Parser::new(text, true)?.query()
    }
}

impl std::str::FromStr for Query {
    type Err = QueryError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::parse(text)
    }
}

/// Looks ahead to the `FROM` clause, because earlier paths may be prefixed with the collection's name.
fn peek_source(tokens: &[Token<'_>]) -> Option<Source> {
    let is_kind = |index: usize, kind: Kind<'_>| {
        tokens
            .get(index)
            .is_some_and(|token: &Token<'_>| token.kind == kind)
    };
    let is_word = |index: usize, keyword: &str| match tokens.get(index).map(|token| &token.kind) {
        Some(Kind::Word(word)) => word.eq_ignore_ascii_case(keyword),
        _ => false,
    };
    let is_from = |&index: &usize| {
        is_word(index, "FROM") && !(index > 0 && is_kind(index - 1, Kind::Symbol(".")))
    };
    let from = (0..tokens.len()).find(is_from)?;
    let is_subcollection = |name| is_kind(from + 2, Kind::Symbol(".")) && is_word(from + 3, name);
    Some(match () {
        () if is_subcollection("modules") => Source::Modules,
        () if is_subcollection("jobs") => Source::Jobs,
        () => Source::Devices,
    })
}

impl<'t> Parser<'t> {
    fn new(text: &'t str, any_names: bool) -> Parsed<Self> {
        if let Some((byte, _)) = text.char_indices().nth(MAX_QUERY_CHARS) {
            let message = format!("a query has at most {MAX_QUERY_CHARS} characters");
            return Err(QueryError::at(text, byte, message));
        }
        let tokens = lexer::tokens(text);
        let source = peek_source(&tokens).unwrap_or(Source::Devices);
        Ok(Self {
            text,
            tokens,
            next: 0,
            depth: 0,
            source,
            any_names,
            spellings: Vec::new(),
        })
    }

    fn token(&self) -> &Token<'t> {
        // Never advance past the last token.
        &self.tokens[self.next.min(self.tokens.len() - 1)]
    }

    fn kind(&self) -> &Kind<'t> {
        &self.token().kind
    }

    fn peek_kind(&self) -> Option<&Kind<'t>> {
        self.tokens.get(self.next + 1).map(|token| &token.kind)
    }

    /// Returns the byte offset of the current token.
    fn at(&self) -> usize {
        self.token().at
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
        self.next += usize::from(found);
        found
    }

    fn take_symbol(&mut self, symbol: &str) -> bool {
        let found = self.is_symbol(symbol);
        self.next += usize::from(found);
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
