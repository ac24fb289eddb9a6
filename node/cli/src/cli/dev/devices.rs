//! Reads and imports the file given to `roost dev --devices`.

use std::path::{Path, PathBuf};

use anyhow::ensure;
use roost::files;
use roost::output::{note, one_line, reasons};
use roost_model::text::{Documents, Found};

use super::owner;
use crate::dev::{DevError, Manifest};
use crate::transfer::Import;

/// A file of devices whose syntax is valid. The hub checks ids, keys and twins when it imports them.
#[derive(Debug)]
pub(super) struct DeviceFile {
    path: PathBuf,
    text: String,
}

impl DeviceFile {
    /// Reads the whole file up front, so that a bad one is refused before `--fresh` deletes the cluster.
    ///
    /// # Errors
    /// The file cannot be read, or has a syntax error.
    pub(super) fn read(path: &Path) -> Result<Self, DevError> {
        let text = files::read(path).map_err(|error| DevError::Devices(error.to_string()))?;
        check_syntax(&text).map_err(|error| invalid(path, &error))?;
        let path = path.to_owned();
        Ok(Self { path, text })
    }

    /// Imports the devices as the hub's owner.
    ///
    /// # Errors
    /// The hub refuses a line, or cannot be reached.
    pub(super) async fn import(self, manifest: &Manifest) -> Result<(), DevError> {
        let imported = import(&self.path, self.text, manifest).await;
        imported.map_err(|error| invalid(&self.path, &error))
    }
}

fn invalid(path: &Path, error: &anyhow::Error) -> DevError {
    let file = files::shown(path, "input");
    DevError::Devices(format!("{file}: {}", reasons(error)))
}

fn check_syntax(text: &str) -> anyhow::Result<()> {
    let mut documents = Documents::default();
    documents.push(text);
    documents.end();
    while let Some(found) = documents.next_found()? {
        if let Found::Fault(fault) = found {
            return Err(fault.into());
        }
    }
    Ok(())
}

async fn import(path: &Path, text: String, manifest: &Manifest) -> anyhow::Result<()> {
    let client = owner::client(manifest)?;
    // Write no error file: the error below lists the causes, and the folder may be read-only.
    let import = Import::from_lines(client, text.into_bytes(), path, Path::new("/dev/null"))?;
    let imported = import.with_force(true).run().await?;
    let failed = imported.failed + imported.unlisted;
    let total = imported.total;
    ensure!(
        failed == 0,
        "the hub refused {failed} of {total}{}",
        imported.causes
    );
    if !imported.skipped_parts.is_empty() {
        let parts = imported.skipped_parts.join(" and ");
        note!("--devices: skipped the file's {}\n", one_line(&parts));
    }
    note!(
        "identities imported: {total}, with generated keys: {}\n",
        imported.new_keys
    );
    Ok(())
}
