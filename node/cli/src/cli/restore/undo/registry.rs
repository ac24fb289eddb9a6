//! The hub's current devices, exported to a temporary file.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Seek as _};
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use anyhow::Context as _;
use roost_model::DeviceId;
use serde::Deserialize;
use serde_json::Value;

use super::saved::Saved;
use crate::service::ServiceClient;
use crate::transfer::export_to_temporary;

#[derive(Debug)]
pub(super) struct Registry {
    file: File,
    /// The byte ranges of the lines of each selected device.
    index: BTreeMap<DeviceId, Vec<Range<usize>>>,
}

#[derive(Deserialize)]
struct Line {
    id: String,
}

impl Registry {
    pub(super) async fn fetch(client: &ServiceClient, saved: &Saved) -> anyhow::Result<Self> {
        let mut file = export_to_temporary(client)
            .await
            .context("cannot read the hub's devices")?;
        file.rewind()?;
        let mut index: BTreeMap<DeviceId, Vec<Range<usize>>> = BTreeMap::new();
        let mut offset = 0;
        for line in BufReader::new(&file).split(b'\n') {
            let line = line?;
            let id = DeviceId::parse(&serde_json::from_slice::<Line>(&line)?.id)?;
            if saved.devices.contains_key(&id) {
                index
                    .entry(id)
                    .or_default()
                    .push(offset..offset + line.len());
            }
            offset += line.len() + 1;
        }
        Ok(Self { file, index })
    }

    /// Returns the export lines of a device and its modules.
    pub(super) fn lines(&self, id: &DeviceId) -> anyhow::Result<Vec<Value>> {
        let mut lines = Vec::new();
        for range in self.index.get(id).into_iter().flatten() {
            let mut line = vec![0; range.len()];
            self.file.read_exact_at(&mut line, range.start as u64)?;
            lines.push(serde_json::from_slice(&line)?);
        }
        Ok(lines)
    }
}
