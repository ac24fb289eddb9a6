use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::ensure;
use roost_chaos::harness::until;

use crate::recovery::hub::{Hub, WAIT_TIMEOUT};

/// Returns the block files below a folder, sorted.
pub(crate) fn blocks(folder: &Path) -> Vec<PathBuf> {
    let mut files = files_below(folder);
    files.retain(|file| file.extension().is_some_and(|end| end == "block"));
    files
}

/// Returns the regular files below a folder, sorted.
pub(crate) fn files_below(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for path in fs::read_dir(folder)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
    {
        found.extend(files_below(&path));
        if path.is_file() {
            found.push(path);
        }
    }
    found.sort();
    found
}

pub(crate) fn copy_folder(from: &Path, to: &Path) -> anyhow::Result<()> {
    if to.exists() {
        fs::remove_dir_all(to)?;
    }
    ensure!(
        Command::new("cp")
            .arg("-a")
            .args([from, to])
            .status()?
            .success()
    );
    Ok(())
}

/// Groups the files below a folder by their names without numbers and hashes, such as `state/*.sst`.
pub(crate) fn by_kind(folder: &Path) -> BTreeMap<String, Vec<PathBuf>> {
    let mut kinds = BTreeMap::<_, Vec<_>>::new();
    let is_separator = |c: char| !c.is_alphanumeric();
    for file in files_below(folder) {
        let name = file.strip_prefix(folder).unwrap_or(&file).to_string_lossy();
        let words = name.split_inclusive(is_separator).map(|word| {
            let rest = word.trim_start_matches(|c: char| c.is_ascii_hexdigit());
            if rest.chars().all(is_separator) {
                format!("*{rest}")
            } else {
                word.to_owned()
            }
        });
        kinds.entry(words.collect()).or_default().push(file);
    }
    kinds
}

pub(crate) async fn until_blocks(folder: &Path, expected: usize) -> anyhow::Result<()> {
    let has_them = async || match blocks(folder).len() {
        found if found == expected => Ok(()),
        found => Err(format!("{found} of {expected} in {}", folder.display())),
    };
    until("the blocks of files", WAIT_TIMEOUT, has_them).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_move_with_their_hub_and_are_replicated_again_to_a_wiped_folder() -> anyhow::Result<()>
{
    let hub = Hub::new("moved-files", 4).await?;
    let before = hub.contents(1).await?;
    let operator = hub.fleet.operator(2);
    let moved = operator.run(&["hub", "move", "fleet.example.com", "--to", "2,3,4"]);
    let [left, wiped, kept] = [1, 2, 3].map(|id| hub.fleet.data(id).join("files"));
    let is_done = Cell::new(false);
    let empty = async {
        let emptied = async {
            tokio::time::timeout(WAIT_TIMEOUT.limit, moved).await??;
            until_blocks(&left, 0).await
        };
        let result = emptied.await;
        is_done.set(true);
        result
    };
    // Node 1 has every file until its replicas close, which often happens during a verification.
    let verify_repeatedly = async {
        while !is_done.get() {
            let verified = format!("{:?}", operator.run(&["cluster", "verify"]).await);
            assert!(!verified.contains("node 1 has not fetched"), "{verified}");
        }
    };
    tokio::join!(empty, verify_repeatedly).0?;
    let blocks = blocks(&kept).len();
    assert!(blocks > 20, "{blocks}");
    fs::rename(&wiped, hub.file("wiped"))?;
    until_blocks(&wiped, blocks).await?;
    hub.assert_contents(1, &before).await
}
