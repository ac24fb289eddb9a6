//! The identity of a hub or a cluster, and of those that it was restored from.
//!
//! Names can be changed and reused, so they identify nothing. A restore creates a new id and records the old one as
//! its parent. [`Lineage::relation_to`] compares two such records.

use std::fmt;
use std::str::FromStr;

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

use crate::id::HubId;

/// The number of ancestors that a lineage keeps: the oldest, and the most recent ones.
pub(crate) const MAX_ANCESTORS: usize = 32;

/// An id and the ids that it descends from.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Lineage<Id> {
    id: Id,
    /// The parent comes first.
    ancestors: Vec<Id>,
    /// Whether the oldest id is known to have no parent. Releases before 0.5 do not record what they restore.
    has_root: bool,
}

/// How one lineage relates to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relation {
    Same,
    /// It was restored from the other, directly or not.
    Descendant,
    /// The other was restored from it, directly or not.
    Ancestor,
    /// They share an ancestor, and neither lists the other.
    CommonAncestor,
    Unrelated,
    /// They share no recorded id, but the ancestry of one of them is incomplete.
    Unknown,
}

/// Identifies a hub. A cluster never reuses a hub number, and a restored or rescued cluster has a new id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct GlobalHubId {
    pub cluster: u128,
    pub hub: HubId,
}

/// The lineage of a hub. The meta group stores it only for restored hubs.
pub type HubLineage = Lineage<GlobalHubId>;

/// The text is not a [`GlobalHubId`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a hub id is a hexadecimal cluster id, a hyphen and a hub number")]
pub struct InvalidHubId;

// === impl Lineage ===

impl<Id: Copy + Eq> Lineage<Id> {
    /// Returns the lineage of something that was created empty.
    pub fn root(id: Id) -> Self {
        Self {
            id,
            ancestors: Vec::new(),
            has_root: true,
        }
    }

    /// Returns the lineage of something that was restored from an unrecorded source.
    pub fn with_unknown_parent(id: Id) -> Self {
        Self {
            has_root: false,
            ..Self::root(id)
        }
    }

    /// Returns the lineage of a copy that is restored from this one.
    #[must_use]
    pub fn child(&self, id: Id) -> Self {
        let mut ancestors = Vec::from_iter(self.ids());
        if ancestors.len() > MAX_ANCESTORS {
            // The oldest stays, so that relatives never appear unrelated.
            ancestors.drain(MAX_ANCESTORS - 1..ancestors.len() - 1);
        }
        Self {
            id,
            ancestors,
            has_root: self.has_root,
        }
    }

    pub fn id(&self) -> Id {
        self.id
    }

    /// Returns the id and then its ancestors, newest first.
    pub fn ids(&self) -> impl Iterator<Item = Id> {
        std::iter::once(self.id).chain(self.ancestors.iter().copied())
    }

    /// Returns whether the ancestry is known back to something that was created empty.
    pub fn has_root(&self) -> bool {
        self.has_root
    }

    /// Returns what `self` is to `other`.
    pub fn relation_to(&self, other: &Self) -> Relation {
        if self.id == other.id {
            Relation::Same
        } else if self.ancestors.contains(&other.id) {
            Relation::Descendant
        } else if other.ancestors.contains(&self.id) {
            Relation::Ancestor
        } else if self.ancestors.iter().any(|id| other.ancestors.contains(id)) {
            Relation::CommonAncestor
        } else if self.has_root && other.has_root {
            Relation::Unrelated
        } else {
            Relation::Unknown
        }
    }

    /// Returns whether `self` is `other` or descends from it, or `None` if that is not recorded.
    pub fn continues(&self, other: &Self) -> Option<bool> {
        match self.relation_to(other) {
            Relation::Same | Relation::Descendant => Some(true),
            Relation::Unknown if !self.has_root => None,
            _ => Some(false),
        }
    }
}

// === impl GlobalHubId ===

impl fmt::Display for GlobalHubId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}-{}", self.cluster, self.hub)
    }
}

impl FromStr for GlobalHubId {
    type Err = InvalidHubId;

    fn from_str(text: &str) -> Result<Self, InvalidHubId> {
        let (cluster, hub) = text.split_once('-').ok_or(InvalidHubId)?;
        Ok(Self {
            cluster: u128::from_str_radix(cluster, 16).map_err(|_| InvalidHubId)?,
            hub: hub.parse().map_err(|_| InvalidHubId)?,
        })
    }
}

impl From<GlobalHubId> for String {
    fn from(id: GlobalHubId) -> String {
        id.to_string()
    }
}

impl TryFrom<String> for GlobalHubId {
    type Error = InvalidHubId;

    fn try_from(text: String) -> Result<Self, InvalidHubId> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relations_follow_the_recorded_ancestors() {
        let root = Lineage::root(1);
        let child = root.child(2);
        let unrecorded = Lineage::with_unknown_parent(6);
        for (one, other, relation, continues) in [
            (&root, &root, Relation::Same, Some(true)),
            (&child.child(3), &root, Relation::Descendant, Some(true)),
            (&root, &child, Relation::Ancestor, Some(false)),
            (
                &root.child(4),
                &child,
                Relation::CommonAncestor,
                Some(false),
            ),
            (&Lineage::root(5), &child, Relation::Unrelated, Some(false)),
            (&unrecorded, &root, Relation::Unknown, None),
            (&unrecorded.child(7), &root, Relation::Unknown, None),
            (&root, &unrecorded, Relation::Unknown, Some(false)),
            (
                &unrecorded.child(7),
                &unrecorded,
                Relation::Descendant,
                Some(true),
            ),
        ] {
            assert_eq!(one.relation_to(other), relation, "{one:?} to {other:?}");
            assert_eq!(one.continues(other), continues, "{one:?} to {other:?}");
        }
    }

    #[test]
    fn a_long_lineage_keeps_its_root_and_its_latest_ancestors() {
        let root = Lineage::root(0);
        let parent = (1..100).fold(root.clone(), |parent, id| parent.child(id));
        let last = parent.child(100);
        assert_eq!(last.ancestors.len(), MAX_ANCESTORS);
        assert_eq!(last.relation_to(&parent), Relation::Descendant);
        assert_eq!(last.relation_to(&root), Relation::Descendant);
        assert_eq!(last.relation_to(&root.child(1)), Relation::CommonAncestor);
    }

    #[test]
    fn a_hub_id_is_a_string_in_json() {
        let lineage = HubLineage::root(GlobalHubId {
            cluster: 0xab,
            hub: HubId(3),
        });
        let json = r#"{"id":"000000000000000000000000000000ab-3","ancestors":[],"hasRoot":true}"#;
        assert_eq!(serde_json::to_string(&lineage).unwrap(), json);
        assert_eq!(serde_json::from_str::<HubLineage>(json).unwrap(), lineage);
    }
}
