//! Why a change of a hub was refused.

use roost_model::document::SiteRole;

use super::outcome::MetaRejection;

/// Why a change of an existing hub was refused. Adds the causes that have no tag in [`MetaRejection`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MetaError {
    #[error(transparent)]
    Rejected(#[from] MetaRejection),
    /// The site is not the hub's primary, so its settings are frozen. The role is the one that this node knows, which
    /// may be older than the one that the leader has seen.
    #[error("{}", .0.refusal().unwrap_or("the hub is failing over: try again"))]
    NotPrimary(SiteRole),
    #[error(
        "a hub with a standby site cannot be renamed: run `roost standby remove` first, or add an alias instead"
    )]
    HasPeerSite,
}

impl MetaError {
    /// Returns the form in which the leader sends the error. The two causes that concern sites are sent
    /// under tags that a change of an existing hub cannot otherwise get. A new cause needs a tag of its own.
    pub(super) fn into_wire(self) -> MetaRejection {
        match self {
            Self::Rejected(rejection) => rejection,
            Self::NotPrimary(_) => MetaRejection::NotFormed,
            Self::HasPeerSite => MetaRejection::AlreadyFormed,
        }
    }

    /// Reverses [`Self::into_wire`]. `role` is the role of the hub's site, or `None` before the cluster is formed.
    pub(super) fn from_wire(rejection: MetaRejection, role: Option<SiteRole>) -> Self {
        match (rejection, role) {
            (MetaRejection::NotFormed, Some(role)) => Self::NotPrimary(role),
            (MetaRejection::AlreadyFormed, _) => Self::HasPeerSite,
            (rejection, _) => Self::Rejected(rejection),
        }
    }
}
