//! Positions and sets of rules. Both are valid for one version of the [rules](super::rules::Rules).

use std::ops::{BitAnd, BitOrAssign, Index, IndexMut};

/// The position of a rule, by which lists with an item for each rule are indexed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RuleIndex(usize);

/// A set of rules. A hub has fewer than 128.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct RuleSet(u128);

impl RuleIndex {
    /// Pairs each item of a list with its position.
    pub(super) fn enumerate<T>(list: &[T]) -> impl Iterator<Item = (Self, &T)> {
        debug_assert!(list.len() <= u128::BITS as usize);
        (0..).map(Self).zip(list)
    }
}

impl<T> Index<RuleIndex> for [T] {
    type Output = T;

    fn index(&self, rule: RuleIndex) -> &T {
        &self[rule.0]
    }
}

impl<T> IndexMut<RuleIndex> for [T] {
    fn index_mut(&mut self, rule: RuleIndex) -> &mut T {
        &mut self[rule.0]
    }
}

impl RuleSet {
    pub(super) fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(super) fn contains(self, rule: RuleIndex) -> bool {
        self.0 & (1 << rule.0) != 0
    }

    pub(super) fn insert(&mut self, rule: RuleIndex) {
        self.0 |= 1 << rule.0;
    }

    pub(super) fn remove(&mut self, rule: RuleIndex) {
        self.0 &= !(1 << rule.0);
    }
}

impl From<RuleIndex> for RuleSet {
    fn from(rule: RuleIndex) -> Self {
        Self(1 << rule.0)
    }
}

impl FromIterator<RuleIndex> for RuleSet {
    fn from_iter<I: IntoIterator<Item = RuleIndex>>(rules: I) -> Self {
        Self(rules.into_iter().fold(0, |bits, rule| bits | (1 << rule.0)))
    }
}

impl BitAnd for RuleSet {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

impl BitOrAssign for RuleSet {
    fn bitor_assign(&mut self, other: Self) {
        self.0 |= other.0;
    }
}
