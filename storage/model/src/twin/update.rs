//! Changing a twin.

use std::borrow::Cow;

use thiserror::Error;

use super::document::{InvalidTwin, TwinRef, TwinSection, put_counters};
use super::encoding::{Cursor, Malformed, OBJECT, put_block, put_head};
use super::merge;
use super::patch::Patch;
use super::restore::StoredSection;
use super::size;
use super::stamp::Stamp;
use super::view::ObjectRef;
use crate::limits::Limits;
use crate::time::Timestamp;

/// Maximum stored bytes per byte of a section's size limit. Ordinary sections stay far below this, even with one-letter
/// keys and timestamps, but empty arrays and control characters count as zero and would let one device fill its
/// partition.
const MAX_STORED_RATIO: usize = 16;

/// A change of one section.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum SectionChange {
    /// Merges the patch into the section.
    Merge(Patch),
    /// Replaces the section, dropping nulls.
    Replace(Patch),
    /// Empties the section. Notifications list every removed property.
    Clear,
    /// Restores an exported section with its timestamps and `$version`, unless the current version is already as high.
    Restore(StoredSection),
}

impl SectionChange {
    /// Returns the size of its encoded form, in bytes.
    pub fn encoded_len(&self) -> usize {
        match self {
            Self::Merge(patch) | Self::Replace(patch) => patch.encoded_len(),
            Self::Restore(section) => section.encoded_len(),
            Self::Clear => 0,
        }
    }

    /// Returns `$version` after the change.
    fn version_after(&self, before: u64, is_new: bool) -> u64 {
        let next = before.saturating_add(1);
        match self {
            Self::Restore(section) if is_new => section.version(),
            Self::Restore(section) => section.version().max(next),
            _ => next,
        }
    }
}

/// An atomic update of a twin.
#[derive(Debug, Clone, PartialEq, Eq, Default, bincode::Encode, bincode::Decode)]
pub struct TwinUpdate {
    pub tags: Option<SectionChange>,
    pub desired: Option<SectionChange>,
    pub reported: Option<SectionChange>,
}

/// Section size limits. Carried in the operation, so that all replicas apply the same ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct TwinLimits {
    pub tags: u32,
    pub desired: u32,
    pub reported: u32,
}

/// A section would exceed its size limit. The twin is unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("{} would be larger than {limit} bytes", section.path())]
pub struct TwinTooLarge {
    pub section: TwinSection,
    pub limit: u32,
}

/// The reason why an update failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum TwinUpdateError {
    #[error(transparent)]
    TooLarge(#[from] TwinTooLarge),
    /// The twin's or the patch's bytes are corrupt.
    #[error(transparent)]
    Invalid(#[from] InvalidTwin),
}

/// The result of an update.
#[derive(Debug, Clone, PartialEq)]
pub struct UpdatedTwin<'p> {
    /// The twin's new bytes.
    pub bytes: Vec<u8>,
    /// The change to report in notifications: the patch that was merged, or the whole new section, or nulls for cleared
    /// properties. `None` for a section that was not touched.
    pub tags: Option<Cow<'p, Patch>>,
    pub desired: Option<Cow<'p, Patch>>,
    pub reported: Option<Cow<'p, Patch>>,
    /// After a replacement, the desired patch to send to the device, including nulls for removed properties.
    pub replaced: Option<Patch>,
}

impl TwinUpdate {
    pub fn is_empty(&self) -> bool {
        self.tags.is_none() && self.desired.is_none() && self.reported.is_none()
    }

    /// Checks that a twin has room for these patches.
    ///
    /// # Errors
    /// Same as [`TwinUpdate::apply`].
    pub fn check_merge(
        twin: &TwinRef<'_>,
        tags: Option<&Patch>,
        desired: Option<&Patch>,
        limits: TwinLimits,
    ) -> Result<(), TwinUpdateError> {
        let update = Self {
            tags: tags.cloned().map(SectionChange::Merge),
            desired: desired.cloned().map(SectionChange::Merge),
            reported: None,
        };
        update.apply(twin, Timestamp::NEVER, limits).map(drop)
    }

    /// Returns the size that `section` would have after the update, as its limit counts it, or `None` if the bytes are
    /// corrupt.
    pub fn size_after(&self, old: &TwinRef<'_>, section: TwinSection) -> Option<usize> {
        let unlimited = TwinLimits {
            tags: u32::MAX,
            desired: u32::MAX,
            reported: u32::MAX,
        };
        let updated = self.apply(old, Timestamp::NEVER, unlimited).ok()?;
        let twin = TwinRef::parse(&updated.bytes).ok()?;
        Some(size::of(twin.section(section)))
    }

    /// Creates the twin of a new identity. A restored section keeps its exported `$version`.
    ///
    /// # Errors
    /// Same as [`TwinUpdate::apply`].
    pub fn create(
        &self,
        at: Timestamp,
        limits: TwinLimits,
    ) -> Result<UpdatedTwin<'_>, TwinUpdateError> {
        self.write(&TwinRef::NEW, true, at, limits)
    }

    /// Applies the update to `old`. Each written section's `$version` is incremented even if its content is unchanged,
    /// and may jump on a restore. Timestamps within a section never decrease.
    ///
    /// # Errors
    /// Fails if a section would be too large, or the bytes are corrupt.
    pub fn apply(
        &self,
        old: &TwinRef<'_>,
        at: Timestamp,
        limits: TwinLimits,
    ) -> Result<UpdatedTwin<'_>, TwinUpdateError> {
        self.write(old, false, at, limits)
    }

    fn write(
        &self,
        old: &TwinRef<'_>,
        is_new: bool,
        at: Timestamp,
        limits: TwinLimits,
    ) -> Result<UpdatedTwin<'_>, TwinUpdateError> {
        let changes_etag = self.tags.is_some() || self.desired.is_some();
        let increment_if = |counter: u64, touched| counter.saturating_add(u64::from(touched));
        let version = |change: &Option<SectionChange>, before| {
            let after = |change: &SectionChange| change.version_after(before, is_new);
            change.as_ref().map_or(before, after)
        };
        let desired_version = version(&self.desired, old.desired_version);
        let reported_version = version(&self.reported, old.reported_version);
        let mut bytes = Vec::with_capacity(self.estimated_size(old));
        let counters = [
            increment_if(old.etag.0, changes_etag),
            increment_if(old.version, !self.is_empty()),
            desired_version,
            reported_version,
        ];
        put_counters(&mut bytes, counters);
        let mut write_section =
            |change: &'_ Option<SectionChange>, section, version: Option<Option<u64>>| {
                let before = old.section(section);
                let stamp = version.map(|version| Stamp {
                    at: before.stamp.map_or(at, |last| last.at.max(at)),
                    version,
                });
                let limit = limits.of(section);
                write(&mut bytes, change.as_ref(), before, stamp, (section, limit))
            };
        write_section(&self.tags, TwinSection::Tags, None)?;
        write_section(
            &self.desired,
            TwinSection::Desired,
            Some(Some(desired_version)),
        )?;
        write_section(&self.reported, TwinSection::Reported, Some(None))?;
        let desired = notice(self.desired.as_ref(), old.desired)?;
        let replaced = match &self.desired {
            Some(SectionChange::Replace(_) | SectionChange::Restore(_)) => {
                let whole = desired.as_deref();
                let replaced = whole.map(|whole| whole.replacing(old.desired)).transpose();
                replaced.map_err(InvalidTwin::from)?
            }
            _ => None,
        };
        Ok(UpdatedTwin {
            bytes,
            tags: notice(self.tags.as_ref(), old.tags)?,
            desired,
            reported: notice(self.reported.as_ref(), old.reported)?,
            replaced,
        })
    }

    /// Estimates the buffer capacity for the result.
    fn estimated_size(&self, old: &TwinRef<'_>) -> usize {
        let added = [&self.tags, &self.desired, &self.reported]
            .into_iter()
            .flatten()
            .map(|change| change.encoded_len() * 2)
            .sum::<usize>();
        let kept = old.tags.body.len() + old.desired.body.len() + old.reported.body.len();
        64 + kept + added
    }
}

/// Appends the section as it is after the change, and checks its size.
fn write(
    out: &mut Vec<u8>,
    change: Option<&SectionChange>,
    old: ObjectRef<'_>,
    stamp: Option<Stamp>,
    (section, limit): (TwinSection, u32),
) -> Result<(), TwinUpdateError> {
    let start = out.len();
    let merged = match change {
        None => {
            put_head(out, OBJECT, old.stamp);
            return put_block(out, |out| {
                out.extend_from_slice(old.body);
                Ok(())
            });
        }
        Some(SectionChange::Merge(patch)) => patch
            .body()
            .and_then(|patch| merge::object(out, old.body, patch, stamp)),
        Some(SectionChange::Replace(patch)) => patch
            .body()
            .and_then(|patch| merge::object(out, &[], patch, stamp)),
        Some(SectionChange::Restore(section)) => {
            let ObjectRef { body, stamp } = section.view();
            put_head(out, OBJECT, stamp);
            put_block(out, |out| {
                out.extend_from_slice(body);
                Ok(())
            })
        }
        Some(SectionChange::Clear) => merge::object(out, &[], &[], stamp),
    };
    merged.map_err(InvalidTwin::from)?;
    let written = Cursor(out.get(start..).unwrap_or_default()).node();
    let body = written.map_err(InvalidTwin::from)?.payload;
    let too_large = size::exceeds(ObjectRef { body, stamp: None }, limit as usize);
    if too_large || body.len() > MAX_STORED_RATIO * limit as usize {
        return Err(TwinTooLarge { section, limit }.into());
    }
    Ok(())
}

fn notice<'p>(
    change: Option<&'p SectionChange>,
    old: ObjectRef<'_>,
) -> Result<Option<Cow<'p, Patch>>, InvalidTwin> {
    Ok(match change {
        None => None,
        Some(SectionChange::Merge(patch)) => Some(Cow::Borrowed(patch)),
        Some(SectionChange::Replace(patch)) => {
            let whole = patch
                .stripped()
                .map_err(|Malformed| InvalidTwin::Malformed)?;
            Some(Cow::Owned(whole))
        }
        Some(SectionChange::Restore(section)) => {
            let whole = section
                .notice()
                .map_err(|Malformed| InvalidTwin::Malformed)?;
            Some(Cow::Owned(whole))
        }
        Some(SectionChange::Clear) => Some(Cow::Owned(Patch::removing(old))),
    })
}

impl TwinLimits {
    fn of(self, section: TwinSection) -> u32 {
        match section {
            TwinSection::Tags => self.tags,
            TwinSection::Desired => self.desired,
            TwinSection::Reported => self.reported,
        }
    }
}

impl From<&Limits> for TwinLimits {
    fn from(limits: &Limits) -> Self {
        // `Limits::validate` keeps these far below `u32::MAX`.
        let narrow = |bytes| u32::try_from(bytes).unwrap_or(u32::MAX);
        Self {
            tags: narrow(limits.max_tags_bytes),
            desired: narrow(limits.max_desired_bytes),
            reported: narrow(limits.max_reported_bytes),
        }
    }
}

impl Default for TwinLimits {
    fn default() -> Self {
        Self::from(&Limits::default())
    }
}
