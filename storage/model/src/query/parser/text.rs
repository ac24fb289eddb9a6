//! Prepares a query or condition to be stored, and finds its warnings.

use serde_json::Value as Json;

use super::super::ast::{Query, Source};
use super::super::versions;
use super::hyphens::Ambiguity;
use super::{Origin, Parser};

/// The text of a query or condition.
#[derive(Debug, Clone, Copy)]
pub enum QueryText<'t> {
    Query(&'t str),
    /// A condition, and its source unless it names another.
    Condition(&'t str, Source),
}

impl<'t> QueryText<'t> {
    /// Returns the text to store for this input, which means the same when it is parsed as stored text.
    ///
    /// It differs from the input only where it must. Invalid input is returned unchanged.
    pub fn to_stored(self) -> String {
        match self.parse(Origin::Input) {
            Some((parser, _)) => parser.into_respelled(),
            None => self.as_str().to_owned(),
        }
    }

    /// Returns the first subtraction in this input that could have been meant as a path. Invalid input has none.
    pub fn ambiguity(self) -> Option<Ambiguity> {
        self.parse(Origin::Input)?.0.ambiguities().next()
    }

    /// Returns the warnings about this input.
    pub fn warnings(self) -> Vec<String> {
        self.warnings_of(Origin::Input, &Json::Null)
    }

    /// Returns the warnings about this stored text.
    pub fn stored_warnings(self) -> Vec<String> {
        self.stored_warnings_given(&Json::Null)
    }

    /// Returns the warnings about this stored text, for twins that have these desired properties.
    pub(crate) fn stored_warnings_given(self, desired: &Json) -> Vec<String> {
        self.warnings_of(Origin::Stored, desired)
    }

    fn warnings_of(self, origin: Origin, desired: &Json) -> Vec<String> {
        // The author of a query sees its rows, but a condition acts on devices unseen.
        let is_condition = matches!(self, Self::Condition(..));
        if !is_condition && !self.as_str().contains('-') {
            return Vec::new();
        }
        let Some((parser, query)) = self.parse(origin) else {
            return Vec::new();
        };
        let mut warnings = parser.warnings();
        if is_condition && let Some(filter) = &query.filter {
            warnings.extend(versions::warnings(filter, desired));
        }
        warnings
    }

    fn as_str(self) -> &'t str {
        match self {
            Self::Query(text) | Self::Condition(text, _) => text,
        }
    }

    /// Returns the parser after it has read the whole text, with the result, or `None` if the text is invalid.
    fn parse(self, origin: Origin) -> Option<(Parser<'t>, Query)> {
        let mut parser = Parser::new(self.as_str(), origin).ok()?;
        let parsed = match self {
            Self::Query(_) => parser.query(),
            Self::Condition(_, source) => parser.condition(source),
        };
        Some((parser, parsed.ok()?))
    }
}
