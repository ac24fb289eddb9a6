//! The selected devices of a backup.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::ensure;
use roost::backup::{Found, InputArgs};
use roost::clock;
use roost::output::out;
use roost_actors::client::ExportedIdentity;
use roost_cluster::HubRecord;
use roost_model::plain::{CLIENT_MODULE_OWNER, Login};
use roost_model::{DeviceId, Identity, PartitionId, Twin};
use roost_partition::{BackupRow, fork_twin};
use serde_json::Value;

use super::condition::Condition;

#[derive(Debug)]
pub(super) struct Saved {
    pub(super) hub: HubRecord,
    pub(super) devices: BTreeMap<DeviceId, SavedDevice>,
}

#[derive(Debug, Default)]
pub(super) struct SavedDevice {
    /// The device, followed by its modules.
    identities: Vec<ExportedIdentity>,
    login: Option<Login>,
}

/// Reads the devices that are in `ids` and meet `condition`. An empty `ids` selects all devices.
pub(super) fn read(
    input: &InputArgs,
    ids: &[DeviceId],
    condition: Option<&Condition>,
) -> anyhow::Result<Saved> {
    let selection = Selection {
        ids: ids.iter().collect(),
        condition,
    };
    let mut partitions: BTreeMap<PartitionId, BTreeMap<DeviceId, SavedDevice>> = BTreeMap::new();
    let backup = input.read(|found| {
        match found {
            Found::Discard(id) => drop(partitions.remove(&id)),
            Found::Rows(id, rows) => {
                let devices = partitions.entry(id).or_default();
                for row in &rows {
                    selection.add_row(row, devices)?;
                }
            }
            Found::Hub(_) | Found::File(..) => {}
        }
        Ok(())
    })?;
    let devices = partitions.into_values().flatten();
    let devices = BTreeMap::from_iter(devices.filter(|(_, device)| selection.matches(device)));
    for id in ids {
        ensure!(
            devices.contains_key(id),
            "the backup has no device {id}; nothing was restored"
        );
    }
    if let Some(warning) = backup.staleness_warning() {
        crate::cli::input::warn(&warning);
    }
    Ok(Saved {
        hub: backup.hub,
        devices,
    })
}

struct Selection<'a> {
    ids: BTreeSet<&'a DeviceId>,
    condition: Option<&'a Condition>,
}

impl Selection<'_> {
    fn matches(&self, device: &SavedDevice) -> bool {
        let identity = device.identities.first();
        identity.is_some_and(|identity| {
            self.condition
                .is_none_or(|condition| condition.matches(identity))
        })
    }

    /// Adds a row. A partition's twins come after its identities.
    fn add_row(
        &self,
        row: &BackupRow,
        devices: &mut BTreeMap<DeviceId, SavedDevice>,
    ) -> anyhow::Result<()> {
        let is_selected = |id: &DeviceId| self.ids.is_empty() || self.ids.contains(id);
        if let Some(record) = row.identity()? {
            let is_connection = record.managed_by.as_deref() == Some(CLIENT_MODULE_OWNER);
            if is_selected(&record.identity.device) && !is_connection {
                let device = devices.entry(record.identity.device.clone()).or_default();
                let twin = Twin::default();
                device.identities.reserve_exact(1);
                device.identities.push(ExportedIdentity { record, twin });
            }
        } else if let Some((identity, twin)) = row.twin()? {
            if let Some(device) = devices.get_mut(&identity.device) {
                device.set_twin(&identity, &twin)?;
                if !self.matches(device) {
                    devices.remove(&identity.device);
                }
            }
        } else if let Some((id, login)) = row.login()?.filter(|(id, _)| is_selected(id)) {
            devices.entry(id).or_default().login = Some(login);
        }
        Ok(())
    }
}

impl Saved {
    pub(super) fn print(&self) {
        let mut table = crate::style::table(["DEVICE", "STATUS", "AUTHENTICATION", "MODULES"]);
        for (id, device) in &self.devices {
            if let Some((identity, modules)) = device.identities.split_first() {
                table.row([
                    id.to_string(),
                    identity.record.status.name().to_owned(),
                    identity.record.authentication.type_name().to_owned(),
                    modules.len().to_string(),
                ]);
            }
        }
        out!("{table}");
    }
}

impl SavedDevice {
    /// Copies the twin, so that it does not keep a whole chunk of the backup in memory.
    fn set_twin(&mut self, identity: &Identity, twin: &Twin) -> anyhow::Result<()> {
        let found = self
            .identities
            .iter_mut()
            .find(|entry| entry.record.identity == *identity);
        if let (Some(found), Some(bytes)) = (found, twin.bytes()) {
            found.twin = Twin::new(bytes.to_vec().into())?;
        }
        Ok(())
    }

    /// Returns whether the device has modules or a login, which the hub stores in separate writes.
    pub(super) fn has_dependents(&self) -> bool {
        self.identities.len() > 1 || self.login.is_some()
    }

    /// Returns the export lines of the device and its modules. Twin versions are advanced, because the device may have
    /// seen later ones.
    pub(super) fn lines(&self, id: &DeviceId) -> anyhow::Result<Vec<Value>> {
        let now = clock::after(Duration::ZERO);
        let mut identities = self.identities.clone();
        for entry in &mut identities {
            entry.twin = Twin::new(fork_twin(&entry.twin, now).into())?;
        }
        let logins = BTreeMap::from_iter(self.login.clone().map(|login| (id.clone(), login)));
        let text = roost_http::export_lines(identities, logins)?;
        let lines = serde_json::Deserializer::from_slice(&text).into_iter::<Value>();
        Ok(lines.collect::<Result<_, _>>()?)
    }
}
