//! Evaluates `--where` on the devices of a backup.

use std::borrow::Cow;

use anyhow::{Context as _, ensure};
use roost_actors::client::ExportedIdentity;
use roost_model::query::{Lookup, Program, QueryText, RootField, Source, Value};

use crate::cli::input;

/// A condition that uses only fields that a backup stores with a device.
#[derive(Debug)]
pub(super) struct Condition(Program);

impl Condition {
    /// Prints a warning for each part of `text` that is likely a mistake.
    pub(super) fn warn(text: &str) {
        for warning in QueryText::Condition(text, Source::Devices).warnings() {
            input::warn(&warning);
        }
    }

    pub(super) fn parse(text: &str) -> anyhow::Result<Self> {
        let text = QueryText::Condition(text, Source::Devices).to_stored();
        let program = Program::of_condition(&text, Source::Devices).context("invalid --where")?;
        ensure!(
            program.source == Source::Devices,
            "--where selects devices; their modules are restored with them"
        );
        ensure!(
            program.lookups().iter().all(is_supported),
            "--where may use only deviceId, status, authenticationType, capabilities.iotEdge, deviceScope, modelId, \
             tags, and desired and reported properties without $metadata and $version"
        );
        Ok(Self(program))
    }

    pub(super) fn matches(&self, device: &ExportedIdentity) -> bool {
        self.0
            .keeps(&|slot| value(device, self.0.lookup(*slot)).unwrap_or(Value::Undefined))
    }
}

fn is_supported(lookup: &Lookup) -> bool {
    match lookup {
        Lookup::Tags(_) | Lookup::Desired(_) | Lookup::Reported(_) => lookup.is_property(),
        Lookup::Field(field) => matches!(
            field,
            RootField::DeviceId
                | RootField::Status
                | RootField::AuthenticationType
                | RootField::IotEdge
                | RootField::DeviceScope
                | RootField::ModelId
        ),
        _ => false,
    }
}

fn value<'a>(device: &'a ExportedIdentity, lookup: &Lookup) -> Option<Value<'a>> {
    let record = &device.record;
    let twin = device.twin.view();
    let (section, names) = match lookup {
        Lookup::Tags(names) => (twin.tags, names),
        Lookup::Desired(names) => (twin.desired, names),
        Lookup::Reported(names) => (twin.reported, names),
        Lookup::Field(RootField::IotEdge) => return Some(Value::Bool(record.iot_edge)),
        Lookup::Field(field) => {
            let text = match field {
                RootField::DeviceId => record.identity.device.as_str(),
                RootField::Status => record.status.name(),
                RootField::AuthenticationType => record.authentication.type_name(),
                RootField::DeviceScope => record.device_scope.as_deref()?,
                RootField::ModelId => record.model_id.as_deref().unwrap_or_default(),
                _ => return None,
            };
            return Some(Value::Text(Cow::Borrowed(text)));
        }
        _ => return None,
    };
    section
        .lookup(names.iter().map(String::as_str))
        .map(Value::from)
}
