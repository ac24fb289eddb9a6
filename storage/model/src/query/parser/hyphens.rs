//! Decides whether a hyphen without spaces is part of a name or a minus sign.
//!
//! | text | reading |
//! |---|---|
//! | `tags.batch-3fa9 = 1`, `IS_DEFINED(tags.line-1)` | a name, because it is no valid subtraction |
//! | `tags.line-1 = 'x'` | a name, because a difference never equals a string; but see [`Origin::Stored`] |
//! | `tags.count-1 > 5` | a subtraction, with a warning |

use std::ops::Range;

use super::super::ast::{Expr, Path};
use super::super::lexer::{self, Kind};
use super::expression::Nested;
use super::spelling::BareName;
use super::{Origin, Parsed, Parser};

/// The maximum number of warnings about one text.
const MAX_WARNINGS: usize = 3;

/// A subtraction in a query that is also a valid path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ambiguity {
    pub text: String,
    /// How the path is written unambiguously.
    pub path: String,
}

/// A subtraction that is also a valid path, while it is parsed.
pub(super) struct Difference {
    /// Byte offsets in the query.
    span: Range<usize>,
    path: Path,
    /// Its names, if it is read as a path.
    bare_names: Vec<BareName>,
    is_read_as_path: bool,
}

impl Parser<'_> {
    /// Extends the current token to a name with hyphens or a leading digit, if the text has one there.
    pub(super) fn extend_name(&mut self) {
        if self.extends_names
            && let Some(token) = lexer::extended_name(self.text, self.position)
            && let Kind::Word(name) = token.kind
        {
            self.bare_names.push(BareName {
                span: token.at..token.at + name.len(),
                is_ambiguous: false,
            });
            self.token = token;
        }
    }

    /// Parses a path in an expression. If the text is also a valid subtraction, parses only its first term.
    pub(super) fn path_operand(&mut self) -> Parsed<Path> {
        let start = self.at();
        let is_later_term = |difference: &Difference| difference.span.contains(&start);
        if self.differences.last().is_some_and(is_later_term) {
            return self.with_plain_names(Self::path);
        }
        let earlier = self.bare_names.len();
        let extended = self.path();
        if self.bare_names.len() == earlier {
            return extended;
        }
        let span = start..self.position;
        let bare_names = self.bare_names.split_off(earlier);
        if let Ok(path) = extended {
            let subtraction = self.with_plain_names(|parser| parser.skip_subtraction(&span));
            self.bare_names.truncate(earlier);
            if subtraction.is_err() {
                self.bare_names.extend(bare_names);
                self.seek(span.end);
                return Ok(path);
            }
            self.differences.push(Difference {
                span,
                path,
                bare_names,
                is_read_as_path: false,
            });
        }
        self.seek(start);
        self.with_plain_names(Self::path)
    }

    /// Runs `parse`, and marks its result if that is exactly one [`Difference`].
    pub(super) fn mark_difference(
        &mut self,
        parse: impl FnOnce(&mut Self) -> Parsed<Nested>,
    ) -> Parsed<Nested> {
        let start = self.at();
        let index = self.differences.len();
        let mut parsed = parse(self)?;
        let is_whole = |difference: &Difference| difference.span == (start..self.position);
        if self.differences.get(index).is_some_and(is_whole) {
            parsed.difference = Some(index);
        }
        Ok(parsed)
    }

    /// Turns `operand` into a path if it is a [`Difference`] and `needs_text`, that is, is compared with strings.
    pub(super) fn prefer_path(&mut self, operand: &mut Nested, needs_text: bool) {
        let applies = needs_text && self.origin == Origin::Input;
        let Some(index) = operand.difference.take().filter(|_| applies) else {
            return;
        };
        let difference = &mut self.differences[index];
        difference.is_read_as_path = true;
        operand.expr = Expr::Path(difference.path.clone());
        self.bare_names
            .retain(|name| !difference.span.contains(&name.span.start));
        for name in difference.bare_names.drain(..) {
            self.bare_names.push(BareName {
                is_ambiguous: true,
                ..name
            });
        }
    }

    /// Returns the subtractions that could have been meant as a path.
    pub(super) fn ambiguities(&self) -> impl Iterator<Item = Ambiguity> {
        let subtractions = self.differences.iter().filter(|it| !it.is_read_as_path);
        subtractions.map(|difference| Ambiguity {
            text: self.text[difference.span.clone()].to_owned(),
            path: difference.path.to_string(),
        })
    }

    /// Returns a warning for each of the first ambiguities.
    pub(super) fn warnings(&self) -> Vec<String> {
        let warning = |Ambiguity { text, path }| {
            format!(
                "{text:.100} is read as a subtraction: write {path:.120} for a name with a hyphen, or put spaces around the minus sign"
            )
        };
        self.ambiguities().take(MAX_WARNINGS).map(warning).collect()
    }

    /// Parses `span` as a subtraction. The last term may end after it, as a function call does.
    fn skip_subtraction(&mut self, span: &Range<usize>) -> Parsed<()> {
        self.seek(span.start);
        self.path()?;
        while self.position < span.end {
            self.expect_symbol("-")?;
            self.unary_minus()?;
        }
        Ok(())
    }

    /// Runs `parse` without [`Self::extend_name`].
    fn with_plain_names<T>(&mut self, parse: impl FnOnce(&mut Self) -> T) -> T {
        let before = std::mem::replace(&mut self.extends_names, false);
        let parsed = parse(self);
        self.extends_names = before;
        parsed
    }
}
