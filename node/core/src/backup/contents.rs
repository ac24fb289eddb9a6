//! The order of the frames of a backup. Writing and reading check it in the same way.
//!
//! ```text
//!  hub ─► rows of each partition ─► files of each ─► events of each ─► hub ─► end
//! ```
//!
//! The hub's record appears twice. The second one takes precedence, so a key that was replaced during the backup stays
//! replaced.

use std::fmt;

use anyhow::{Context, bail, ensure};
use bytes::Bytes;
use roost_cluster::{BackupOrigin, HubRecord, HubRecordReader, MAX_STANDBY_LAG};
use roost_model::document::SiteRole;
use roost_model::duration::to_rough_text;
use roost_model::file::{FileContent, FilePiece};
use roost_model::lineage::Relation;
use roost_model::{CodecError, PartitionId, Timestamp};
use roost_partition::{BackupCounts, BackupRow, PartitionBackup};

use super::frames::{Frame, Kind};

/// The summary names at most this many missing files.
const MAX_LISTED_FILES: usize = 20;

/// The state accumulated from the frames read so far.
#[derive(Debug, Default)]
pub struct Contents {
    backup: Option<Backup>,
    records: HubRecordReader,
    /// The file that is currently being read.
    file: Option<(PartitionId, FileContent)>,
    /// The error of the last file that no node could read.
    pub unreadable: Option<String>,
}

/// A backup without its rows. Displays as a multi-line summary.
#[derive(Debug)]
pub struct Backup {
    pub hub: HubRecord,
    /// The start time, or a standby's replicated time. The backup includes every write acknowledged before it.
    pub(super) begun: Timestamp,
    /// The state of the site at the start.
    origin: BackupOrigin,
    pub partitions: Vec<PartitionBackup>,
    /// The time at which the oldest file was modified.
    pub(super) oldest_file: Option<Timestamp>,
}

/// The decoded content of a frame.
#[derive(Debug)]
pub enum Found {
    /// The hub's first record, before any rows.
    Hub(Box<HubRecord>),
    /// Additional rows of a partition.
    Rows(PartitionId, Vec<BackupRow>),
    /// The partition's rows so far must be discarded; they will be sent again.
    Discard(PartitionId),
    /// A piece of one of the partition's files.
    File(PartitionId, FilePiece),
}

// === impl Contents ===

impl Contents {
    pub fn add(&mut self, frame: Frame) -> anyhow::Result<Option<Found>> {
        let id = frame.partition;
        let rows = match frame.kind {
            Kind::End => return Ok(None),
            Kind::Log => bail!("it is a log segment: name the folder of its archive"),
            Kind::Hub => return self.add_hub(&frame.payload),
            Kind::Discard => {
                *self.partition(id)? = PartitionBackup::new(id);
                return Ok(Some(Found::Discard(id)));
            }
            Kind::Files => return self.add_file(id, frame.payload).map(Some),
            Kind::Rows => self.partition(id)?.read_rows(frame.payload.clone()),
            Kind::Events => self.partition(id)?.read_events(frame.payload.clone()),
        };
        let rows = rows.with_context(|| format!("partition {id}"))?;
        if let Some(backup) = &mut self.backup {
            let files = rows.iter().filter_map(|row| row.file().ok().flatten());
            let times = files.map(|file| file.modified_at);
            backup.oldest_file = times.chain(backup.oldest_file).min();
        }
        Ok(Some(Found::Rows(id, rows)))
    }

    /// Returns the partitions. Empty until the hub record has been read.
    pub fn partitions(&self) -> &[PartitionBackup] {
        self.backup
            .as_ref()
            .map_or(&[], |backup| &backup.partitions)
    }

    pub fn partition(&mut self, id: PartitionId) -> anyhow::Result<&mut PartitionBackup> {
        let found = self
            .backup
            .as_mut()
            .and_then(|backup| backup.partitions.get_mut(usize::from(id.get())));
        found.with_context(|| format!("its hub has no partition {id}"))
    }

    /// Checks the contents after the last frame.
    pub fn finish(self) -> anyhow::Result<Backup> {
        let backup = self.backup.context("it holds no hub")?;
        for (id, partition) in backup.partitions.iter().enumerate() {
            partition
                .require_all_rows()
                .with_context(|| format!("partition {id}"))?;
        }
        Ok(backup)
    }

    fn add_file(&mut self, id: PartitionId, payload: Bytes) -> anyhow::Result<Found> {
        let piece = FilePiece::decode(payload).context("a file chunk is malformed")?;
        let current = self.file.take().filter(|(partition, _)| *partition == id);
        let files = self.partition(id)?.files_mut();
        match (&piece, current) {
            (FilePiece::Begin(content), _) if files.missing().contains(content) => {
                self.file = Some((id, *content));
            }
            (FilePiece::Bytes(_), Some(_)) => self.file = current,
            (FilePiece::End, Some((_, content))) => files.receive(&content),
            (FilePiece::Unreadable(reason), Some(_)) => self.unreadable = Some(reason.clone()),
            _ => bail!("partition {id} contains data of an unreferenced file"),
        }
        Ok(Found::File(id, piece))
    }

    fn add_hub(&mut self, piece: &[u8]) -> anyhow::Result<Option<Found>> {
        let hub = match self.records.push(piece) {
            Err(CodecError::UnknownVersion { .. }) => {
                bail!("its hub is from a later release: use that release")
            }
            read => read?,
        };
        let Some(hub) = hub else { return Ok(None) };
        if let Some(backup) = &mut self.backup {
            ensure!(
                backup.hub.cluster == hub.cluster,
                "it contains data from two different clusters"
            );
            let lineages = backup.hub.lineage().zip(hub.lineage());
            let is_same =
                lineages.is_none_or(|(first, last)| first.relation_to(&last) == Relation::Same);
            ensure!(
                is_same && backup.hub.definition.partitions == hub.definition.partitions,
                "it contains data from two different hubs"
            );
            backup.hub = hub;
            return Ok(None);
        }
        self.backup = Some(Backup {
            begun: hub.at,
            origin: BackupOrigin::of(&hub),
            partitions: (0..hub.definition.partitions)
                .map(PartitionId)
                .map(PartitionBackup::new)
                .collect(),
            hub: hub.clone(),
            oldest_file: None,
        });
        Ok(Some(Found::Hub(Box::new(hub))))
    }
}

// === impl Backup ===

impl Backup {
    /// Returns the time of the oldest event.
    pub(super) fn oldest_event(&self) -> Option<Timestamp> {
        self.partitions
            .iter()
            .filter_map(PartitionBackup::oldest_event)
            .min()
    }

    /// Returns a warning if the backup was taken at a site that may have lacked the hub's recent writes.
    pub fn staleness_warning(&self) -> Option<String> {
        describe_staleness(self.origin)
    }

    /// Returns the number of included files and the number of missing files.
    pub fn count_files(&self) -> (u64, u64) {
        let files = self.partitions.iter().map(PartitionBackup::files);
        files.fold((0, 0), |(included, missing_count), partition_files| {
            (
                included + partition_files.received(),
                missing_count + partition_files.missing().len() as u64,
            )
        })
    }
}

impl fmt::Display for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut counts = BackupCounts::default();
        self.partitions
            .iter()
            .for_each(|partition| partition.count(&mut counts));
        let settings = &self.hub.definition.settings;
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
        let line = |f: &mut fmt::Formatter<'_>, label: &str, value: &str| {
            writeln!(f, "  {label:<14}{}", crate::output::one_line(value))
        };
        for (label, value) in lines {
            line(f, label, &value.to_string())?;
        }
        let hub = &self.hub;
        let files = match self.count_files() {
            (0, 0) => String::new(),
            (included, 0) => included.to_string(),
            (included, missing_count) => format!("{included}; {missing_count} more are left out"),
        };
        let site = match self.origin.role {
            SiteRole::Primary => "",
            role => role.name(),
        };
        let lists = [
            ("site", site.to_owned()),
            ("files", files),
            ("aliases", comma_separated(&settings.configuration.aliases)),
            ("home", comma_separated(&hub.home)),
            ("addresses", comma_separated(&hub.addresses)),
        ];
        let endpoints = hub
            .routing
            .iter()
            .flat_map(|routing| routing.document.endpoints.all());
        let endpoints = endpoints.map(|(_, endpoint)| {
            let paused = if endpoint.is_paused == Some(true) {
                " (paused)"
            } else {
                ""
            };
            let target = match endpoint.servers() {
                servers if servers.is_empty() => endpoint.url.clone().unwrap_or_default(),
                servers => comma_separated(servers),
            };
            ("endpoint", format!("{} to {target}{paused}", endpoint.name))
        });
        let missing = self
            .partitions
            .iter()
            .flat_map(|partition| partition.files().missing_names())
            .take(MAX_LISTED_FILES)
            .map(|name| ("left out", name.to_string()));
        let mut extra_lines = lists
            .into_iter()
            .filter(|(_, list)| !list.is_empty())
            .chain(endpoints)
            .chain(missing);
        extra_lines.try_for_each(|(label, value)| line(f, label, &value))
    }
}

fn describe_staleness(origin: BackupOrigin) -> Option<String> {
    if origin.role == SiteRole::Demoted {
        return Some("the backup is of a demoted site, and lacks what the other site has written since the failover".to_owned());
    }
    let lag = origin.lag.filter(|lag| *lag > MAX_STANDBY_LAG)?;
    Some(format!(
        "the backup is of a standby that was {} behind its primary: see `roost standby status`",
        to_rough_text(lag)
    ))
}

fn comma_separated(items: impl IntoIterator<Item = impl ToString>) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(", ")
}

#[cfg(test)]
mod tests {
    use roost_model::codec;

    use super::*;

    #[test]
    fn only_a_lagging_standby_and_a_demoted_site_are_stale() {
        let describe = |role, seconds: Option<u64>| {
            describe_staleness(BackupOrigin {
                role,
                has_other_site: true,
                lag: seconds.map(std::time::Duration::from_secs),
            })
        };
        assert_eq!(describe(SiteRole::Primary, None), None);
        assert_eq!(describe(SiteRole::Standby, Some(30)), None);
        let lagging = describe(SiteRole::Standby, Some(31)).unwrap();
        assert!(lagging.contains("31 seconds behind"), "{lagging}");
        let demoted = describe(SiteRole::Demoted, None).unwrap();
        assert!(demoted.contains("demoted"), "{demoted}");
    }

    #[test]
    fn a_hub_record_from_a_newer_release_is_rejected_with_advice_to_use_that_release() {
        let frame = Frame {
            kind: Kind::Hub,
            partition: PartitionId(0),
            payload: codec::encode(u8::MAX, &0_u8).into(),
        };
        let message = Contents::default().add(frame).unwrap_err().to_string();
        assert_eq!(message, "its hub is from a later release: use that release");
    }
}
