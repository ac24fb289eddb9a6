//! Tables: a header line, then one device or enrollment per row.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::super::json::{NotJson, unquote_cell};
use super::super::numeric::is_changed_by_spreadsheet;
use super::super::paste::is_blank;
use super::tag_column::{MAX_TAG_COLUMNS, TagColumn, is_credential, is_skipped};
use super::{Document, Unreadable};

/// A column's name, and the path of its field in a document.
type Column = (&'static str, &'static [&'static str]);

const PASSWORD_PATH: &[&str] = &["mqtt", "primaryPassword"];

const DEVICE_COLUMNS: &[Column] = &[
    ("id", &["id"]),
    ("deviceId", &["id"]),
    ("moduleId", &["moduleId"]),
    ("importMode", &["importMode"]),
    ("status", &["status"]),
    ("statusReason", &["statusReason"]),
    ("eTag", &["eTag"]),
    ("managedBy", &["managedBy"]),
    ("authenticationType", &["authentication", "type"]),
    (
        "primaryKey",
        &["authentication", "symmetricKey", "primaryKey"],
    ),
    (
        "secondaryKey",
        &["authentication", "symmetricKey", "secondaryKey"],
    ),
    (
        "primaryThumbprint",
        &["authentication", "x509Thumbprint", "primaryThumbprint"],
    ),
    (
        "secondaryThumbprint",
        &["authentication", "x509Thumbprint", "secondaryThumbprint"],
    ),
    ("profile", &["mqtt", "profile"]),
    ("password", PASSWORD_PATH),
];

const ENROLLMENT_COLUMNS: &[Column] = &[
    ("registrationId", &["registrationId"]),
    ("id", &["registrationId"]),
    ("enrollmentGroupId", &["enrollmentGroupId"]),
    ("deviceId", &["deviceId"]),
    ("provisioningStatus", &["provisioningStatus"]),
    ("status", &["provisioningStatus"]),
    ("iotEdge", &["capabilities", "iotEdge"]),
    ("iotHubHostName", &["iotHubHostName"]),
    ("primaryKey", &["attestation", "symmetricKey", "primaryKey"]),
    (
        "secondaryKey",
        &["attestation", "symmetricKey", "secondaryKey"],
    ),
    (
        "primaryThumbprint",
        &[
            "attestation",
            "x509",
            "clientCertificates",
            "primary",
            "info",
            "sha256Thumbprint",
        ],
    ),
    (
        "secondaryThumbprint",
        &[
            "attestation",
            "x509",
            "clientCertificates",
            "secondary",
            "info",
            "sha256Thumbprint",
        ],
    ),
    (
        "primaryCertificate",
        &[
            "attestation",
            "x509",
            "clientCertificates",
            "primary",
            "certificate",
        ],
    ),
    (
        "secondaryCertificate",
        &[
            "attestation",
            "x509",
            "clientCertificates",
            "secondary",
            "certificate",
        ],
    ),
];

/// The kind of record that the input contains.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Subject {
    #[default]
    Devices,
    Enrollments,
}

impl Subject {
    pub(super) fn columns(self) -> &'static [Column] {
        match self {
            Subject::Devices => DEVICE_COLUMNS,
            Subject::Enrollments => ENROLLMENT_COLUMNS,
        }
    }
}

/// A table's layout, as its header gives it.
#[derive(Debug)]
pub(super) struct Table {
    delimiter: char,
    /// The header's cells.
    names: Vec<String>,
    columns: Vec<Target>,
    /// The paths of the columns that are fields.
    fields: Vec<&'static [&'static str]>,
    /// Whether cells may be guarded against formulas, as in an exported list. In a table that has only fields, an
    /// apostrophe is always part of the value.
    has_guards: bool,
}

/// Where the cells of a column go.
#[derive(Debug)]
enum Target {
    /// The column has no name, so its cells must be empty.
    Unnamed,
    Skipped,
    Field(&'static [&'static str]),
    Tag(TagColumn),
}

impl Table {
    /// Parses a header. Returns `None` if there is no id column.
    ///
    /// Fails on an unknown or repeated column.
    pub(super) fn new(
        header: &str,
        subject: Subject,
        id_column: Option<&str>,
    ) -> Result<Option<Self>, Unreadable> {
        let (delimiter, names) = split_header(header);
        let chosen = id_column.and_then(|wanted| {
            let exact = names.iter().find(|name| name.as_str() == wanted);
            exact.or_else(|| names.iter().find(|name| names_match(wanted, name)))
        });
        let find_column = |name: &String| {
            subject
                .columns()
                .iter()
                .find(|(known, _)| names_match(known, name))
        };
        let has_id = names
            .iter()
            .filter_map(find_column)
            .any(|(_, path)| matches!(*path, ["id" | "registrationId" | "enrollmentGroupId"]));
        if chosen.is_none() && (id_column.is_some() || !has_id) {
            return Ok(None);
        }
        let mut columns = Vec::new();
        let mut fields = Vec::new();
        let mut tags = BTreeSet::new();
        for name in &names {
            let unknown = || Unreadable::Column { name: name.clone() };
            let target = match find_column(name) {
                _ if chosen == Some(name) && is_credential(name) => return Err(unknown()),
                _ if chosen == Some(name) => Target::Field(&["id"]),
                Some(&(_, ["id"])) if chosen.is_some() => {
                    Target::Tag(tag_column(&format!("tags.{name}")).map_err(|_| unknown())?)
                }
                Some(&(_, path)) => Target::Field(path),
                None if name.is_empty() => Target::Unnamed,
                None if subject == Subject::Enrollments => return Err(unknown()),
                None if is_skipped(name) => Target::Skipped,
                None if tags.len() >= MAX_TAG_COLUMNS => return Err(unknown()),
                None => Target::Tag(tag_column(name).map_err(|_| unknown())?),
            };
            let is_repeated = match &target {
                Target::Field(path) => {
                    let is_repeated = fields.contains(path);
                    fields.push(*path);
                    is_repeated
                }
                Target::Tag(column) => !tags.insert(column.path.clone()),
                Target::Unnamed | Target::Skipped => false,
            };
            if is_repeated {
                return Err(Unreadable::RepeatedColumn { name: name.clone() });
            }
            columns.push(target);
        }
        let has_guards = columns
            .iter()
            .any(|target| matches!(target, Target::Skipped | Target::Tag(_)));
        Ok(Some(Self {
            delimiter,
            names,
            columns,
            fields,
            has_guards,
        }))
    }

    /// Parses the first row of `text` into its length and document. Returns `None` if it is incomplete.
    pub(super) fn row(
        &self,
        line: u64,
        text: &str,
        ended: bool,
    ) -> Option<(usize, Result<Document, NotJson>)> {
        let Some((bytes, cells)) = cells(text, self.delimiter, ended) else {
            return ended.then_some((text.len(), Err(NotJson::CutOff)));
        };
        // Concatenated files repeat the header; treat it as an empty row.
        if cells == self.names {
            return Some((bytes, Ok(Document::new(line, "{}".to_owned()))));
        }
        Some((bytes, self.document(line, cells)))
    }

    fn document(&self, line: u64, cells: Vec<String>) -> Result<Document, NotJson> {
        let mut document = Map::new();
        let mut warning = None;
        for (at, mut cell) in cells.into_iter().enumerate() {
            let target = self.columns.get(at);
            // No export has passwords, so their apostrophes are never guards.
            let is_password = matches!(target, Some(Target::Field(path)) if *path == PASSWORD_PATH);
            if self.has_guards && !is_password {
                cell = without_guards(&cell);
            }
            match target {
                _ if cell.is_empty() => {}
                Some(Target::Skipped) => {}
                Some(Target::Field(path)) => put(&mut document, path, cell),
                Some(Target::Tag(column)) => {
                    // Spreadsheets that write decimal commas use another delimiter.
                    if self.delimiter != ',' {
                        warning = warning.or_else(|| column.ambiguous_number(&cell));
                    }
                    column.put(&mut document, cell)?;
                }
                Some(Target::Unnamed) => return Err(NotJson::UnnamedColumn),
                None => return Err(NotJson::MoreCells),
            }
        }
        self.clear_empty_companions(&mut document);
        let text = Value::Object(document).to_string();
        Ok(Document {
            line,
            text,
            warning,
        })
    }

    /// An empty cell names no field, so an import keeps the stored value. The exceptions are the reason beside a status
    /// and one certificate beside the other, which become null.
    fn clear_empty_companions(&self, document: &mut Map<String, Value>) {
        for path in &self.fields {
            let (section, name) = match *path {
                [name @ "statusReason"] if document.contains_key("status") => {
                    (Some(&mut *document), name)
                }
                [outer, inner @ "x509Thumbprint", name] => {
                    let outer = document.get_mut(*outer);
                    let inner = outer.and_then(|outer| outer.get_mut(*inner));
                    (inner.and_then(Value::as_object_mut), name)
                }
                [outer, inner, pair @ "clientCertificates", name, ..] => {
                    let outer = document.get_mut(*outer);
                    let pair = outer.and_then(|outer| outer.get_mut(*inner)?.get_mut(*pair));
                    (pair.and_then(Value::as_object_mut), name)
                }
                _ => continue,
            };
            if let Some(section) = section {
                section.entry(*name).or_insert(Value::Null);
            }
        }
    }
}

/// Returns a header's delimiter and cells. It has no cells if a quote is not closed.
pub(super) fn split_header(header: &str) -> (char, Vec<String>) {
    let count = |delimiter: &char| header.trim().matches(*delimiter).count();
    let delimiter = [',', ';', '\t']
        .into_iter()
        .max_by_key(count)
        .unwrap_or(',');
    let (_, names) = cells(header, delimiter, true).unwrap_or_default();
    (delimiter, names)
}

fn tag_column(name: &str) -> Result<TagColumn, String> {
    let fields = Vec::from_iter(DEVICE_COLUMNS.iter().map(|(field, _)| *field));
    TagColumn::parse(name, &fields)
}

/// Explains why a table of devices cannot have this column.
pub(super) fn column_problem(name: &str) -> String {
    let problem = tag_column(name).err().unwrap_or_else(|| {
        format!("is one too many: a table has at most {MAX_TAG_COLUMNS} columns of tags")
    });
    format!("the table's column \"{name:.80}\" {problem}")
}

/// Removes the apostrophes with which an export keeps a spreadsheet from evaluating or converting text. Of several in a
/// row, only the first is a guard.
fn without_guards(cell: &str) -> String {
    let is_formula = |text: &str| {
        let text = text.trim_start_matches('\'');
        let text = text.trim_start_matches(|c: char| is_blank(c) || c == '"');
        text.starts_with(['=', '+', '-', '@'])
    };
    let is_guarded = cell
        .strip_prefix('\'')
        .is_some_and(is_changed_by_spreadsheet);
    cell.split_inclusive([';', '\t', '\r', '\n'])
        .enumerate()
        .map(|(index, part)| {
            let rest = part.strip_prefix('\'');
            rest.filter(|rest| is_formula(rest) || (index == 0 && is_guarded))
                .unwrap_or(part)
        })
        .collect()
}

/// Compares column names loosely: `Device ID` and `device_id` match `deviceId`.
fn names_match(known: &str, name: &str) -> bool {
    let plain = |text: &str| text.trim_end_matches('.').replace([' ', '_', '-'], "");
    plain(known).eq_ignore_ascii_case(&plain(name))
}

fn put(document: &mut Map<String, Value>, path: &[&str], cell: String) {
    match path {
        [] => {}
        ["iotEdge"] => drop(document.insert("iotEdge".to_owned(), boolean(cell))),
        [name] => drop(document.insert((*name).to_owned(), cell.into())),
        [name, rest @ ..] => {
            let section = document.entry(*name).or_insert_with(|| Map::new().into());
            if let Some(section) = section.as_object_mut() {
                put(section, rest, cell);
            }
        }
    }
}

/// Reads a cell as a boolean. Any other text stays a string, which the document's reader refuses.
fn boolean(cell: String) -> Value {
    match cell.to_ascii_lowercase().as_str() {
        "true" | "yes" | "1" => Value::Bool(true),
        "false" | "no" | "0" => Value::Bool(false),
        _ => Value::String(cell),
    }
}

/// Returns the first row's length, excluding the newline, and its cells. Returns `None` if it is incomplete.
fn cells(text: &str, delimiter: char, ended: bool) -> Option<(usize, Vec<String>)> {
    let mut cells = Vec::new();
    let mut rest = text;
    loop {
        let mut cell = String::new();
        rest = rest.trim_start_matches(|c: char| is_blank(c) && c != delimiter && c != '\n');
        if let Some((quoted, after)) = unquote_cell(rest, ended) {
            cell.push_str(&quoted);
            rest = after;
        } else if rest.starts_with('"') {
            return None;
        }
        let end = match rest.find([delimiter, '\n']) {
            Some(end) => end,
            None if ended => rest.len(),
            None => return None,
        };
        let (plain, after) = rest.split_at(end);
        cell.push_str(plain);
        cells.push(cell.trim_matches(is_blank).to_owned());
        match after.strip_prefix(delimiter) {
            Some(next) => rest = next,
            None => return Some((text.len() - after.len(), cells)),
        }
    }
}
