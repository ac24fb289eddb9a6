use std::fs;
use std::path::Path;

use roost_chaos::harness::until;

use crate::hub::{Hub, PATIENCE};

fn count_blocks(folder: &Path) -> usize {
    let paths = fs::read_dir(folder)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    let is_block = |path: &Path| path.extension().is_some_and(|end| end == "block");
    paths
        .map(|path| count_blocks(&path) + usize::from(is_block(&path)))
        .sum()
}

async fn until_blocks(folder: &Path, expected: usize) -> anyhow::Result<()> {
    let has_them = async || match count_blocks(folder) {
        found if found == expected => Ok(()),
        found => Err(format!("{found} of {expected} in {}", folder.display())),
    };
    until("the blocks of files", PATIENCE, has_them).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_move_with_their_hub_and_come_back_to_a_folder_that_is_wiped() -> anyhow::Result<()> {
    let hub = Hub::new("moved-files", 4).await?;
    let before = hub.contents(1).await?;
    let operator = hub.fleet.operator(2);
    let moved = operator.run(&["hub", "move", "fleet.example.com", "--to", "2,3,4"]);
    tokio::time::timeout(PATIENCE.limit, moved).await??;
    let [left, wiped, kept] = [1, 2, 3].map(|id| hub.fleet.data(id).join("files"));
    until_blocks(&left, 0).await?;
    let blocks = count_blocks(&kept);
    assert!(blocks > 20, "{blocks}");
    fs::rename(&wiped, hub.file("wiped"))?;
    until_blocks(&wiped, blocks).await?;
    hub.shows(1, &before).await
}
