//! The shape of a development cluster: fixed at its first start, remembered in `dev.toml`.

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

/// The cluster of a development folder.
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
}

/// The settings that the command line gives.
#[derive(Debug, Default)]
pub(super) struct Wanted {
    pub(super) nodes: Option<u8>,
    pub(super) hub: Option<String>,
    pub(super) partitions: Option<u16>,
    pub(super) first_address: Option<Ipv4Addr>,
    pub(super) hostname: Option<HubName>,
    /// Whether the first node listens on all addresses, which leaves no port for a second one.
    pub(super) listens_on_all: bool,
}

impl Settings {
    /// Loads the folder's settings, or creates them from `wanted` and the defaults.
    ///
    /// # Errors
    /// The folder cannot be used, or holds a cluster that differs from what is wanted.
    pub(super) fn load_or_default(directory: &Path, wanted: Wanted) -> Result<Self, DevError> {
        let path = directory.join(FILE);
        if path.is_file() {
            let kept: Self =
                toml::from_str(&files::read(&path)?).map_err(|error| DevError::Settings {
                    path: path.clone(),
                    problem: error.message().to_owned(),
                })?;
            kept.refuse_changes(directory, &wanted)?;
            return Ok(kept);
        }
        Self::new(wanted)
    }

    /// Returns the settings of a new cluster.
    ///
    /// # Errors
    /// The hub's name is invalid.
    pub(super) fn new(wanted: Wanted) -> Result<Self, DevError> {
        let default_nodes = if wanted.listens_on_all { 1 } else { 3 };
        let settings = Self {
            nodes: wanted.nodes.unwrap_or(default_nodes),
            hub: wanted.hub.unwrap_or_else(|| "roost.local".to_owned()),
            partitions: wanted.partitions.unwrap_or(DEFAULT_PARTITIONS),
            first_address: wanted.first_address.unwrap_or(Ipv4Addr::LOCALHOST),
            hostname: wanted.hostname,
        };
        HubName::parse(&settings.hub)?;
        Ok(settings)
    }

    /// `HostName=` of the connection strings.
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

    fn refuse_changes(&self, directory: &Path, wanted: &Wanted) -> Result<(), DevError> {
        let compare = |option, kept: String, asked: Option<String>| match asked {
            Some(asked) if asked != kept => Err(DevError::Changed {
                path: directory.to_owned(),
                option,
                kept,
                asked,
            }),
            _ => Ok(()),
        };
        compare(
            "--nodes",
            self.nodes.to_string(),
            wanted.nodes.map(|n| n.to_string()),
        )?;
        compare("--hub", self.hub.clone(), wanted.hub.clone())?;
        let hostname = wanted.hostname.as_ref().map(HubName::to_string);
        compare("--hostname", self.host(), hostname)?;
        compare(
            "--partitions",
            self.partitions.to_string(),
            wanted.partitions.map(|n| n.to_string()),
        )?;
        compare(
            "--first-address",
            self.first_address.to_string(),
            wanted.first_address.map(|address| address.to_string()),
        )
    }
}

/// Returns whether `roost dev` has made a cluster in `directory`.
pub(super) fn exist_in(directory: &Path) -> bool {
    // Other programs also have files of this name.
    files::read(&directory.join(FILE))
        .is_ok_and(|text| text.starts_with(HEADER) || toml::from_str::<Settings>(&text).is_ok())
}

/// Deletes what earlier runs created in `directory`, and nothing else.
///
/// # Errors
/// The folder holds something else, or cannot be emptied.
pub(super) fn wipe(directory: &Path) -> Result<(), DevError> {
    let failed = |source| DevError::Folder {
        path: directory.to_owned(),
        source,
    };
    let mut entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(failed(error)),
    };
    if entries.next().is_none() {
        return Ok(());
    }
    if !exist_in(directory) {
        return Err(DevError::NotOurs(directory.to_owned()));
    }
    ownership::remove_owned(directory, FILE).map_err(failed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_start_fixes_the_settings_and_later_ones_take_them_up() {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path().join("data");
        let first = Settings::load_or_default(
            &directory,
            Wanted {
                nodes: Some(5),
                ..Wanted::default()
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
            Settings::load_or_default(&directory, Wanted::default()).unwrap(),
            first
        );
        let same = Wanted {
            nodes: Some(5),
            partitions: Some(4),
            ..Wanted::default()
        };
        assert_eq!(Settings::load_or_default(&directory, same).unwrap(), first);
        let other = Wanted {
            nodes: Some(3),
            ..Wanted::default()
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
        let settings = Settings::load_or_default(&directory, Wanted::default()).unwrap();
        settings.save(&directory).unwrap();
        fs::create_dir_all(directory.join("node-1/log")).unwrap();
        fs::write(directory.join("ca.pem"), "x").unwrap();
        wipe(&directory).unwrap();
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 0);
        wipe(&directory).unwrap();

        fs::write(directory.join("thesis.tex"), "x").unwrap();
        assert!(matches!(wipe(&directory), Err(DevError::NotOurs(_))));
        assert!(directory.join("thesis.tex").is_file());
    }
}
