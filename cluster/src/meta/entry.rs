//! The entries of the meta group's log.

use bytes::Bytes;
use roost_model::codec::{self, CodecError};
use roost_model::{HubId, Level};

use super::command::MetaCommand;
use super::site_change::SiteChange;
use super::version::version_of;

/// The tag of [`MetaEntry::Site`]. It follows the tags of [`MetaCommand`].
const SITE_TAG: u8 = 19;

/// A logged change. [`MetaCommand`] is released and exhaustive, so later commands are variants of this type.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum MetaEntry {
    Command(MetaCommand),
    /// Added in level 8.
    Site(HubId, SiteChange),
}

impl MetaEntry {
    /// Returns whether a cluster at `level` may log the entry.
    pub(crate) fn is_allowed_at(&self, level: Level) -> bool {
        match self {
            Self::Command(command) => command.is_allowed_at(level),
            Self::Site(_, change) => change.level() <= level,
        }
    }

    pub(crate) fn encode(&self) -> Bytes {
        let bytes = match self {
            Self::Command(command) => codec::encode(version_of(command.level()), command),
            Self::Site(hub, change) => {
                codec::encode(version_of(change.level()), &(SITE_TAG, hub, change))
            }
        };
        bytes.into()
    }

    /// Decodes an entry, rejecting versions above level `newest`.
    pub(crate) fn decode(newest: Level, bytes: &[u8]) -> Result<Self, CodecError> {
        let newest = version_of(newest);
        match bytes {
            [_, SITE_TAG, ..] => codec::decode_versioned::<(u8, HubId, SiteChange)>(newest, bytes)
                .map(|(_, hub, change)| Self::Site(hub, change)),
            _ => codec::decode_versioned(newest, bytes).map(Self::Command),
        }
    }
}

impl From<MetaCommand> for MetaEntry {
    fn from(command: MetaCommand) -> Self {
        Self::Command(command)
    }
}

#[cfg(test)]
mod tests {
    use roost_model::Timestamp;
    use roost_model::document::{SiteRecord, SiteRole};

    use super::*;
    use crate::meta::TopologyCommand;
    use crate::meta::site_change::{CopiedItem, CopyStep};

    #[test]
    fn the_tag_of_site_changes_follows_that_of_the_last_command() {
        let last = MetaEntry::from(MetaCommand::Topology(TopologyCommand::InitializeHealing));
        assert_eq!(last.encode()[1], SITE_TAG - 1);
        assert_eq!(MetaEntry::decode(Level::NEWEST, &last.encode()), Ok(last));
    }

    #[test]
    fn site_changes_keep_their_bytes_and_need_level_8() {
        let replace = SiteChange::Replace {
            expected: Box::default(),
            next: Box::new(SiteRecord::default().in_epoch(3, SiteRole::Standby)),
            at: Timestamp(9),
        };
        let copy = SiteChange::Copy(CopyStep {
            epoch: 3,
            revision: 4,
            settings_revision: 5,
            items: vec![CopiedItem::Routing(None), CopiedItem::Certificate(None)],
            is_last: true,
        });
        let expected: [&[u8]; 2] = [
            &[10, 19, 7, 0, 0, 0, 0, 0, 0, 0, 3, 1, 0, 0, 0, 0, 9],
            &[10, 19, 7, 1, 3, 4, 5, 2, 1, 0, 2, 0, 1],
        ];
        for (change, bytes) in [replace, copy].into_iter().zip(expected) {
            let entry = MetaEntry::Site(HubId(7), change);
            assert_eq!(&entry.encode()[..], bytes);
            assert!(entry.is_allowed_at(Level::V0_5) && !entry.is_allowed_at(Level::V0_4));
            assert!(MetaEntry::decode(Level::V0_4, bytes).is_err());
            assert_eq!(MetaEntry::decode(Level::V0_5, bytes), Ok(entry));
        }
    }
}
