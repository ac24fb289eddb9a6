//! Any file of a data folder, an archive or a backup is removed, renamed or emptied. The hub has one node, so no peer
//! can hide a loss.
//!
//! `REMOVED_FILES_SEED` chooses the sample of cases, and the file of each kind. `REMOVED_FILES=all` runs all cases, and
//! any other value those whose names contain it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Context as _, bail, ensure};
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use reqwest::Method;
use roost_chaos::harness::until;
use rustix::process::{Pid, Signal, kill_process};

use crate::recovery::files::{self, copy_folder};
use crate::recovery::hub::{Hub, WAIT_TIMEOUT, get};
use crate::recovery::removed_logs::Damage;
use crate::recovery::shell::Shell;

const CASES_PER_SUBJECT: usize = 3;
/// The kind of an archive's newest segment, to which no other segment refers. Every sample includes its cases.
const LAST_SEGMENT: &str = "last segment";
const UPLOAD: &str = "uploaded.bin";
const UPLOAD_BYTES: usize = 100_000;

/// The owner of the damaged file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Subject {
    RunningNode,
    KilledNode,
    StoppedNode,
    Archive,
    Backup,
}

impl Subject {
    const ALL: [Self; 5] = [
        Self::RunningNode,
        Self::KilledNode,
        Self::StoppedNode,
        Self::Archive,
        Self::Backup,
    ];

    /// Returns the intact folder, of which each case takes a copy.
    fn original(self, hub: &Hub) -> PathBuf {
        hub.fleet.folder().join(match self {
            Self::RunningNode | Self::KilledNode => "killed",
            Self::StoppedNode => "stopped",
            Self::Archive => "archive",
            Self::Backup => "backup",
        })
    }
}

/// Like [`files::by_kind`], with [`LAST_SEGMENT`].
fn files_by_kind(folder: &Path) -> BTreeMap<String, Vec<PathBuf>> {
    let mut kinds = files::by_kind(folder);
    if let Some(last) = kinds
        .get("*/log-*")
        .and_then(|segments| segments.iter().max())
    {
        kinds.insert(LAST_SEGMENT.to_owned(), vec![last.clone()]);
    }
    kinds
}

/// Makes the original folders, all with the same data. Some of it is only in the node's log, and in the archive's segments.
async fn record_originals(hub: &mut Hub) -> anyhow::Result<()> {
    let shell = Shell::new(&hub.fleet, 1)?;
    ensure!(hub.upload(1, UPLOAD, UPLOAD_BYTES).await?.is_success());
    hub.stop(1).await?;
    start_and_check(hub).await?;
    let mut follower = shell.follow("archive")?;
    shell.until_logged("archive.log", "stored base").await?;
    hub.add_device(1).await?;
    let marker = "marker";
    hub.fleet
        .service(1)?
        .create_device(&marker.parse()?)
        .await?;
    shell
        .until_printed("restore archive --at latest --out -", marker)
        .await?;
    // Only a follower that stops cleanly records which segment is its last.
    let pid = follower.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    kill_process(pid.context("the follower has exited")?, Signal::TERM)?;
    ensure!(
        follower.wait().await?.success(),
        "{}",
        shell.read("archive.log")
    );
    fs::create_dir(Subject::Backup.original(hub))?;
    shell.run("backup backup/hub.backup").await?;
    hub.fleet.kill(1)?;
    copy_folder(&hub.fleet.data(1), &Subject::KilledNode.original(hub))?;
    start_and_check(hub).await?;
    hub.stop(1).await?;
    copy_folder(&hub.fleet.data(1), &Subject::StoppedNode.original(hub))
}

/// Starts the node and reads all data. If the node exits, the error is its own.
async fn start_and_check(hub: &mut Hub) -> anyhow::Result<()> {
    hub.fleet.start(1, [1])?;
    let (probes, owner) = (&hub.fleet.probes(1)?, &hub.fleet.service(1)?);
    let ready_or_exited = || {
        let has_exited = !matches!(hub.fleet.ended(1), Ok(None));
        async move {
            if !has_exited {
                ensure!(probes.readiness().await?.ready, "not ready");
                owner.partition_count().await?;
            }
            Ok(has_exited)
        }
    };
    if until("the node to serve or exit", WAIT_TIMEOUT, ready_or_exited).await? {
        let log = hub.fleet.log(1);
        let error = log.lines().rfind(|line| line.starts_with("error: "));
        bail!("{}", error.context("an exit without an error")?);
    }
    hub.check_devices(1).await?;
    let download = owner.authorized(Method::GET, &format!("/admin/files/{UPLOAD}"));
    let response = download.send().await.map_err(reqwest::Error::without_url)?;
    if !response.status().is_success() {
        let lost = until("a lost file in the status", WAIT_TIMEOUT, async || {
            let status = get(owner, "/admin/files-status").await?;
            status["lostFiles"]
                .get(0)
                .cloned()
                .context("none is listed")
        });
        bail!(
            "{}, and the status lists {} as lost",
            response.status(),
            lost.await?
        );
    }
    ensure!(
        response.bytes().await? == vec![7; UPLOAD_BYTES],
        "the upload has changed"
    );
    Ok(())
}

/// Damages one file of a kind, and describes the outcome. Fails unless all data is there or an error names the file.
async fn run_case(
    hub: &mut Hub,
    subject: Subject,
    kind: &str,
    damage: Damage,
    rng: &mut StdRng,
) -> anyhow::Result<String> {
    let is_restored = matches!(subject, Subject::Archive | Subject::Backup);
    let [copy, backup, config] =
        ["copy", "copy/hub.backup", "node-1.toml"].map(|name| hub.file(name));
    let folder = if is_restored {
        PathBuf::from(&copy)
    } else {
        hub.fleet.data(1)
    };
    // A refused restore may have left no data folder.
    let _ = hub.fleet.erase(1);
    copy_folder(&subject.original(hub), &folder)?;
    if subject == Subject::RunningNode {
        start_and_check(hub).await?;
        hub.add_device(1).await?;
    }
    let files = files_by_kind(&folder).remove(kind).unwrap_or_default();
    let file = files.choose(rng).context("no such file")?;
    damage.apply(file)?;
    let outcome = async {
        match subject {
            Subject::RunningNode => {
                // A write that is not acknowledged is not checked.
                let _ = hub.add_device(1).await;
                hub.fleet.kill(1)?;
            }
            Subject::Archive => drop(
                hub.roost(&["restore", &copy, "--at", "latest", "--config", &config])
                    .await?,
            ),
            Subject::Backup => drop(
                hub.roost(&["restore", &backup, "--config", &config])
                    .await?,
            ),
            Subject::KilledNode | Subject::StoppedNode => {}
        }
        start_and_check(hub).await
    };
    let Err(error) = outcome.await else {
        ensure!(kind != LAST_SEGMENT, "the restore did not notice it");
        return Ok("all data is there".to_owned());
    };
    // The harness puts the command's arguments before its output.
    let error = format!("{error:#}");
    let error = error
        .split_once("] ended with ")
        .map_or(&*error, |(_, output)| output);
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let name = match &*name {
        // Operators know a block by the name of its upload.
        name if name.ends_with(".block") => UPLOAD,
        name => name,
    };
    ensure!(error.contains(name), "{name} is not named: {error}");
    Ok(error.to_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_file_loses_nothing_or_is_named_by_an_error() -> anyhow::Result<()> {
    let seed = env::var("REMOVED_FILES_SEED").map_or(Ok(1), |seed| seed.parse())?;
    let filter = env::var("REMOVED_FILES").ok();
    let mut rng = StdRng::seed_from_u64(seed);
    let mut hub = Hub::small("removed-files", 1).await?;
    record_originals(&mut hub).await?;
    ensure!(files_by_kind(&Subject::Archive.original(&hub)).contains_key(LAST_SEGMENT));
    let devices = hub.devices.len();
    let (mut passed, mut failures) = (0, Vec::new());
    for subject in Subject::ALL {
        let mut cases = Vec::new();
        for kind in files_by_kind(&subject.original(&hub)).into_keys() {
            cases.extend(Damage::ALL.map(|damage| {
                (
                    format!("{subject:?} {kind} {damage:?}"),
                    kind.clone(),
                    damage,
                )
            }));
        }
        if let Some(filter) = &filter {
            cases.retain(|(name, ..)| filter == "all" || name.contains(filter));
        } else {
            cases.shuffle(&mut rng);
            let rest = cases.split_off(CASES_PER_SUBJECT.min(cases.len()));
            cases.extend(rest.into_iter().filter(|(_, kind, _)| kind == LAST_SEGMENT));
        }
        for (name, kind, damage) in cases {
            // A case chooses the same file when it is run alone.
            let mut rng = StdRng::seed_from_u64(seed ^ ((damage as u64) << 32));
            let outcome = run_case(&mut hub, subject, &kind, damage, &mut rng).await;
            let outcome = outcome.map_err(|error| format!("{error:#}"));
            println!("{name}: {outcome:?}");
            match outcome {
                Ok(_) => passed += 1,
                Err(error) => failures.push(format!("{name}: {error}")),
            }
            // The node may have exited.
            let _ = hub.fleet.kill(1);
            hub.devices.truncate(devices);
        }
    }
    ensure!(
        passed > 0 && failures.is_empty(),
        "seed {seed}, {passed} cases passed:\n{}",
        failures.join("\n")
    );
    Ok(())
}
