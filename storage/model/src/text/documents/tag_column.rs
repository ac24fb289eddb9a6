//! The columns of a table of devices that are not fields of an identity: tags, and columns that an import skips.

use serde_json::{Map, Value};

use super::super::json::NotJson;
use super::super::numeric::is_digits;
use crate::limits::MAX_CONFIGURABLE_TWIN_DEPTH;
use crate::nearest::{Reach, is_same, nearest};

/// Every row repeats the names of its tags, so these two limits bound the size of its document.
pub(super) const MAX_TAG_COLUMNS: usize = 500;
const MAX_NAME_BYTES: usize = 256;

/// The suffix, after a colon, of a column whose cells are JSON values instead of text.
const JSON_SUFFIX: &str = "json";

/// Fields that the hub maintains, and that exported lists contain.
const READ_ONLY: [&str; 6] = [
    "connectionState",
    "connectionStateUpdatedTime",
    "lastActivityTime",
    "lastMessageTime",
    "cloudToDeviceMessageCount",
    "statusUpdatedTime",
];

/// Names that are meant to set something other than a tag.
const RESERVED: [&str; 19] = [
    "authentication",
    "capabilities",
    "desired",
    "deviceScope",
    "disabled",
    "edge",
    "enabled",
    "generationId",
    "iotEdge",
    "mode",
    "module",
    "mqtt",
    "parent",
    "parentScopes",
    "profile",
    "properties",
    "reported",
    "tag",
    "twinETag",
];

/// Fields whose names are close to ordinary words. A column `passport` or `profit` is a tag, not a misspelling.
const EXACT_FIELDS: [&str; 2] = ["profile", "password"];

/// Parts of the names of credentials. Tags are visible to callers that may not read keys.
const CREDENTIAL_WORDS: [&str; 6] = [
    "key",
    "password",
    "secret",
    "token",
    "thumbprint",
    "connectionstring",
];

/// A column that sets one tag, or all of them.
#[derive(Debug)]
pub(super) struct TagColumn {
    /// The path in the document, which begins with `tags`.
    pub(super) path: Vec<String>,
    is_json: bool,
}

/// Returns whether an import skips the column: it is read-only, or a comment.
pub(super) fn is_skipped(name: &str) -> bool {
    name.starts_with('#') || READ_ONLY.iter().any(|known| is_same(known, name))
}

/// Returns whether a name without the prefix `tags.` suggests a credential.
pub(super) fn is_credential(name: &str) -> bool {
    let letters = name.to_ascii_lowercase().replace([' ', '_', '-'], "");
    !letters.starts_with("tags.") && CREDENTIAL_WORDS.iter().any(|word| letters.contains(word))
}

impl TagColumn {
    /// Parses a column's name, such as `site`, `tags.location.floor` or `tags.floor:json`. `fields` has the names of
    /// the identity's columns. The error says why the column cannot be a tag.
    pub(super) fn parse(name: &str, fields: &[&str]) -> Result<Self, String> {
        if name.len() > MAX_NAME_BYTES {
            return Err(format!("has a name of more than {MAX_NAME_BYTES} bytes"));
        }
        let dotted = match name.rsplit_once(':') {
            Some((dotted, suffix)) if suffix.eq_ignore_ascii_case(JSON_SUFFIX) => dotted,
            _ => name,
        };
        // `Inv. No.` is one key. Without a final dot, every dot nests, as in earlier releases.
        let joined = if dotted.ends_with('.') {
            dotted.replace(". ", " ")
        } else {
            dotted.to_owned()
        };
        // The keys of a twin cannot contain spaces.
        let keys = joined.split('.').map(|key| key.trim().replace(' ', "_"));
        let mut path = Vec::from_iter(keys);
        // A final dot ends an abbreviation, as in `Serial No.`.
        if let [.., key, last] = path.as_slice()
            && last.is_empty()
            && !key.eq_ignore_ascii_case("tags")
        {
            path.pop();
        }
        if path.iter().any(String::is_empty) || path.len() > MAX_CONFIGURABLE_TWIN_DEPTH {
            return Err("is not the path of a tag, such as tags.location.floor".to_owned());
        }
        if path[0].eq_ignore_ascii_case("tags") {
            path.remove(0);
        } else if let Some(doubt) = doubt(dotted, &path[0], fields) {
            return Err(format!("{doubt}; if it is a tag, name it tags.{name}"));
        }
        let is_json = path.is_empty() || dotted.len() < name.len();
        path.insert(0, "tags".to_owned());
        Ok(Self { path, is_json })
    }

    /// Returns a warning if the cell is a number whose dot may separate thousands.
    pub(super) fn ambiguous_number(&self, cell: &str) -> Option<String> {
        let (whole, fraction) = cell.split_once('.')?;
        let digits = whole.strip_prefix('-').unwrap_or(whole);
        let is_first_group = is_digits(digits) && digits.len() <= 3 && !digits.starts_with('0');
        (self.is_json && is_first_group && is_digits(fraction) && fraction.len() == 3).then(|| {
            format!(
                "{} is {cell}, whose dot is read as a decimal point; if it separates thousands, write {whole}{fraction}",
                self.path.join(".")
            )
        })
    }

    /// Adds a cell to the document of its row.
    pub(super) fn put(
        &self,
        document: &mut Map<String, Value>,
        cell: String,
    ) -> Result<(), NotJson> {
        let error = |problem: &str| NotJson::Other(format!("{} {problem}", self.path.join(".")));
        let value = if self.is_json {
            let example = r#"must be JSON, such as 2.5, true, "text" or {"site": "north"}"#;
            json_cell(&cell).ok_or_else(|| error(&format!("is {cell:.40}, but {example}")))?
        } else {
            Value::String(cell)
        };
        insert(document, &self.path, value)
            .ok_or_else(|| error("conflicts with another cell of the row; empty one of them"))
    }
}

/// Says why a name without the prefix `tags.` is probably not meant as a tag. `first` is its first key.
fn doubt(name: &str, first: &str, fields: &[&str]) -> Option<String> {
    let unknown = || format!("is not one of {}", fields.join(", "));
    let distinctive = fields
        .iter()
        .copied()
        .filter(|field| !EXACT_FIELDS.contains(field));
    if RESERVED.iter().any(|reserved| is_same(reserved, first)) {
        Some(format!("{}, and other fields need JSON", unknown()))
    } else if let Some(field) = nearest(name, distinctive, Reach::Mistyped) {
        Some(format!("may be a misspelling of {field}"))
    } else if is_credential(name) {
        Some(format!("may hold credentials, and {}", unknown()))
    } else {
        None
    }
}

/// Parses a cell as JSON. Spreadsheets save booleans in capitals.
fn json_cell(cell: &str) -> Option<Value> {
    match cell {
        "TRUE" => Some(Value::Bool(true)),
        "FALSE" => Some(Value::Bool(false)),
        _ => serde_json::from_str(cell).ok(),
    }
}

/// Returns `None` if the path already has a value, or leads through one that is not an object.
fn insert(object: &mut Map<String, Value>, path: &[String], value: Value) -> Option<()> {
    let (key, rest) = path.split_first()?;
    if rest.is_empty() {
        return object.insert(key.clone(), value).is_none().then_some(());
    }
    let inner = object.entry(key.as_str());
    let inner = inner.or_insert_with(|| Map::new().into());
    insert(inner.as_object_mut()?, rest, value)
}
