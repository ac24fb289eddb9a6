//! The settings, profiles and logins that a hub has before an import.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufReader, Seek as _};

use anyhow::Context as _;
use roost::output::one_line;
use roost_model::DeviceId;
use serde::Deserialize;
use serde_json::Value;

use super::passwords::User;
use super::permissions::DESCRIPTION;
use crate::cli::profile::writable_fields;
use crate::service::{ServiceClient, ServiceError};
use crate::transfer::export_identities_to_temporary;

/// The maximum number of devices that a warning names.
const MAX_LISTED: usize = 200;

/// A hub's settings, profiles and devices.
#[derive(Default)]
pub(super) struct Registry {
    pub(super) profiles: BTreeMap<String, Value>,
    /// The number of profiles that count towards `mqtt.max_profiles`.
    pub(super) stored_profiles: usize,
    /// The devices by id, or `None` if the caller may not export them.
    devices: Option<BTreeMap<String, Device>>,
    /// The number of devices and modules.
    identities: usize,
    /// The hub's settings, or null if the caller may not read them.
    settings: Value,
}

/// The fields of an exported line that matter to an import.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Device {
    id: String,
    module_id: Option<String>,
    status: String,
    #[serde(default)]
    pub(super) mqtt: Login,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Login {
    pub(super) profile: Option<String>,
    pub(super) primary_password_hash: Option<String>,
    secondary_password_hash: Option<String>,
}

impl Login {
    fn has_password(&self) -> bool {
        self.primary_password_hash.is_some() || self.secondary_password_hash.is_some()
    }
}

impl Registry {
    pub(super) async fn read(client: &ServiceClient) -> anyhow::Result<Self> {
        let mut registry = Self::default();
        if let Some(identities) = read_identities(client).await? {
            registry.identities = identities.len();
            let devices = identities
                .into_iter()
                .filter(|line| line.module_id.is_none());
            registry.devices = Some(devices.map(|device| (device.id.clone(), device)).collect());
        }
        match client.get(&["admin", "hub"], &[]).await {
            Err(error) if error.lacks_rights() => {}
            response => registry.settings = response?.json().await?,
        }
        let response = client.get(&["admin", "profiles"], &[]).await?;
        for profile in response.json::<Vec<Value>>().await? {
            let name = profile["name"].as_str().unwrap_or_default().to_owned();
            registry.stored_profiles += usize::from(profile["builtIn"] != true);
            registry.profiles.insert(name, writable_fields(profile));
        }
        Ok(registry)
    }

    /// Returns a numeric setting, if the caller may read it.
    pub(super) fn setting(&self, section: &str, name: &str) -> Option<usize> {
        usize::try_from(self.settings[section][name].as_u64()?).ok()
    }

    /// Fails if the hub is known to have no room for the new ones among `users`.
    pub(super) fn check_identities(&self, users: &[User]) -> anyhow::Result<()> {
        let (Some(_), Some(limit)) = (&self.devices, self.setting("limits", "max_identities"))
        else {
            return Ok(());
        };
        let new = users
            .iter()
            .filter(|user| self.device(&user.device).is_none());
        let (existing, new) = (self.identities, new.count());
        let total = existing + new;
        anyhow::ensure!(
            new == 0 || total <= limit,
            "nothing was imported: the hub needs {total} identities ({existing} existing, {new} new), and \
             limits.max_identities is {limit}; run `roost hub set limits.max_identities={total}`, and add one for \
             each client that will connect"
        );
        Ok(())
    }

    /// Fails if one of `users` is known to have other passwords at the hub, because that of the file may have been revoked.
    pub(super) fn check_passwords(&self, users: &[User]) -> anyhow::Result<()> {
        let changed = Vec::from_iter(users.iter().filter_map(|user| {
            let (device, hash) = (self.device(&user.device)?, user.hash.as_ref()?.to_string());
            let known = [
                &device.mqtt.primary_password_hash,
                &device.mqtt.secondary_password_hash,
            ];
            (device.mqtt.has_password() && !known.contains(&&Some(hash))).then_some(device)
        }));
        anyhow::ensure!(
            changed.is_empty(),
            "nothing was imported: these devices have other passwords, and those of the file may have been revoked: {}; \
             if that is intended, import with --force",
            list(&changed)
        );
        Ok(())
    }

    /// Returns whether the hub's devices could be read.
    pub(super) fn has_devices(&self) -> bool {
        self.devices.is_some()
    }

    pub(super) fn device(&self, id: &DeviceId) -> Option<&Device> {
        self.devices.as_ref()?.get(id.as_str())
    }

    /// Returns the name of a profile with this content.
    pub(super) fn find_profile(&self, content: &Value) -> Option<&str> {
        let (name, _) = self.profiles.iter().find(|(_, other)| *other == content)?;
        Some(name)
    }

    /// Returns whether a profile was made from an ACL file.
    pub(super) fn is_imported(&self, name: &str) -> bool {
        let has_description = |profile: &Value| profile["description"] == DESCRIPTION;
        name.starts_with("acl-") && self.profiles.get(name).is_some_and(has_description)
    }

    /// Returns the profiles of earlier imports that no device has.
    pub(super) fn unused_profiles(&self) -> Vec<(&String, &Value)> {
        let Some(devices) = &self.devices else {
            return Vec::new();
        };
        let logins = devices.values().map(|device| &device.mqtt);
        let used = BTreeSet::from_iter(logins.filter_map(|login| login.profile.as_ref()));
        let profiles = self.profiles.iter();
        profiles
            .filter(|(name, _)| self.is_imported(name) && !used.contains(name))
            .collect()
    }

    /// Warns of the enabled devices that seem to come from an earlier import, but are not among `users`. `was_imported`
    /// is given a device's profile, and whether it has a password.
    pub(super) fn warn_of_absent(&self, users: &[User], was_imported: impl Fn(&str, bool) -> bool) {
        let present = BTreeSet::from_iter(users.iter().map(|user| user.device.as_str()));
        let devices = self.devices.iter().flat_map(BTreeMap::values);
        let absent = devices.filter(
            |Device {
                 id, status, mqtt, ..
             }| {
                let profile = mqtt.profile.as_deref();
                status == "enabled"
                    && !present.contains(id.as_str())
                    && profile.is_some_and(|profile| was_imported(profile, mqtt.has_password()))
            },
        );
        warn(
            "these devices are not in the files, but can still log in with their old profiles",
            absent.collect(),
        );
    }

    /// Warns of the users that have no password in the files, but one at the hub.
    pub(super) fn warn_of_kept_passwords(&self, users: &[User]) {
        let devices = users
            .iter()
            .filter(|user| user.hash.is_none())
            .filter_map(|user| self.device(&user.device))
            .filter(|device| device.status == "enabled" && device.mqtt.has_password());
        warn(
            "these devices are not in the password file, but can still log in with their old passwords",
            devices.collect(),
        );
    }
}

fn warn(problem: &str, devices: Vec<&Device>) {
    if !devices.is_empty() {
        let ids = list(&devices);
        eprintln!("warning: {problem}: {ids}; `roost device disable ID` locks a device out");
    }
}

fn list(devices: &[&Device]) -> String {
    let listed = devices.iter().take(MAX_LISTED);
    let mut ids = Vec::from_iter(listed.map(|device| device.id.as_str())).join(", ");
    if devices.len() > MAX_LISTED {
        ids = format!("{ids} and {} more", devices.len() - MAX_LISTED);
    }
    one_line(&ids).into_owned()
}

/// Returns all devices and modules, or `None` if the caller may not export them.
async fn read_identities(client: &ServiceClient) -> anyhow::Result<Option<Vec<Device>>> {
    let mut file = match export_identities_to_temporary(client).await {
        Err(error) if error.downcast_ref().is_some_and(ServiceError::lacks_rights) => {
            eprintln!(
                "warning: without permission to export devices and their keys, the import cannot name the users that \
                 were removed from the files, or restore existing devices if it fails"
            );
            return Ok(None);
        }
        exported => exported.context("nothing was imported: cannot read the hub's devices")?,
    };
    file.rewind()?;
    let lines = serde_json::Deserializer::from_reader(BufReader::new(file)).into_iter();
    let lines = lines.collect::<Result<_, _>>();
    lines.map(Some).context("the hub's export cannot be parsed")
}
