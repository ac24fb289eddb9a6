//! The settings of a development cluster, which are fixed at its first start and stored in `dev.toml`.

use std::fs;
use std::io;
use std::net::Ipv4Addr;
use std::path::Path;

use roost::files::{self, Access};
use roost_model::HubName;
use roost_model::limits::DEFAULT_PARTITIONS;
use serde::{Deserialize, Serialize};

use super::{DevError, ownership};

/// Marks a folder as made by `roost dev`; written before anything else.
const FILE: &str = "dev.toml";

const HEADER: &str = "# Made by `roost dev`; what the cluster in this folder looks like.\n";

/// The settings of the cluster in a development folder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Settings {
    pub(super) nodes: u8,
    pub(super) hub: String,
    pub(super) partitions: u16,
    /// Node i listens on the i-th address from here.
    pub(super) first_address: Ipv4Addr,
    /// `HostName=` of the connection strings, in place of the first address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) hostname: Option<HubName>,
    /// Whether the hub is a restored copy of another hub, and therefore must not connect to any server.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_trial: bool,
}

/// The settings that the command line gives.
#[derive(Debug, Default)]
pub(super) struct Requested {
    pub(super) nodes: Option<u8>,
    pub(super) hub: Option<String>,
    pub(super) partitions: Option<u16>,
    pub(super) first_address: Option<Ipv4Addr>,
    pub(super) hostname: Option<HubName>,
    /// Whether the first node listens on all addresses, which leaves no port for a second one.
    pub(super) listens_on_all: bool,
}

impl Settings {
    /// Loads the folder's settings, or creates them from `requested` and the defaults.
    ///
    /// # Errors
    /// The folder cannot be used, or holds a cluster that differs from `requested`.
    pub(super) fn load_or_default(
        directory: &Path,
        requested: Requested,
    ) -> Result<Self, DevError> {
        let path = directory.join(FILE);
        if path.is_file() {
            let stored: Self =
                toml::from_str(&files::read(&path)?).map_err(|error| DevError::Settings {
                    path: path.clone(),
                    problem: error.message().to_owned(),
                })?;
            stored.refuse_changes(directory, &requested)?;
            return Ok(stored);
        }
        Self::new(requested)
    }

    /// Returns the settings of a new cluster.
    ///
    /// # Errors
    /// The hub's name is invalid.
    pub(super) fn new(requested: Requested) -> Result<Self, DevError> {
        let default_nodes = if requested.listens_on_all { 1 } else { 3 };
        let settings = Self {
            nodes: requested.nodes.unwrap_or(default_nodes),
            hub: requested.hub.unwrap_or_else(|| "roost.local".to_owned()),
            partitions: requested.partitions.unwrap_or(DEFAULT_PARTITIONS),
            first_address: requested.first_address.unwrap_or(Ipv4Addr::LOCALHOST),
            hostname: requested.hostname,
            is_trial: false,
        };
        HubName::parse(&settings.hub)?;
        Ok(settings)
    }

    /// Returns the `HostName=` value of the connection strings.
    pub(super) fn host(&self) -> String {
        match &self.hostname {
            Some(name) => name.to_string(),
            None => self.first_address.to_string(),
        }
    }

    /// Saves the settings, which also marks the folder as created by `roost dev`.
    ///
    /// # Errors
    /// The folder cannot be written.
    pub(super) fn save(&self, directory: &Path) -> Result<(), DevError> {
        let path = directory.join(FILE);
        let text = toml::to_string(self).map_err(|error| DevError::Settings {
            path: path.clone(),
            problem: error.to_string(),
        })?;
        files::create_folder(directory)?;
        if !exist_in(directory) {
            ownership::claim(directory)?;
        }
        Ok(files::write(
            &path,
            &format!("{HEADER}{text}"),
            Access::Everyone,
        )?)
    }

    fn refuse_changes(&self, directory: &Path, requested: &Requested) -> Result<(), DevError> {
        let compare = |option, stored: String, new_value: Option<String>| match new_value {
            Some(new_value) if new_value != stored => Err(DevError::Changed {
                path: directory.to_owned(),
                option,
                stored,
                new_value,
            }),
            _ => Ok(()),
        };
        compare(
            "--nodes",
            self.nodes.to_string(),
            requested.nodes.map(|n| n.to_string()),
        )?;
        compare("--hub", self.hub.clone(), requested.hub.clone())?;
        let hostname = requested.hostname.as_ref().map(HubName::to_string);
        compare("--hostname", self.host(), hostname)?;
        compare(
            "--partitions",
            self.partitions.to_string(),
            requested.partitions.map(|n| n.to_string()),
        )?;
        compare(
            "--first-address",
            self.first_address.to_string(),
            requested.first_address.map(|address| address.to_string()),
        )
    }
}

/// Returns whether `roost dev` has made a cluster in `directory`.
pub(super) fn exist_in(directory: &Path) -> bool {
    // Other programs also have files of this name.
    files::read(&directory.join(FILE))
        .is_ok_and(|text| text.starts_with(HEADER) || toml::from_str::<Settings>(&text).is_ok())
}

/// Returns whether a development cluster has been created in `directory`.
pub(crate) fn has_cluster(directory: &Path) -> bool {
    directory.join(FILE).is_file()
}

/// Returns whether `directory` holds the cluster of a trial restore.
pub(super) fn is_trial(directory: &Path) -> bool {
    files::read(&directory.join(FILE))
        .is_ok_and(|text| toml::from_str::<Settings>(&text).is_ok_and(|settings| settings.is_trial))
}

/// Deletes the files that earlier runs created in `directory`, and nothing else.
///
/// # Errors
/// The folder has files but no development cluster, or a file cannot be deleted.
pub(super) fn wipe(directory: &Path) -> Result<(), DevError> {
    let folder_error = |source| DevError::Folder {
        path: directory.to_owned(),
        source,
    };
    let mut entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(folder_error(error)),
    };
    if entries.next().is_none() {
        return Ok(());
    }
    if !exist_in(directory) {
        return Err(DevError::ForeignFolder(directory.to_owned()));
    }
    ownership::remove_owned(directory, FILE).map_err(folder_error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_starts_reuse_the_settings_of_the_first() {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().join("data");
        let first = Settings::load_or_default(
            &directory,
            Requested {
                nodes: Some(5),
                ..Requested::default()
            },
        )
        .unwrap();
        assert_eq!((first.nodes, first.partitions), (5, 4));
        assert!(
            !directory.exists(),
            "a start that fails leaves nothing behind"
        );
        first.save(&directory).unwrap();
        assert_eq!(
            Settings::load_or_default(&directory, Requested::default()).unwrap(),
            first
        );
        let same = Requested {
            nodes: Some(5),
            partitions: Some(4),
            ..Requested::default()
        };
        assert_eq!(Settings::load_or_default(&directory, same).unwrap(), first);
        let other = Requested {
            nodes: Some(3),
            ..Requested::default()
        };
        let error = Settings::load_or_default(&directory, other)
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("--nodes 5") && error.contains("--fresh"),
            "{error}"
        );
    }

    #[test]
    fn a_fresh_start_deletes_a_development_folder_and_nothing_else() {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().join("data");
        wipe(&directory).unwrap();
        let settings = Settings::load_or_default(&directory, Requested::default()).unwrap();
        settings.save(&directory).unwrap();
        fs::create_dir_all(directory.join("node-1/log")).unwrap();
        fs::write(directory.join("ca.pem"), "x").unwrap();
        wipe(&directory).unwrap();
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 0);
        wipe(&directory).unwrap();

        fs::write(directory.join("thesis.tex"), "x").unwrap();
        assert!(matches!(wipe(&directory), Err(DevError::ForeignFolder(_))));
        assert!(directory.join("thesis.tex").is_file());
    }
}
