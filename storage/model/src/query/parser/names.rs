//! Parsing and validation of paths.
//!
//! The top-level fields of a twin are a closed list: another name is a mistake. Its letter case does not
//! matter, as Microsoft's own examples write `SELECT DeviceId, LastActivityTime`. Names in tags and
//! properties are free.

use super::super::ast::{Path, Source};
use super::super::lexer::{self, Kind};
use super::super::program::{Lookup, RootField};
use super::{Parsed, Parser, Spelling};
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
/// The name of the device id in the samples of the C# SDK.
const ID: &str = "id";

/// Names as they were written.
pub(super) struct Written {
    names: Vec<String>,
    /// The byte offset of each name.
    at: Vec<usize>,
}

impl Parser<'_> {
    /// Parses a twin path, stripping an optional collection prefix.
    pub(super) fn path(&mut self) -> Parsed<Path> {
        let written = self.written_path()?;
        self.known(written)
    }

    /// Parses a column name or a twin path.
    pub(super) fn column_or_path(&mut self, columns: &[String]) -> Parsed<Path> {
        let written = self.written_path()?;
        match written.names.as_slice() {
            [name] if columns.contains(name) => self.checked_path(written.names),
            _ => self.known(written),
        }
    }

    /// Records the canonical spelling of a name, if it differs.
    pub(super) fn respell(&mut self, at: usize, written: &str, meant: &'static str) {
        if written != meant {
            let length = written.len();
            self.spellings.push(Spelling { at, length, meant });
        }
    }

    fn checked_path(&self, names: Vec<String>) -> Parsed<Path> {
        match Path::new(names) {
            Some(path) => Ok(path),
            None => self.expected("a path"),
        }
    }

    fn written_path(&mut self) -> Parsed<Written> {
        let mut written = Written {
            at: vec![self.name_at()],
            names: vec![self.first_name()?],
        };
        let mut plain = vec![matches!(self.tokens[self.next - 1].kind, Kind::Word(_))];
        while self.take_symbol(".") {
            let (name, is_plain) = match self.kind() {
                Kind::Word(word) => (*word, true),
                Kind::Raw(name) => (*name, false),
                Kind::Number(_) => {
                    return self.expected("a name (one that begins with a digit needs [[ ]])");
                }
                _ => return self.expected("a name"),
            };
            written.names.push(name.to_owned());
            written.at.push(self.name_at());
            plain.push(is_plain);
            self.next += 1;
        }
        // Microsoft's examples use `devices.deviceId` in module queries too.
        let collections: &[&[&'static str]] = match self.source {
            Source::Devices => &[&["devices"]],
            Source::Modules => &[&["devices", "modules"], &["devices"]],
            Source::Jobs => &[&["devices", "jobs"], &["devices"]],
        };
        let prefix = collections.iter().find(|collection| {
            written.names.len() > collection.len()
                && written
                    .names
                    .iter()
                    .zip(**collection)
                    .all(|(name, own)| name.eq_ignore_ascii_case(own))
                && plain[..collection.len()].iter().all(|plain| *plain)
        });
        for (index, own) in prefix.into_iter().copied().flatten().enumerate() {
            self.respell(written.at[index], &written.names[index], own);
        }
        let behind = prefix.map_or(0, |prefix| prefix.len());
        written.names.drain(..behind);
        written.at.drain(..behind);
        Ok(written)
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
        self.next += 1;
        Ok(name)
    }

    /// Validates the predefined names in a path and canonicalizes their spelling.
    fn known(&mut self, mut written: Written) -> Parsed<Path> {
        if self.any_names {
            return self.checked_path(written.names);
        }
        if self.source == Source::Jobs {
            self.canonicalize_name(&mut written, 0, RECORD_FIELDS, "a job's record")?;
            return self.checked_path(written.names);
        }
        self.canonicalize_name(&mut written, 0, &top(), "a twin")?;
        let free = match written.names[0].as_str() {
            "tags" | "configurations" => true,
            "properties" if written.names.len() > 1 => {
                self.canonicalize_name(&mut written, 1, &["desired", "reported"], "properties")?;
                true
            }
            _ => false,
        };
        if !free && written.names.len() > 1 {
            let first = written.names[0].clone();
            self.canonicalize_name(&mut written, 1, &parts(&first), &first)?;
        }
        if !free && let Some(at) = written.at.get(2) {
            let message = format!("{} has no parts", written.names[1]);
            return Err(self.error(*at, message));
        }
        self.checked_path(written.names)
    }

    /// Replaces the name at `index` with its case-insensitive match in `known`.
    fn canonicalize_name(
        &mut self,
        written: &mut Written,
        index: usize,
        known: &[&'static str],
        of: &str,
    ) -> Parsed<()> {
        let name = written.names[index].as_str();
        let at = written.at[index];
        let found = known.iter().find(|known| known.eq_ignore_ascii_case(name));
        let Some(found) = found else {
            return Err(self.error(at, unknown(name, known, of)));
        };
        let meant = if *found == ID { "deviceId" } else { *found };
        self.respell(at, name, meant);
        written.names[index] = meant.to_owned();
        Ok(())
    }
}

/// Returns the names of a twin's top-level fields.
fn top() -> Vec<&'static str> {
    let fields = RootField::ALL.iter().flat_map(|field| field.paths());
    let fields = fields.copied().filter(|path| !path.contains('.'));
    fields
        .chain(SECTIONS)
        .chain([ID, Lookup::LAST_MESSAGE_TIME])
        .collect()
}

/// Returns the subfields of a top-level field.
fn parts(of: &str) -> Vec<&'static str> {
    let fields = RootField::ALL.iter().flat_map(|field| field.paths());
    fields
        .filter_map(|path| path.strip_prefix(of)?.strip_prefix('.'))
        .collect()
}

/// Formats the error for an unknown name, with a suggestion.
fn unknown(name: &str, known: &[&str], of: &str) -> String {
    if known.is_empty() {
        return format!("{of} has no parts");
    }
    let mut sorted = known.to_vec();
    sorted.sort_unstable();
    match nearest(name, sorted, Reach::Mistyped) {
        Some(meant) => format!("{of} has no {name}; did you mean {meant}?"),
        None if known.len() <= 2 => format!("{of} has no {name}, only {}", known.join(" and ")),
        None if known == RECORD_FIELDS => format!("{of} has no {name}, only {}", known.join(", ")),
        None => format!("{of} has no {name} at its top; a tag is written tags.{name}"),
    }
}
