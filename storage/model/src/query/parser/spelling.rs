//! Rewrites a query so that every release reads it in the same way.

use std::ops::Range;

use super::Parser;

/// A span of the query and its canonical spelling.
pub(super) struct Spelling {
    /// Byte offsets in the query.
    pub(super) span: Range<usize>,
    pub(super) canonical: String,
    pub(super) reason: Reason,
}

/// Why a span has another spelling, from the least to the most important.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    /// It differs in case, or is `id`.
    Convention,
    /// It is an alias that releases before 0.5 refuse.
    Alias,
    /// It is a name that releases before 0.5 refuse without `[[ ]]`.
    Brackets,
    /// It is a name that is a subtraction in stored text, and for releases before 0.5.
    Ambiguity,
}

impl Parser<'_> {
    /// Records the canonical spelling of `raw`, which begins at byte `at`, if it differs.
    pub(super) fn respell(&mut self, at: usize, raw: &str, canonical: &str, reason: Reason) {
        if raw != canonical {
            self.spellings.push(Spelling {
                span: at..at + raw.len(),
                canonical: canonical.to_owned(),
                reason,
            });
        }
    }

    /// Returns the parsed text with the spellings whose reason is at least as important as `least`.
    pub(super) fn into_respelled(mut self, least: Reason) -> String {
        self.spellings.retain(|spelling| spelling.reason >= least);
        self.spellings.sort_by_key(|spelling| spelling.span.start);
        let mut text = self.text.to_owned();
        for spelling in self.spellings.into_iter().rev() {
            text.replace_range(spelling.span, &spelling.canonical);
        }
        text
    }
}
