//! The order of the frames of a backup. Writing and reading check it in the same way.
//!
//! ```text
//!  hub ─► rows of each partition ─► events of each partition ─► hub ─► end
//! ```
//!
//! The second record of the hub is the one that counts: a key that was replaced while the backup ran stays replaced.

use std::fmt;

use anyhow::{Context, bail, ensure};
use roost_cluster::HubRecord;
use roost_model::{CodecError, PartitionId, Timestamp};
use roost_partition::{BackupCounts, BackupRow, PartitionBackup};

use super::frames::{Frame, Kind};

/// The frames so far.
#[derive(Debug, Default)]
pub(super) struct Contents(Option<Backup>);

/// A backup without its rows. Shown, it is a summary of some lines.
#[derive(Debug)]
pub(crate) struct Backup {
    pub(crate) hub: HubRecord,
    /// Everything that was acknowledged before this is in it.
    begun: Timestamp,
    pub(crate) partitions: Vec<PartitionBackup>,
}

/// The effect of a frame on its partition.
#[derive(Debug)]
pub(crate) enum Found {
    /// Further rows.
    Rows(PartitionId, Vec<BackupRow>),
    /// Its rows so far do not count; they come again.
    Discard(PartitionId),
}

// === impl Contents ===

impl Contents {
    pub(super) fn add(&mut self, frame: Frame) -> anyhow::Result<Option<Found>> {
        let id = frame.partition;
        let rows = match frame.kind {
            Kind::End => return Ok(None),
            Kind::Hub => return self.add_hub(&frame.payload).map(|()| None),
            Kind::Discard => {
                *self.partition(id)? = PartitionBackup::new(id);
                return Ok(Some(Found::Discard(id)));
            }
            Kind::Rows => self.partition(id)?.read_rows(frame.payload),
            Kind::Events => self.partition(id)?.read_events(frame.payload),
        };
        Ok(Some(Found::Rows(
            id,
            rows.with_context(|| format!("partition {id}"))?,
        )))
    }

    /// None before the hub's record.
    pub(super) fn partitions(&self) -> &[PartitionBackup] {
        self.0.as_ref().map_or(&[], |backup| &backup.partitions)
    }

    pub(super) fn partition(&mut self, id: PartitionId) -> anyhow::Result<&mut PartitionBackup> {
        let found = self
            .0
            .as_mut()
            .and_then(|backup| backup.partitions.get_mut(usize::from(id.get())));
        found.with_context(|| format!("its hub has no partition {id}"))
    }

    /// After the last frame.
    pub(super) fn finish(self) -> anyhow::Result<Backup> {
        let backup = self.0.context("it holds no hub")?;
        for (id, partition) in backup.partitions.iter().enumerate() {
            partition
                .require_all_rows()
                .with_context(|| format!("partition {id}"))?;
        }
        Ok(backup)
    }

    fn add_hub(&mut self, bytes: &[u8]) -> anyhow::Result<()> {
        let hub = match HubRecord::from_bytes(bytes) {
            Err(CodecError::UnknownVersion { .. }) => {
                bail!("its hub is of a later release: use that release")
            }
            read => read?,
        };
        if let Some(backup) = &mut self.0 {
            ensure!(
                backup.hub.cluster == hub.cluster,
                "two clusters have answered under the hub's name"
            );
            backup.hub = hub;
            return Ok(());
        }
        self.0 = Some(Backup {
            begun: hub.at,
            partitions: (0..hub.unit.partitions)
                .map(PartitionId)
                .map(PartitionBackup::new)
                .collect(),
            hub,
        });
        Ok(())
    }
}

// === impl Backup ===

impl fmt::Display for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut counts = BackupCounts::default();
        self.partitions
            .iter()
            .for_each(|partition| partition.count(&mut counts));
        let settings = &self.hub.unit.settings;
        let policies: Vec<&str> = settings.policies.keys().map(String::as_str).collect();
        let lines: [(&str, &dyn fmt::Display); 9] = [
            ("hub", &settings.configuration.name),
            ("as of", &crate::clock::to_the_second(self.begun)),
            ("partitions", &self.partitions.len()),
            ("devices", &counts.devices),
            ("modules", &counts.modules),
            ("messages", &counts.messages),
            ("dead letters", &counts.dead_letters),
            ("events", &counts.events),
            ("policies", &policies.join(", ")),
        ];
        lines.iter().try_for_each(|(label, value)| {
            writeln!(
                f,
                "  {label:<14}{}",
                crate::output::one_line(&value.to_string())
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use roost_model::codec;

    use super::*;

    #[test]
    fn a_hub_record_of_a_later_version_asks_for_its_release() {
        let frame = Frame {
            kind: Kind::Hub,
            partition: PartitionId(0),
            payload: codec::encode(u8::MAX, &0_u8).into(),
        };
        let told = Contents::default().add(frame).unwrap_err().to_string();
        assert_eq!(told, "its hub is of a later release: use that release");
    }
}
