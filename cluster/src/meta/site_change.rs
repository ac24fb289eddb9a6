//! The commands for a hub that has two sites. The order of variants is the encoding: append only.

use std::sync::Arc;

use bincode::{Decode, Encode};
use roost_model::codec::Version;
use roost_model::document::{DocumentKey, SiteRecord, SiteRole, StoredDocument};
use roost_model::routing::HubRouting;
use roost_model::{HubId, Level, Timestamp};

use super::definition::StagedHub;
use super::settings::{HubCertificate, HubSettings};

/// A change of this site's role, or of its copy of the primary's settings.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
#[bincode(decode_context = "Version")]
pub enum SiteChange {
    /// Replaces the site's record if it equals `expected`.
    Replace {
        expected: Box<SiteRecord>,
        next: Box<SiteRecord>,
        /// The proposer's time, at which a forced promotion starts a grace period.
        at: Timestamp,
    },
    Copy(CopyStep),
    /// Closes the hub if it has `role`, so that the copy under the reserved id `staged` can replace its data.
    BeginReplacement {
        staged: HubId,
        role: SiteRole,
    },
    /// Makes the hub a standby with the settings of `copy` and the documents of `staged`.
    CommitReplacement {
        staged: HubId,
        copy: Box<StagedHub>,
    },
}

/// One step of copying the primary's settings. It fences the steps of all lower revisions.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
#[bincode(decode_context = "Version")]
pub struct CopyStep {
    /// The epoch in which this site must be the standby.
    pub(crate) epoch: u64,
    /// The revision of the primary's record that is being copied.
    pub(crate) revision: u64,
    /// The minimum of [`HubSettings::revision`] after this step, so that no copied entity tag is assigned again.
    pub(crate) settings_revision: u64,
    pub(crate) items: Vec<CopiedItem>,
    /// Whether the step completes the copy.
    pub(crate) is_last: bool,
}

/// A part of the primary's record. `None` deletes the standby's.
#[derive(Debug, Clone, PartialEq, Encode, Decode)]
#[bincode(decode_context = "Version")]
pub(crate) enum CopiedItem {
    Settings(Box<HubSettings>),
    Routing(Option<Arc<HubRouting>>),
    Certificate(Option<HubCertificate>),
    Document(DocumentKey, Option<StoredDocument>),
}

impl SiteChange {
    /// Returns the level that a cluster needs to log the change.
    pub(super) fn level(&self) -> Level {
        let Self::Copy(step) = self else {
            return Level::FLOOR;
        };
        let levels = step.items.iter().filter_map(|item| match item {
            CopiedItem::Document(key, Some(_)) => Some(key.kind.level()),
            _ => None,
        });
        levels.fold(Level::FLOOR, Level::max)
    }
}
