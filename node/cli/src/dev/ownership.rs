//! Determines which entries of a folder `roost dev` may replace or delete. `scripts/clean-data.sh` follows the same
//! rules.

use std::path::Path;
use std::{fs, io};

use super::DevError;

/// Lists the entries that existed before the first start, and that the cluster uses without owning them.
const KEEP_FILE: &str = "dev.keep";

/// How `roost dev` treats an existing entry at startup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Usage {
    Reused,
    Replaced,
}

/// Returns how the entry `name` is treated, or `None` if `roost dev` does not write it.
fn usage(name: &str) -> Option<Usage> {
    let name = name.strip_suffix(".new").unwrap_or(name);
    if let Some(rest) = name.strip_prefix("node-")
        && rest.starts_with(|c: char| c.is_ascii_digit())
    {
        return match rest.trim_start_matches(|c: char| c.is_ascii_digit()) {
            "" => Some(Usage::Reused),
            ".toml" | ".log" | ".pem" | "-key.pem" => Some(Usage::Replaced),
            _ => None,
        };
    }
    match name {
        "ca.pem" | "ca-key.pem" | "policies.toml" | "routed" | "server-rsa-key.pem" => {
            Some(Usage::Reused)
        }
        "dev.json" | "server.pem" | "server-key.pem" | "server-rsa.pem" => Some(Usage::Replaced),
        _ => None,
    }
}

/// Prepares an existing folder for its first start, by recording the entries that must never be deleted.
///
/// # Errors
/// The start would overwrite a file, or the folder cannot be used.
pub(super) fn claim(directory: &Path) -> Result<(), DevError> {
    let folder_error = |source| DevError::Folder {
        path: directory.to_owned(),
        source,
    };
    let names = used_names(directory).map_err(folder_error)?;
    if let Some(name) = names
        .iter()
        .find(|name| usage(name) == Some(Usage::Replaced))
    {
        return Err(DevError::WouldOverwrite(directory.join(name)));
    }
    if names.is_empty() {
        return Ok(());
    }
    fs::write(directory.join(KEEP_FILE), names.join("\n") + "\n").map_err(folder_error)
}

/// Deletes the entries that `roost dev` created. `marker` goes last, so that an interrupted deletion can be repeated.
pub(super) fn remove_owned(directory: &Path, marker: &str) -> io::Result<()> {
    let keep_file = directory.join(KEEP_FILE);
    let kept = match fs::read_to_string(&keep_file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        kept => kept?,
    };
    for name in used_names(directory)? {
        if kept.lines().any(|line| line == name) {
            continue;
        }
        let path = directory.join(name);
        if path.symlink_metadata()?.is_dir() {
            fs::remove_dir_all(path)?;
        } else {
            fs::remove_file(path)?;
        }
    }
    fs::remove_file(directory.join(marker))?;
    if keep_file.exists() {
        fs::remove_file(keep_file)?;
    }
    Ok(())
}

fn used_names(directory: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        let name = entry?.file_name().into_string().ok();
        names.extend(name.filter(|name| usage(name).is_some()));
    }
    names.sort();
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::super::rollback::Rollback;
    use super::super::settings::{self, Requested, Settings};
    use super::*;

    fn first_start(directory: &Path) -> Result<(), DevError> {
        Settings::new(Requested::default())?.save(directory)
    }

    #[test]
    fn a_fresh_start_and_a_rollback_keep_foreign_files() {
        for is_rollback in [false, true] {
            let folder = tempfile::tempdir().unwrap();
            let directory = folder.path();
            fs::write(directory.join("ca-key.pem"), "x").unwrap();
            let rollback = Rollback::record(directory);
            first_start(directory).unwrap();
            for name in ["node-1.log", "node-1.notes", "server.pem"] {
                fs::write(directory.join(name), "x").unwrap();
            }
            if is_rollback {
                rollback.undo();
            } else {
                settings::wipe(directory).unwrap();
            }
            assert!(directory.join("ca-key.pem").exists());
            assert!(directory.join("node-1.notes").exists());
            assert_eq!(fs::read_dir(directory).unwrap().count(), 2);
        }
    }

    #[test]
    fn a_foreign_folder_is_neither_overwritten_nor_wiped() {
        let folder = tempfile::tempdir().unwrap();
        let directory = folder.path();
        fs::write(directory.join("server.pem"), "x").unwrap();
        let rollback = Rollback::record(directory);
        assert!(matches!(
            first_start(directory),
            Err(DevError::WouldOverwrite(_))
        ));
        rollback.undo();
        fs::write(directory.join("dev.toml"), "port = 80").unwrap();
        assert!(matches!(
            settings::wipe(directory),
            Err(DevError::ForeignFolder(_))
        ));
        assert_eq!(fs::read_dir(directory).unwrap().count(), 2);
    }
}
