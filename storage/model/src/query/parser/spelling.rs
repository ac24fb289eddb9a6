//! Rewrites a query so that it means the same when it is parsed as stored text.

use std::ops::Range;

use super::Parser;

/// A name with a hyphen or a leading digit that is written without `[[ ]]`.
pub(super) struct BareName {
    /// Byte offsets in the query.
    pub(super) span: Range<usize>,
    /// Whether it is a subtraction in stored text.
    pub(super) is_ambiguous: bool,
}

impl Parser<'_> {
    /// Returns the parsed text with `[[ ]]` around its ambiguous names.
    pub(super) fn into_respelled(mut self) -> String {
        self.bare_names.retain(|name| name.is_ambiguous);
        self.bare_names.sort_by_key(|name| name.span.start);
        let mut text = self.text.to_owned();
        for name in self.bare_names.into_iter().rev() {
            text.insert_str(name.span.end, "]]");
            text.insert_str(name.span.start, "[[");
        }
        text
    }
}
