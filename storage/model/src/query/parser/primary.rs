//! Operands: constants, paths, calls, and anything in parentheses.

use super::super::ast::{ARRAY_CONTAINS, Expr, Literal, TextFunction, TypeTest};
use super::super::lexer::Kind;
use super::super::number::Number;
use super::expression::{Nested, is_text, is_text_list};
use super::select::aggregate_function;
use super::{Parsed, Parser};
use crate::limits::MAX_QUERY_DEPTH;

impl Parser<'_> {
    pub(super) fn primary(&mut self) -> Parsed<Nested> {
        let at = self.at();
        if self.take_symbol("(") {
            let inner = self.expression()?;
            self.expect_symbol(")")?;
            return Ok(inner);
        }
        let is_call = matches!(self.peek_kind(), Kind::Symbol("("));
        match *self.kind() {
            Kind::Word(word) if is_call && !super::lexer::is_keyword(word) => self.call(word),
            Kind::Raw(_) => {
                let path = self.path_operand()?;
                self.with_depth(at, 0, Expr::Path(path))
            }
            Kind::Word(word) if constant_word(word).is_none() => {
                let path = self.path_operand()?;
                self.with_depth(at, 0, Expr::Path(path))
            }
            _ => {
                let literal = self.constant()?;
                self.with_depth(at, 0, Expr::Literal(literal))
            }
        }
    }

    fn call(&mut self, name: &str) -> Parsed<Nested> {
        let at = self.at();
        self.advance();
        if name.eq_ignore_ascii_case("IS_DEFINED") {
            self.expect_symbol("(")?;
            let path = self.path()?;
            self.expect_symbol(")")?;
            return self.with_depth(at, 0, Expr::IsDefined(path));
        }
        if name.eq_ignore_ascii_case(ARRAY_CONTAINS) {
            let [mut list, mut inner] = self.two_arguments()?;
            let has_texts =
                matches!(&list.expr, Expr::Literal(Literal::Array(items)) if is_text_list(items));
            self.prefer_path(&mut list, is_text(&inner.expr));
            self.prefer_path(&mut inner, has_texts);
            let depth = list.depth.max(inner.depth);
            let expr = Expr::ArrayContains(Box::new(list.expr), Box::new(inner.expr));
            return self.with_depth(at, depth, expr);
        }
        let test = TypeTest::ALL
            .into_iter()
            .find(|test| test.name().eq_ignore_ascii_case(name));
        if let Some(test) = test {
            self.expect_symbol("(")?;
            let inner = self.expression()?;
            self.expect_symbol(")")?;
            return self.with_depth(at, inner.depth, Expr::IsOfType(test, Box::new(inner.expr)));
        }
        let function = TextFunction::ALL
            .into_iter()
            .find(|function| function.name().eq_ignore_ascii_case(name));
        let Some(function) = function else {
            return Err(self.error(at, unknown_name_message(name)));
        };
        let [mut text, mut part] = self.two_arguments()?;
        self.prefer_path(&mut text, true);
        self.prefer_path(&mut part, true);
        let depth = text.depth.max(part.depth);
        let expr = Expr::Text(function, Box::new(text.expr), Box::new(part.expr));
        self.with_depth(at, depth, expr)
    }

    /// Parses two expressions in parentheses.
    fn two_arguments(&mut self) -> Parsed<[Nested; 2]> {
        self.expect_symbol("(")?;
        let first = self.expression()?;
        self.expect_symbol(",")?;
        let second = self.expression()?;
        self.expect_symbol(")")?;
        Ok([first, second])
    }

    /// Parses a constant, a list of constants included.
    pub(super) fn constant(&mut self) -> Parsed<Literal> {
        let negative = self.is_symbol("-") && matches!(self.peek_kind(), Kind::Number(_));
        if negative {
            self.advance();
        }
        let literal = match self.kind() {
            Kind::Number(number) if negative => {
                Literal::Number(number.negate().unwrap_or(Number::Int(0)))
            }
            Kind::Number(number) => Literal::Number(*number),
            Kind::Text(text) => Literal::Text(text.clone()),
            Kind::Symbol("[") => return self.nested_array(),
            Kind::Word(word) => match constant_word(word) {
                Some(literal) => literal,
                None => return self.expected("a constant"),
            },
            _ => return self.expected("a path, a constant or a function"),
        };
        self.advance();
        Ok(literal)
    }

    fn nested_array(&mut self) -> Parsed<Literal> {
        if self.depth >= MAX_QUERY_DEPTH {
            let message = format!("at most {MAX_QUERY_DEPTH} lists can be nested");
            return Err(self.error(self.at(), message));
        }
        self.depth += 1;
        let list = self.array().map(Literal::Array);
        self.depth -= 1;
        list
    }
}

fn constant_word(word: &str) -> Option<Literal> {
    [
        ("undefined", Literal::Undefined),
        ("null", Literal::Null),
        ("true", Literal::Bool(true)),
        ("false", Literal::Bool(false)),
    ]
    .into_iter()
    .find(|(name, _)| name.eq_ignore_ascii_case(word))
    .map(|(_, literal)| literal)
}

/// Formats the error for an unknown or misplaced function, with a suggestion.
fn unknown_name_message(name: &str) -> String {
    if aggregate_function(name).is_some() {
        return format!("{name} is allowed only in the SELECT clause");
    }
    let normalize = |name: &str| name.replace('_', "").to_ascii_lowercase();
    let known = TextFunction::ALL
        .map(TextFunction::name)
        .into_iter()
        .chain(TypeTest::ALL.map(TypeTest::name))
        .chain(["IS_DEFINED", ARRAY_CONTAINS]);
    match known
        .into_iter()
        .find(|known| normalize(known) == normalize(name))
    {
        Some(known) => format!("there is no function {name}; in twin queries, use {known}"),
        None => format!("there is no function {name}"),
    }
}
