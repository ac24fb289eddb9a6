//! The output of `az iot hub state export`: one document with all devices of a hub.
//!
//! ```text
//!  { "arm": …, "configurations": …,
//!    "devices": { ID: { "identity": …, "twin": …, "parent": ID, "modules": { ID: { "identity": …, "twin": … } } } } }
//! ```

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::super::json::{InvalidDocument, NotJson, invalid};
use super::value::{ValueError, on_one_line, value};
use crate::edge_scope::EdgeScope;
use crate::id::DeviceId;

/// The top-level keys of an export.
const TOP_LEVEL_KEYS: [&str; 3] = ["arm", "configurations", "devices"];
/// The number in every imported Edge scope. It normally distinguishes devices with the same id, but the export omits
/// it.
const SCOPE_NUMBER: u64 = 1;

/// The state of the export parser.
#[derive(Debug, Default)]
pub(super) struct State {
    position: Position,
    /// Whether an error was reported, after which nothing more is read.
    has_failed: bool,
    passed_over: Vec<String>,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Position {
    #[default]
    TopLevel,
    Devices,
    End,
}

#[derive(Debug, Deserialize)]
struct Device<'a> {
    #[serde(borrow)]
    identity: Identity<'a>,
    #[serde(borrow, default)]
    twin: Twin<'a>,
    parent: Option<String>,
    #[serde(borrow, default)]
    modules: BTreeMap<String, Module<'a>>,
}

#[derive(Debug, Deserialize)]
struct Module<'a> {
    #[serde(borrow)]
    identity: Identity<'a>,
    #[serde(borrow, default)]
    twin: Twin<'a>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Identity<'a> {
    #[serde(borrow)]
    status: Option<&'a RawValue>,
    #[serde(borrow)]
    status_reason: Option<&'a RawValue>,
    #[serde(borrow)]
    authentication: Option<&'a RawValue>,
    capabilities: Option<Capabilities>,
    #[serde(borrow)]
    managed_by: Option<&'a RawValue>,
    #[serde(borrow)]
    generation_id: Option<&'a RawValue>,
}

#[derive(Debug, Clone, Copy, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Capabilities {
    iot_edge: bool,
}

#[derive(Debug, Default, Deserialize)]
struct Twin<'a> {
    #[serde(borrow)]
    tags: Option<&'a RawValue>,
    #[serde(borrow)]
    properties: Option<Properties<'a>>,
}

#[derive(Debug, Clone, Copy, Deserialize, Serialize)]
struct Properties<'a> {
    #[serde(borrow, skip_serializing_if = "Option::is_none")]
    desired: Option<&'a RawValue>,
}

/// A device or module in the format of `devices.txt`. A reason, parent or manager that it lacks is written as empty,
/// because an import keeps the stored value of an omitted field.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Line<'a> {
    id: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    module_id: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    generation_id: Option<&'a RawValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<&'a RawValue>,
    status_reason: Option<&'a RawValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    authentication: Option<&'a RawValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    capabilities: Option<Capabilities>,
    managed_by: Option<&'a RawValue>,
    device_scope: Option<String>,
    parent_scopes: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    tags: Option<&'a RawValue>,
    #[serde(skip_serializing_if = "Option::is_none")]
    properties: Option<Properties<'a>>,
}

impl State {
    /// Returns whether `text` starts a state export, or `None` if its first key is incomplete.
    pub(super) fn is_export(text: &str) -> Option<bool> {
        let first = text.strip_prefix('{')?.trim_start();
        if !first.is_empty() && !first.starts_with('"') {
            return Some(false);
        }
        let (name, _) = first.strip_prefix('"')?.split_once('"')?;
        Some(TOP_LEVEL_KEYS.contains(&name))
    }

    /// Parses the next entry, returning its length and its documents.
    pub(super) fn next(
        &mut self,
        text: &str,
        line: u64,
    ) -> Result<(usize, Vec<String>), ValueError> {
        if text.starts_with('}') && self.position != Position::End {
            self.position = match self.position {
                Position::Devices => Position::TopLevel,
                Position::TopLevel | Position::End => Position::End,
            };
            return Ok((1, Vec::new()));
        }
        let (name, from) = name(text, line)?;
        let rest = text.get(from..).unwrap_or_default();
        if self.position == Position::TopLevel && name == "devices" && rest.starts_with('{') {
            self.position = Position::Devices;
            return Ok((from + 1, Vec::new()));
        }
        if self.position == Position::TopLevel && name == "devices" && rest.starts_with('[') {
            let fault = InvalidDocument::on_line(line, NotJson::WrappedList);
            return Err(ValueError::Invalid(fault));
        }
        let value = value(rest, line, false)?;
        let bytes = from + value.len();
        if self.position == Position::TopLevel {
            // Do not report an empty `{}` or `[]` as skipped.
            if value.len() > 2 {
                self.passed_over.push(name);
            }
            return Ok((bytes, Vec::new()));
        }
        let device: Device<'_> = serde_json::from_str(value)
            .map_err(|error| ValueError::Invalid(invalid(value, line, &error)))?;
        Ok((bytes, device.lines(&name)))
    }

    pub(super) fn is_done(&self) -> bool {
        self.position == Position::End
    }

    /// Stops parsing. Returns whether this is the first error.
    pub(super) fn abort(&mut self) -> bool {
        self.position = Position::End;
        !std::mem::replace(&mut self.has_failed, true)
    }

    pub(super) fn passed_over(&self) -> &[String] {
        &self.passed_over
    }
}

/// Parses an object key, returning it and the offset of its value.
fn name(text: &str, line: u64) -> Result<(String, usize), ValueError> {
    let fault = |cause| InvalidDocument::on_line(line, cause);
    let mut names = serde_json::Deserializer::from_str(text).into_iter::<String>();
    let name = match names.next() {
        Some(Ok(name)) => name,
        Some(Err(error)) if !error.is_eof() => {
            return Err(ValueError::Invalid(invalid(text, line, &error)));
        }
        _ => return Err(ValueError::Incomplete(fault(NotJson::CutOff))),
    };
    let after = text
        .get(names.byte_offset()..)
        .unwrap_or_default()
        .trim_start();
    match after.strip_prefix(':').map(str::trim_start) {
        Some(value) if !value.is_empty() => Ok((name, text.len() - value.len())),
        None if !after.is_empty() => Err(ValueError::Invalid(fault(NotJson::Other(
            "expected `:`".to_owned(),
        )))),
        _ => Err(ValueError::Incomplete(fault(NotJson::CutOff))),
    }
}

impl Device<'_> {
    fn lines(&self, id: &str) -> Vec<String> {
        let parent = self.parent.as_deref().filter(|parent| !parent.is_empty());
        let parent = parent.and_then(scope);
        let is_edge = self
            .identity
            .capabilities
            .is_some_and(|entry| entry.iot_edge);
        // An Edge device has a scope of its own, which its children name; a leaf device has its parent's.
        let (device_scope, parent_scopes) = if is_edge {
            (scope(id), parent.into_iter().collect())
        } else {
            (parent, Vec::new())
        };
        let device = Line {
            device_scope,
            parent_scopes,
            ..Line::new(id, &self.identity, &self.twin)
        };
        let modules = self.modules.iter().map(|(module, entry)| Line {
            module_id: Some(module),
            ..Line::new(id, &entry.identity, &entry.twin)
        });
        let lines = std::iter::once(device).chain(modules);
        lines.map(|line| line.write()).collect()
    }
}

impl<'a> Line<'a> {
    fn new(id: &'a str, identity: &Identity<'a>, twin: &Twin<'a>) -> Self {
        Self {
            id,
            module_id: None,
            generation_id: identity.generation_id,
            status: identity.status,
            status_reason: identity.status_reason,
            authentication: identity.authentication,
            capabilities: identity.capabilities,
            managed_by: identity.managed_by,
            device_scope: None,
            parent_scopes: Vec::new(),
            tags: twin.tags,
            properties: twin.properties,
        }
    }

    fn write(&self) -> String {
        // Serializing strings and raw values cannot fail.
        let text = serde_json::to_string(self).unwrap_or_default();
        on_one_line(&text).into_owned()
    }
}

fn scope(edge: &str) -> Option<String> {
    let device = DeviceId::parse(edge).ok()?;
    let number = SCOPE_NUMBER;
    Some(EdgeScope { device, number }.to_string())
}
