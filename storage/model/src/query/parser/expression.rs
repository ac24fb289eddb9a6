//! Operators, lowest precedence first: `OR`, `AND`, `NOT`, comparisons with `IN`, `NIN` and `LIKE`, `|`, `+ -`,
//! `* / %`, unary minus.

use super::super::ast::{Arithmetic, Comparison, Expr, Literal, Path};
use super::super::lexer::Kind;
use super::super::like::{InvalidPattern, LikePattern};
use super::{Parsed, Parser};
use crate::limits::MAX_QUERY_DEPTH;

/// An expression and its nesting depth.
pub(super) struct Nested {
    pub(super) expr: Expr<Path>,
    pub(super) depth: usize,
    /// The index in [`Parser::differences`], if the expression is a subtraction that is also a valid path.
    pub(super) difference: Option<usize>,
}

impl Parser<'_> {
    pub(super) fn expression(&mut self) -> Parsed<Nested> {
        self.descend(|parser| {
            parser.chain("OR", Expr::Any, |parser| {
                parser.chain("AND", Expr::All, Self::negation)
            })
        })
    }

    /// Runs `parse` one level deeper, enforcing the depth limit.
    fn descend(&mut self, parse: impl FnOnce(&mut Self) -> Parsed<Nested>) -> Parsed<Nested> {
        if self.depth >= MAX_QUERY_DEPTH {
            return Err(self.depth_error(self.at()));
        }
        self.depth += 1;
        let parsed = parse(self);
        self.depth -= 1;
        parsed
    }

    /// Pairs `expr` with its depth, one more than `inner`, enforcing the depth limit.
    pub(super) fn with_depth(&self, at: usize, inner: usize, expr: Expr<Path>) -> Parsed<Nested> {
        if inner >= MAX_QUERY_DEPTH {
            return Err(self.depth_error(at));
        }
        let depth = inner + 1;
        Ok(Nested {
            expr,
            depth,
            difference: None,
        })
    }

    fn depth_error(&self, at: usize) -> super::QueryError {
        let message = format!("at most {MAX_QUERY_DEPTH} expressions can be nested");
        self.error(at, message)
    }

    /// Parses terms separated by `keyword`. A single term is returned unwrapped.
    fn chain(
        &mut self,
        keyword: &str,
        join: fn(Vec<Expr<Path>>) -> Expr<Path>,
        term: impl Fn(&mut Self) -> Parsed<Nested>,
    ) -> Parsed<Nested> {
        let at = self.at();
        let first = term(self)?;
        if !self.is_keyword(keyword) {
            return Ok(first);
        }
        let mut depth = first.depth;
        let mut terms = vec![first.expr];
        while self.take_keyword(keyword) {
            let next = term(self)?;
            depth = depth.max(next.depth);
            terms.push(next.expr);
        }
        self.with_depth(at, depth, join(terms))
    }

    fn negation(&mut self) -> Parsed<Nested> {
        let at = self.at();
        if !self.take_keyword("NOT") {
            return self.comparison();
        }
        let inner = self.descend(Self::negation)?;
        self.with_depth(at, inner.depth, Expr::Not(Box::new(inner.expr)))
    }

    fn comparison(&mut self) -> Parsed<Nested> {
        let mut left = self.bit_or()?;
        loop {
            let at = self.at();
            if let Some(operator) = self.take_comparison() {
                let mut right = self.bit_or()?;
                self.prefer_path(&mut left, is_text(&right.expr));
                self.prefer_path(&mut right, is_text(&left.expr));
                let depth = left.depth.max(right.depth);
                let expr = Expr::Compare(operator, Box::new(left.expr), Box::new(right.expr));
                left = self.with_depth(at, depth, expr)?;
            } else if self.take_keyword("IN") {
                let list = self.array()?;
                self.prefer_path(&mut left, is_text_list(&list));
                left = self.with_depth(at, left.depth, Expr::In(Box::new(left.expr), list))?;
            } else if self.take_keyword("NIN") {
                let list = self.array()?;
                self.prefer_path(&mut left, is_text_list(&list));
                left = self.with_depth(at, left.depth, Expr::NotIn(Box::new(left.expr), list))?;
            } else if self.take_keyword("LIKE") {
                let pattern = self.pattern()?;
                self.prefer_path(&mut left, true);
                left = self.with_depth(at, left.depth, Expr::Like(Box::new(left.expr), pattern))?;
            } else {
                return Ok(left);
            }
        }
    }

    fn take_comparison(&mut self) -> Option<Comparison> {
        let Kind::Symbol(found) = *self.kind() else {
            return None;
        };
        let found = if found == "<>" { "!=" } else { found };
        let operator = Comparison::ALL
            .into_iter()
            .find(|operator| operator.symbol() == found)?;
        self.advance();
        Some(operator)
    }

    fn bit_or(&mut self) -> Parsed<Nested> {
        self.arithmetic(&[Arithmetic::BitOr], Self::sum)
    }

    fn sum(&mut self) -> Parsed<Nested> {
        let operators = [Arithmetic::Add, Arithmetic::Subtract];
        self.mark_difference(|parser| parser.arithmetic(&operators, Self::product))
    }

    fn product(&mut self) -> Parsed<Nested> {
        let operators = [
            Arithmetic::Multiply,
            Arithmetic::Divide,
            Arithmetic::Remainder,
        ];
        self.arithmetic(&operators, Self::unary_minus)
    }

    /// Parses left-associative operators of one precedence level.
    fn arithmetic(
        &mut self,
        operators: &[Arithmetic],
        operand: fn(&mut Self) -> Parsed<Nested>,
    ) -> Parsed<Nested> {
        let mut left = operand(self)?;
        loop {
            let at = self.at();
            let Some(operator) = operators
                .iter()
                .copied()
                .find(|operator| self.is_symbol(operator.symbol()))
            else {
                return Ok(left);
            };
            self.advance();
            let right = operand(self)?;
            let depth = left.depth.max(right.depth);
            let expr = Expr::Arithmetic(operator, Box::new(left.expr), Box::new(right.expr));
            left = self.with_depth(at, depth, expr)?;
        }
    }

    pub(super) fn unary_minus(&mut self) -> Parsed<Nested> {
        let at = self.at();
        if !self.is_symbol("-") {
            return self.primary();
        }
        if let Kind::Number(_) = self.peek_kind() {
            let number = self.constant()?;
            return self.with_depth(at, 0, Expr::Literal(number));
        }
        self.advance();
        let inner = self.descend(Self::unary_minus)?;
        self.with_depth(at, inner.depth, Expr::Negate(Box::new(inner.expr)))
    }

    fn pattern(&mut self) -> Parsed<LikePattern> {
        let at = self.at();
        let text = self.text("a pattern in quotes")?;
        let mut escape_at = at;
        let mut escape = None;
        if self.take_keyword("ESCAPE") {
            escape_at = self.at();
            escape = Some(self.text("one character in quotes")?);
        }
        LikePattern::parse(text, escape.as_deref()).map_err(|error| {
            let at = match error {
                InvalidPattern::Escape => escape_at,
                InvalidPattern::DanglingEscape => at,
            };
            self.error(at, error.to_string())
        })
    }

    fn text(&mut self, description: &str) -> Parsed<String> {
        let Kind::Text(text) = self.kind() else {
            return self.expected(description);
        };
        let text = text.clone();
        self.advance();
        Ok(text)
    }

    pub(super) fn array(&mut self) -> Parsed<Vec<Literal>> {
        if matches!(self.kind(), Kind::Raw(_)) {
            return self.expected("a list of constants in [ ]");
        }
        self.expect_symbol("[")?;
        if self.take_symbol("]") {
            return Ok(Vec::new());
        }
        let list = self.list(Self::constant)?;
        self.expect_symbol("]")?;
        Ok(list)
    }
}

/// Returns whether `expr` is a string constant or an id.
pub(super) fn is_text(expr: &Expr<Path>) -> bool {
    match expr {
        Expr::Literal(Literal::Text(_)) => true,
        Expr::Path(path) => {
            matches!(path.names(), [name] if name == "deviceId" || name == "moduleId")
        }
        _ => false,
    }
}

/// Returns whether `list` holds strings and nothing else.
pub(super) fn is_text_list(list: &[Literal]) -> bool {
    !list.is_empty() && list.iter().all(|item| matches!(item, Literal::Text(_)))
}
