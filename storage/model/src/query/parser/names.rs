//! Parsing and validation of paths.
//!
//! The top-level fields of a twin are fixed: any other name is an error. They are case-insensitive, because Microsoft's
//! own examples write `SELECT DeviceId, LastActivityTime`. Names in tags and properties are user-defined.

use super::super::ast::{Path, Source};
use super::super::lexer::{self, Kind};
use super::super::program::{Lookup, RootField};
use super::{DEVICES_ALIAS, Parsed, Parser};
use crate::nearest::{Reach, nearest};

/// The top-level fields of a job record.
const RECORD_FIELDS: &[&str] = &[
    "deviceId",
    "moduleId",
    "jobId",
    "jobType",
    "status",
    "createdDateTimeUtc",
    "startTimeUtc",
    "endTimeUtc",
    "lastUpdatedDateTimeUtc",
    "outcome",
    "error",
    "attempts",
    "wave",
];

/// Top-level twin names that are not a [`RootField`].
const SECTIONS: [&str; 3] = ["tags", "properties", "configurations"];
/// An alias of `deviceId`, which the samples of the C# SDK use.
const DEVICE_ID_ALIAS: &str = "id";
/// An alias of a job record's `createdDateTimeUtc`, which IoT Hub's documentation uses.
const CREATED_TIME_ALIAS: &str = "createdTimeUtc";

/// A path's segments as they were written, before validation.
pub(super) struct RawPath {
    names: Vec<String>,
    /// The byte offset of each name.
    at: Vec<usize>,
}

impl Parser<'_> {
    /// Parses a twin path, stripping an optional collection prefix.
    pub(super) fn path(&mut self) -> Parsed<Path> {
        let raw = self.raw_path()?;
        self.resolve_path(raw)
    }

    /// Parses a column name or a twin path.
    pub(super) fn column_or_path(&mut self, columns: &[String]) -> Parsed<Path> {
        if let Some(token) = lexer::extended_name(self.text, self.position)
            && matches!(token.kind, Kind::Word(name) if columns.iter().any(|column| column == name))
        {
            self.extend_name();
        }
        let raw = self.raw_path()?;
        match raw.names.as_slice() {
            [name] if columns.contains(name) => self.checked_path(raw.names),
            _ => self.resolve_path(raw),
        }
    }

    /// Replaces the first name of a path if it is `alias`, ignoring case.
    fn resolve_alias(raw: &mut RawPath, alias: &str, canonical: &str) {
        if raw.names[0].eq_ignore_ascii_case(alias) {
            canonical.clone_into(&mut raw.names[0]);
        }
    }

    fn checked_path(&self, names: Vec<String>) -> Parsed<Path> {
        match Path::new(names) {
            Some(path) => Ok(path),
            None => self.expected("a path"),
        }
    }

    fn raw_path(&mut self) -> Parsed<RawPath> {
        let mut plain = vec![matches!(self.kind(), Kind::Word(_))];
        let mut raw = RawPath {
            at: vec![self.name_at()],
            names: vec![self.first_name()?],
        };
        while self.take_symbol(".") {
            self.extend_name();
            let (name, is_plain) = match self.kind() {
                Kind::Word(word) => (*word, true),
                Kind::Raw(name) => (*name, false),
                _ => return self.expected("a name"),
            };
            raw.names.push(name.to_owned());
            raw.at.push(self.name_at());
            plain.push(is_plain);
            self.advance();
        }
        if self.has_alias && raw.names.len() > 1 && plain[0] {
            Self::resolve_alias(&mut raw, DEVICES_ALIAS, "devices");
        }
        // Microsoft's examples use `devices.deviceId` in module queries too.
        let collections: &[&[&'static str]] = match self.source {
            Source::Devices => &[&["devices"]],
            Source::Modules => &[&["devices", "modules"], &["devices"]],
            Source::Jobs => &[&["devices", "jobs"], &["devices"]],
        };
        let prefix = collections.iter().find(|collection| {
            raw.names.len() > collection.len()
                && raw
                    .names
                    .iter()
                    .zip(**collection)
                    .all(|(name, segment)| name.eq_ignore_ascii_case(segment))
                && plain[..collection.len()].iter().all(|plain| *plain)
        });
        let prefix_len = prefix.map_or(0, |prefix| prefix.len());
        raw.names.drain(..prefix_len);
        raw.at.drain(..prefix_len);
        Ok(raw)
    }

    /// Returns the byte offset of the current name, after any `[[`.
    fn name_at(&self) -> usize {
        self.at() + 2 * usize::from(matches!(self.kind(), Kind::Raw(_)))
    }

    /// Parses a path's first segment or a column name.
    pub(super) fn first_name(&mut self) -> Parsed<String> {
        let name = match self.kind() {
            Kind::Word(word) if lexer::is_keyword(word) => {
                let message =
                    format!("expected a path; a name like {word} must be enclosed in [[ ]]");
                return Err(self.error(self.at(), message));
            }
            Kind::Word(word) => (*word).to_owned(),
            Kind::Raw(name) => (*name).to_owned(),
            _ => return self.expected("a path"),
        };
        self.advance();
        Ok(name)
    }

    /// Validates the predefined names in a path and canonicalizes their spelling.
    fn resolve_path(&self, mut raw: RawPath) -> Parsed<Path> {
        if self.any_names {
            return self.checked_path(raw.names);
        }
        if self.source == Source::Jobs {
            Self::resolve_alias(&mut raw, CREATED_TIME_ALIAS, "createdDateTimeUtc");
            self.canonicalize_name(&mut raw, 0, RECORD_FIELDS, "a job's record")?;
            return self.checked_path(raw.names);
        }
        self.canonicalize_name(&mut raw, 0, &top_level_fields(), "a twin")?;
        let is_user_defined = match raw.names[0].as_str() {
            "tags" | "configurations" => true,
            "properties" if raw.names.len() > 1 => {
                self.canonicalize_name(&mut raw, 1, &["desired", "reported"], "properties")?;
                true
            }
            _ => false,
        };
        if !is_user_defined && raw.names.len() > 1 {
            let first = raw.names[0].clone();
            self.canonicalize_name(&mut raw, 1, &subfields(&first), &first)?;
        }
        if !is_user_defined && let Some(at) = raw.at.get(2) {
            let message = format!("{} has no subfields", raw.names[1]);
            return Err(self.error(*at, message));
        }
        self.checked_path(raw.names)
    }

    /// Replaces the name at `index` with its case-insensitive match in `known`.
    fn canonicalize_name(
        &self,
        raw: &mut RawPath,
        index: usize,
        known: &[&'static str],
        parent: &str,
    ) -> Parsed<()> {
        let name = raw.names[index].as_str();
        let at = raw.at[index];
        let found = known.iter().find(|known| known.eq_ignore_ascii_case(name));
        let Some(found) = found else {
            return Err(self.error(at, unknown_name_message(name, known, parent)));
        };
        let canonical = if *found == DEVICE_ID_ALIAS {
            "deviceId"
        } else {
            *found
        };
        raw.names[index] = canonical.to_owned();
        Ok(())
    }
}

/// Returns the names of a twin's top-level fields.
fn top_level_fields() -> Vec<&'static str> {
    let fields = RootField::ALL.iter().flat_map(|field| field.paths());
    let fields = fields.copied().filter(|path| !path.contains('.'));
    fields
        .chain(SECTIONS)
        .chain([DEVICE_ID_ALIAS, Lookup::LAST_MESSAGE_TIME])
        .collect()
}

/// Returns the subfields of a top-level field.
fn subfields(parent: &str) -> Vec<&'static str> {
    let fields = RootField::ALL.iter().flat_map(|field| field.paths());
    fields
        .filter_map(|path| path.strip_prefix(parent)?.strip_prefix('.'))
        .collect()
}

/// Formats the error for an unknown name, with a suggestion.
fn unknown_name_message(name: &str, known: &[&str], parent: &str) -> String {
    if known.is_empty() {
        return format!("{parent} has no subfields");
    }
    let mut sorted = known.to_vec();
    sorted.sort_unstable();
    match nearest(name, sorted, Reach::Mistyped) {
        Some(canonical) => format!("{parent} has no {name}; did you mean {canonical}?"),
        None if known.len() <= 2 => format!("{parent} has no {name}, only {}", known.join(" and ")),
        None if known == RECORD_FIELDS => {
            format!("{parent} has no {name}, only {}", known.join(", "))
        }
        None => format!(
            "{parent} has no {name} at the top level; a tag is written tags.{name}, and text '{name}'"
        ),
    }
}
