//! Prints what the lines of a dry run would change.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

use roost::output::{Paint, json, one_line, outln};
use serde::Deserialize;
use serde_json::{Map, Value};

/// The hub's report about a line that would change something.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Change {
    device_id: String,
    module_id: Option<String>,
    action: Action,
    fields: Vec<Field>,
    unlisted_fields: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Action {
    Create,
    Update,
    Delete,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
struct Field {
    field: String,
    effect: String,
    old: Option<Value>,
    new: Option<Value>,
}

/// The lines of a dry run, by their effect.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    create: u64,
    update: u64,
    delete: u64,
    unchanged: u64,
    fail: u64,
}

/// The output of a dry run.
#[derive(Debug, Default)]
pub(crate) struct Preview {
    /// The device and profile of each line whose profile does not exist yet, and which the hub therefore is not sent.
    new_profiles: BTreeMap<u64, (String, String)>,
    totals: Totals,
}

impl Preview {
    /// Shows that `line` also gives its device a profile that the import would create.
    pub(crate) fn add_new_profile(&mut self, line: u64, device: String, profile: String) {
        self.new_profiles.insert(line, (device, profile));
    }

    pub(super) fn totals(&self) -> Totals {
        self.totals
    }

    pub(super) fn print_error(&mut self, line: u64, error: &Map<String, Value>) {
        self.totals.fail += 1;
        let text = |field| error.get(field).and_then(Value::as_str);
        let name = name(text("deviceId").unwrap_or_default(), text("moduleId"));
        let heading = format!("line {line}: {} {name}", Paint::stdout().bad("fail"));
        let reason = one_line(text("errorStatus").unwrap_or_default());
        outln!("{}\n  {reason}", heading.trim_end());
    }

    /// Prints a line's change, or counts the line as unchanged.
    pub(super) fn print_change(&mut self, line: u64, mut change: Option<Change>) {
        if let Some((device_id, profile)) = self.new_profiles.remove(&line) {
            let change = change.get_or_insert(Change {
                device_id,
                module_id: None,
                action: Action::Update,
                fields: Vec::new(),
                unlisted_fields: 0,
            });
            change.fields.push(Field {
                field: "mqtt.profile".to_owned(),
                effect: "set".to_owned(),
                old: None,
                new: Some(profile.into()),
            });
        }
        let Some(change) = change else {
            self.totals.unchanged += 1;
            return;
        };
        let (count, verb) = match change.action {
            Action::Create => (&mut self.totals.create, "create"),
            Action::Update => (&mut self.totals.update, "update"),
            Action::Delete => (&mut self.totals.delete, "delete"),
        };
        *count += 1;
        let name = name(&change.device_id, change.module_id.as_deref());
        let mut text = format!("line {line}: {} {name}", Paint::stdout().strong(verb));
        // Writing to a string cannot fail.
        for field in &change.fields {
            let _ = write!(text, "\n  {field}");
        }
        if change.unlisted_fields > 0 {
            let _ = write!(text, "\n  and {} more", change.unlisted_fields);
        }
        outln!("{text}");
    }
}

fn name(device: &str, module: Option<&str>) -> String {
    let name = module.map_or_else(|| device.to_owned(), |module| format!("{device}/{module}"));
    one_line(&name).into_owned()
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |value: &Value| json(value).unwrap_or_default();
        let effect = one_line(&self.effect);
        write!(f, "{}: ", one_line(&self.field))?;
        match (&self.old, &self.new) {
            (Some(old), Some(new)) => write!(f, "{} -> {}", text(old), text(new)),
            (Some(old), None) => write!(f, "{effect} (was {})", text(old)),
            (None, Some(new)) => write!(f, "{effect} {}", text(new)),
            (None, None) => f.write_str(&effect),
        }
    }
}

impl Totals {
    /// Prints the last line of a dry run.
    ///
    /// # Errors
    /// A line would fail.
    pub(crate) fn report(self) -> anyhow::Result<()> {
        let Self {
            create,
            update,
            delete,
            unchanged,
            fail,
        } = self;
        outln!(
            "{create} to create, {update} to update, {delete} to delete, {unchanged} unchanged, {fail} would fail; \
             this dry run changed nothing"
        );
        anyhow::ensure!(fail == 0, "{fail} of the lines would fail");
        Ok(())
    }
}
