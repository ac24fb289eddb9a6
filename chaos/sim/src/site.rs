//! The two sites of a hub that has a standby.

use std::fmt;

/// One of two simulated clusters. Their nodes have the same ids.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Site {
    /// The cluster that was formed with the hub.
    A,
    /// The cluster that got the hub as a standby.
    B,
}

impl Site {
    pub(super) const ALL: [Site; 2] = [Site::A, Site::B];

    pub(super) fn other(self) -> Site {
        match self {
            Site::A => Site::B,
            Site::B => Site::A,
        }
    }

    /// Returns the site's position in [`Site::ALL`].
    pub(super) fn index(self) -> usize {
        self as usize
    }
}

impl fmt::Display for Site {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "site {self:?}")
    }
}
