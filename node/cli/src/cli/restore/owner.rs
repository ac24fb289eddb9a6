//! Lets root write to a data folder as the user who owns it.
//!
//! Only root can read an installed follower's archive, and the node must own the restored files. Changing their owner
//! afterwards would let that user redirect root's writes with symbolic links.

use std::ffi::CString;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use anyhow::{Context as _, ensure};
use nix::unistd::{self, Gid, Uid, User};

/// The process acts as a folder's owner until this is dropped.
#[derive(Debug)]
pub(super) struct AsOwner {
    /// Root's effective group, if the user was switched.
    former_group: Option<Gid>,
}

impl AsOwner {
    /// Switches the effective user of all threads to the owner of `folder`, unless it is that already.
    pub(super) fn of(folder: &Path) -> anyhow::Result<Self> {
        let me = unistd::geteuid();
        let Some(metadata) = folder
            .metadata()
            .ok()
            .filter(|found| found.uid() != me.as_raw())
        else {
            return Ok(Self { former_group: None });
        };
        let owner = Uid::from_raw(metadata.uid());
        let user = User::from_uid(owner).ok().flatten();
        let name = user
            .as_ref()
            .map_or_else(|| owner.to_string(), |user| user.name.clone());
        ensure!(
            me.is_root(),
            "{} belongs to user {name}, whose node could not read what this command writes: run it as root, or as \
             that user",
            folder.display()
        );
        let guard = Self {
            former_group: Some(unistd::getegid()),
        };
        let group = user.map_or(Gid::from_raw(metadata.gid()), |user| user.gid);
        unistd::initgroups(&CString::new(name.as_str())?, group)
            .and_then(|()| unistd::setegid(group))
            .and_then(|()| unistd::seteuid(owner))
            .with_context(|| format!("cannot write to {} as its owner {name}", folder.display()))?;
        Ok(guard)
    }
}

impl Drop for AsOwner {
    fn drop(&mut self) {
        if let Some(group) = self.former_group {
            // After a failure the process has fewer rights than it should, which the next file access reports.
            let _ = unistd::seteuid(Uid::from_raw(0)).and_then(|()| unistd::setegid(group));
        }
    }
}
