//! Records the owner of a hub's folder, so that a node with a different database does not delete its files as
//! unreferenced.
//!
//! ```text
//! owner                     the cluster, hub and node, and the node's latest incarnation (start count)
//! {partition}.inherited     uploads that predate this owner, and that its database has never referenced
//! ```
//!
//! A folder without an `owner` file can be adopted by any node, because inherited uploads are never deleted. Both files
//! are text, and start with a version line. Everything here blocks.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::time::SystemTime;

use parking_lot::Mutex;
use roost_model::file::UploadId;
use roost_model::{HubId, Incarnation, NodeId, PartitionId};

use crate::block::UploadKey;
use crate::disk::{Disk, folders};
use crate::options::Options;

const OWNER_FILE: &str = "owner";
const VERSION_LINE: &str = "version 1\n";

/// Identifies the database that determines which uploads in a folder are garbage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Owner {
    pub cluster: u128,
    pub hub: HubId,
    pub node: NodeId,
    pub start: Incarnation,
}

/// The folder of one hub's files on one node.
#[derive(Debug)]
pub struct HubFolder {
    path: PathBuf,
    options: Options,
    /// Whether this value has claimed the folder before. Locked while the `owner` or `.inherited` files are changed.
    was_claimed: Mutex<bool>,
}

impl Owner {
    /// Creates the owner record for `hub` on `node`, whose current incarnation is `start`.
    pub fn new(cluster: u128, hub: HubId, node: NodeId, start: Incarnation) -> Self {
        Self {
            cluster,
            hub,
            node,
            start,
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let words = Vec::from_iter(text.split_whitespace());
        let ["cluster", cluster, "hub", hub, "node", node, "start", start] = words[..] else {
            return None;
        };
        Some(Self {
            cluster: u128::from_str_radix(cluster, 16).ok()?,
            hub: HubId(hub.parse().ok()?),
            node: NodeId(node.parse().ok()?),
            start: Incarnation(start.parse().ok()?),
        })
    }
}

impl HubFolder {
    /// Refers to the folder at `path`, which need not exist.
    pub fn new(path: PathBuf, options: Options) -> Self {
        Self {
            path,
            options,
            was_claimed: Mutex::new(false),
        }
    }

    /// Checks that the folder holds no uploads, or that `accepts` returns `true` for its recorded owner.
    ///
    /// # Errors
    /// `AlreadyExists`, naming the folder and its owner; or the folder cannot be read.
    pub fn check(&self, accepts: impl FnOnce(Option<Owner>) -> bool) -> io::Result<()> {
        let owner = self.owner()?;
        if accepts(owner) || self.is_empty()? {
            return Ok(());
        }
        let path = self.path.display();
        let message = match owner {
            Some(Owner {
                cluster, hub, node, ..
            }) => format!(
                "{path} holds the files of hub {} on node {node} of cluster {cluster:032x}",
                hub.0
            ),
            None => format!("{path} holds files of an earlier release or cluster"),
        };
        Err(io::Error::new(io::ErrorKind::AlreadyExists, message))
    }

    /// Records `owner`, after [`HubFolder::check`] has passed. Returns whether the folder was adopted, which makes all
    /// its uploads inherited. A folder is adopted unless an earlier incarnation of the same node owned it.
    ///
    /// # Errors
    /// The folder cannot be read or written.
    pub fn claim(&self, owner: Owner) -> io::Result<bool> {
        let mut was_claimed = self.was_claimed.lock();
        let previous = self.owner()?;
        if *was_claimed && previous == Some(owner) {
            return Ok(false);
        }
        // If the recorded incarnation is not older, the node's data is an old copy, which lacks the newer files' rows.
        let is_same_owner = previous.is_some_and(|old| {
            old.start < owner.start
                && owner
                    == Owner {
                        start: owner.start,
                        ..old
                    }
        });
        if !is_same_owner {
            for partition in self.disk().partitions()? {
                self.set_inherited(partition, &self.uploads(partition)?)?;
            }
        }
        let Owner {
            cluster,
            hub,
            node,
            start,
        } = owner;
        match self.write(
            OWNER_FILE,
            &format!(
                "cluster {cluster:032x}\nhub {}\nnode {node}\nstart {start}\n",
                hub.0
            ),
        ) {
            // A full disk must not fail the claim, or the owner could never delete files to free space.
            Err(error) if is_same_owner && error.kind() == io::ErrorKind::StorageFull => {}
            written => written?,
        }
        *was_claimed = true;
        Ok(!is_same_owner)
    }

    /// Marks the uploads written at or after `time` as inherited.
    ///
    /// # Errors
    /// The folder cannot be read or written. The folder is then released, which works even on a full disk,
    /// so nothing is deleted until [`HubFolder::claim`] has listed all uploads.
    pub fn inherit_since(&self, time: SystemTime) -> io::Result<()> {
        let listed = self.list_uploads_since(time);
        if listed.is_err() {
            self.release().map_err(io::Error::other)?;
        }
        listed
    }

    fn list_uploads_since(&self, time: SystemTime) -> io::Result<()> {
        for partition in self.disk().partitions()? {
            let mut uploads = self.disk().uploads(partition)?;
            uploads.retain(|(_, written)| *written >= time);
            if !uploads.is_empty() {
                let mut inherited = self.inherited(partition, &[])?;
                inherited.extend(uploads.into_iter().map(|(upload, _)| upload));
                self.set_inherited(partition, &inherited)?;
            }
        }
        Ok(())
    }

    /// Removes the record of the owner, so that the next node adopts the folder.
    ///
    /// # Errors
    /// The folder cannot be written.
    pub fn release(&self) -> io::Result<()> {
        let removed = folders::optional(fs::remove_file(self.path.join(OWNER_FILE)))?;
        removed.map_or(Ok(()), |()| folders::sync(&self.path))
    }

    /// Returns the uploads of a partition that must not be deleted, after taking ownership of those in `referenced`.
    ///
    /// # Errors
    /// The list cannot be read or written.
    pub fn inherited(
        &self,
        partition: PartitionId,
        referenced: &[UploadId],
    ) -> io::Result<BTreeSet<UploadId>> {
        let _guard = self.was_claimed.lock();
        let name = list_name(partition);
        let text = self.read(&name)?.unwrap_or_default();
        let parsed = text
            .lines()
            .map(|line| line.parse().map_err(|_| self.unreadable(&name)));
        let mut inherited = parsed.collect::<io::Result<BTreeSet<UploadId>>>()?;
        if referenced
            .iter()
            .filter(|upload| inherited.remove(upload))
            .count()
            > 0
        {
            self.set_inherited(partition, &inherited)?;
        }
        Ok(inherited)
    }

    /// Returns the path of the file that lists a partition's inherited uploads.
    pub fn inherited_list(&self, partition: PartitionId) -> PathBuf {
        self.path.join(list_name(partition))
    }

    /// Deletes all uploads that are not inherited, and nothing that Roost has not written. Returns whether the folder is gone.
    ///
    /// # Errors
    /// The folder cannot be read or written.
    pub fn erase(&self) -> io::Result<bool> {
        let disk = self.disk();
        for partition in disk.partitions()? {
            for upload in self
                .uploads(partition)?
                .difference(&self.inherited(partition, &[])?)
            {
                disk.remove_upload(UploadKey::new(partition, *upload))?;
            }
        }
        if self.is_empty()? {
            for partition in disk.partitions()? {
                disk.remove_partition(partition)?;
                self.set_inherited(partition, &BTreeSet::new())?;
            }
            disk.remove_temporary_files()?;
            self.release()?;
            folders::remove_if_empty(&self.path)?;
        }
        Ok(!self.path.try_exists()?)
    }

    /// Durably moves all uploads to `target`. Nothing may write or free uploads in either folder meanwhile.
    ///
    /// # Errors
    /// A folder cannot be read or written. Some of the uploads may have moved.
    pub fn move_uploads_to(&self, target: &HubFolder) -> io::Result<()> {
        let (disk, target) = (self.disk(), target.disk());
        for partition in disk.partitions()? {
            for upload in self.uploads(partition)? {
                disk.move_upload(UploadKey::new(partition, upload), &target)?;
            }
        }
        Ok(())
    }

    /// Returns the recorded owner.
    ///
    /// # Errors
    /// The record is damaged or cannot be read.
    pub fn owner(&self) -> io::Result<Option<Owner>> {
        let text = self.read(OWNER_FILE)?;
        text.map(|text| Owner::parse(&text).ok_or_else(|| self.unreadable(OWNER_FILE)))
            .transpose()
    }

    fn disk(&self) -> Disk {
        Disk::new(self.path.clone(), &self.options)
    }

    fn uploads(&self, partition: PartitionId) -> io::Result<BTreeSet<UploadId>> {
        Ok(self
            .disk()
            .uploads(partition)?
            .into_iter()
            .map(|(upload, _)| upload)
            .collect())
    }

    fn is_empty(&self) -> io::Result<bool> {
        for partition in self.disk().partitions()? {
            if !self.uploads(partition)?.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn set_inherited(
        &self,
        partition: PartitionId,
        uploads: &BTreeSet<UploadId>,
    ) -> io::Result<()> {
        if uploads.is_empty() {
            return folders::optional(fs::remove_file(self.inherited_list(partition))).map(drop);
        }
        let lines = Vec::from_iter(uploads.iter().map(|upload| format!("{upload}\n")));
        self.write(&list_name(partition), &lines.concat())
    }

    fn read(&self, name: &str) -> io::Result<Option<String>> {
        let Some(bytes) = folders::optional(fs::read(self.path.join(name)))? else {
            return Ok(None);
        };
        let text = str::from_utf8(&bytes)
            .ok()
            .and_then(|text| text.strip_prefix(VERSION_LINE));
        Ok(Some(text.ok_or_else(|| self.unreadable(name))?.to_owned()))
    }

    fn write(&self, name: &str, text: &str) -> io::Result<()> {
        folders::create(&self.path)?;
        let part = self.path.join(format!("{name}.part"));
        let mut file = File::create(&part)?;
        write!(file, "{VERSION_LINE}{text}")?;
        if self.options.sync {
            file.sync_all()?;
        }
        fs::rename(part, self.path.join(name))?;
        if self.options.sync {
            folders::sync(&self.path)?;
        }
        Ok(())
    }

    fn unreadable(&self, name: &str) -> io::Error {
        let message = format!(
            "{} is damaged, or was written by a later release",
            self.path.join(name).display()
        );
        io::Error::new(io::ErrorKind::InvalidData, message)
    }
}

fn list_name(partition: PartitionId) -> String {
    format!("{partition}.inherited")
}
