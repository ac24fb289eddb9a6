//! An encoded twin, and a zero-copy view of its counters and sections.

use std::fmt;

use bytes::Bytes;
use thiserror::Error;

use super::check::{self, ObjectKind};
use super::encoding::{Cursor, Malformed, OBJECT, put_head};
use super::view::{ObjectRef, ValueRef};
use crate::etag::ETag;
use crate::event::varint;

/// The version of the layout that is described in [`super`].
pub(super) const VERSION: u8 = 1;

/// A twin decoding error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum InvalidTwin {
    #[error("twin encoding version {0} is unsupported")]
    UnknownVersion(u8),
    #[error("malformed twin")]
    Malformed,
}

/// A part of a twin.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, bincode::Encode, bincode::Decode)]
pub enum TwinSection {
    /// Visible only to the back end.
    Tags,
    /// Written by the back end, read by the device.
    Desired,
    /// Written by the device, read by the back end.
    Reported,
}

impl TwinSection {
    pub const ALL: [Self; 3] = [Self::Tags, Self::Desired, Self::Reported];

    /// Returns `tags`, `properties.desired` or `properties.reported`.
    pub const fn path(self) -> &'static str {
        match self {
            Self::Tags => "tags",
            Self::Desired => "properties.desired",
            Self::Reported => "properties.reported",
        }
    }
}

/// A zero-copy view of an encoded twin.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct TwinRef<'a> {
    /// Changes with tags and desired properties, but not with reported properties.
    pub etag: ETag,
    /// Counts changes of anything in the twin.
    pub version: u64,
    /// `$version` of the desired properties.
    pub desired_version: u64,
    /// `$version` of the reported properties.
    pub reported_version: u64,
    pub tags: ObjectRef<'a>,
    pub desired: ObjectRef<'a>,
    pub reported: ObjectRef<'a>,
}

/// An encoded twin. One that was never written has no bytes.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Twin(Option<Bytes>);

impl Twin {
    /// Wraps stored bytes.
    ///
    /// # Errors
    /// Same as [`TwinRef::parse`].
    pub fn new(bytes: Bytes) -> Result<Self, InvalidTwin> {
        TwinRef::parse(&bytes)?;
        Ok(Self(Some(bytes)))
    }

    pub fn view(&self) -> TwinRef<'_> {
        let stored = self.0.as_deref();
        stored
            .and_then(|bytes| TwinRef::parse(bytes).ok())
            .unwrap_or(TwinRef::NEW)
    }

    /// Returns the stored bytes, or `None` if the twin was never written.
    pub fn bytes(&self) -> Option<&Bytes> {
        self.0.as_ref()
    }

    /// Returns the bytes of the same twin, with `raise` applied to its entity tag and to each of its versions.
    pub fn with_versions_raised(&self, raise: impl Fn(u64) -> u64) -> Vec<u8> {
        self.with_counters(|counters| counters.map(raise))
    }

    /// Returns the same twin with another entity tag.
    #[must_use]
    pub fn with_etag(&self, etag: ETag) -> Self {
        let bytes = self
            .with_counters(|[_, version, desired, reported]| [etag.0, version, desired, reported]);
        Self(Some(bytes.into()))
    }

    fn with_counters(&self, change: impl FnOnce([u64; 4]) -> [u64; 4]) -> Vec<u8> {
        let twin = self.view();
        let counters = [
            twin.etag.0,
            twin.version,
            twin.desired_version,
            twin.reported_version,
        ];
        let mut out = Vec::new();
        put_counters(&mut out, change(counters));
        for section in TwinSection::ALL.map(|section| twin.section(section)) {
            put_head(&mut out, OBJECT, section.stamp);
            // The cast cannot truncate: the length was decoded from a `u32`.
            out.extend_from_slice(&(section.body.len() as u32).to_le_bytes());
            out.extend_from_slice(section.body);
        }
        out
    }
}

impl fmt::Debug for Twin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.view().fmt(f)
    }
}

impl<'a> TwinRef<'a> {
    /// The twin of a new identity. It is not stored; the first change stores one.
    pub const NEW: Self = Self {
        etag: ETag(1),
        version: 2,
        desired_version: 1,
        reported_version: 1,
        tags: ObjectRef::EMPTY,
        desired: ObjectRef::EMPTY,
        reported: ObjectRef::EMPTY,
    };

    /// Reads the counters and locates the sections without decoding them.
    ///
    /// # Errors
    /// Fails on an unknown version, truncation or trailing bytes.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, InvalidTwin> {
        let mut cursor = Cursor(bytes);
        let version = cursor.byte()?;
        if version != VERSION {
            return Err(InvalidTwin::UnknownVersion(version));
        }
        let twin = Self {
            etag: ETag(cursor.varint()?),
            version: cursor.varint()?,
            desired_version: cursor.varint()?,
            reported_version: cursor.varint()?,
            tags: section(&mut cursor)?,
            desired: section(&mut cursor)?,
            reported: section(&mut cursor)?,
        };
        if cursor.0.is_empty() {
            Ok(twin)
        } else {
            Err(InvalidTwin::Malformed)
        }
    }

    /// Validates all sections recursively.
    ///
    /// # Errors
    /// Fails on invalid lengths, strings or key order.
    pub fn check(&self) -> Result<(), InvalidTwin> {
        for section in TwinSection::ALL {
            check::object(self.section(section).body, ObjectKind::Section)?;
        }
        Ok(())
    }

    pub fn section(&self, section: TwinSection) -> ObjectRef<'a> {
        match section {
            TwinSection::Tags => self.tags,
            TwinSection::Desired => self.desired,
            TwinSection::Reported => self.reported,
        }
    }

    /// Returns the value at the end of a path of keys inside a section. Allocates nothing.
    pub fn lookup<'p>(
        &self,
        section: TwinSection,
        path: impl IntoIterator<Item = &'p str>,
    ) -> Option<ValueRef<'a>> {
        self.section(section).lookup(path)
    }
}

fn section<'a>(cursor: &mut Cursor<'a>) -> Result<ObjectRef<'a>, InvalidTwin> {
    let node = cursor.node()?;
    if node.kind != OBJECT {
        return Err(InvalidTwin::Malformed);
    }
    Ok(ObjectRef {
        body: node.payload,
        stamp: node.stamp,
    })
}

/// Writes a twin's header, which the sections follow.
pub(super) fn put_counters(out: &mut Vec<u8>, counters: [u64; 4]) {
    out.push(VERSION);
    counters
        .iter()
        .for_each(|counter| varint::put(out, *counter));
}

impl From<Malformed> for InvalidTwin {
    fn from(Malformed: Malformed) -> Self {
        Self::Malformed
    }
}
