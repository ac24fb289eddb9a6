//! The data, the choice of bits and the checks that all subjects share.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Context as _, ensure};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use reqwest::Method;
use roost_chaos::harness::{Fleet, ServiceClient, Timeout, until};
use serde_json::{Value, json};

use crate::recovery::files::{self, copy_folder};
use crate::recovery::hub::Hub;

const PARTITIONS: u16 = 2;
pub(super) const UPLOAD: &str = "uploaded.bin";
pub(super) const UPLOAD_BYTES: usize = 100_000;
/// Longer than a restart and a repair take on a busy machine.
const CASE_TIMEOUT: Timeout = Timeout::seconds(90);

/// The bodies of events, by partition and sequence number.
pub(super) type Events = BTreeMap<(u16, u64), Vec<u8>>;

/// A flipped bit.
#[derive(Debug)]
pub(super) struct Flip {
    pub(super) file: PathBuf,
    pub(super) has_events: bool,
}

/// Starts a hub with an upload and a summary, and with devices in both partitions.
pub(super) async fn start_hub(name: &str, nodes: u16) -> anyhow::Result<Hub> {
    let mut hub = Hub::with_partitions(name, nodes, PARTITIONS).await?;
    for _ in 0..5 {
        hub.add_device(1).await?;
    }
    ensure!(hub.upload(1, UPLOAD, UPLOAD_BYTES).await?.is_success());
    hub.send_from(&hub.devices[..1], 1, br#"{"t": 21.5, "ts": 1798761600}"#)
        .await?;
    let kept = json!({"sources": [{"path": "t", "time": "ts"}], "keep": {"for": "10years"}});
    let owner = hub.fleet.service(1)?;
    owner
        .call::<Value>(Method::PUT, "/measurements/t", Some(&kept))
        .await?;
    Ok(hub)
}

/// Fails if the summary cannot be read, and panics if it has changed.
pub(super) async fn check_summary(owner: &ServiceClient) -> anyhow::Result<()> {
    let path = "/readings?measurement=t&aggregate=sum&from=2027-01-01&to=2027-01-02";
    let report: Value = owner.call(Method::GET, path, None).await?;
    assert_eq!(report["rows"][0]["sum"], 21.5, "{report}");
    Ok(())
}

/// Has every device send an event that cannot be compressed.
pub(super) async fn send(hub: &Hub) -> anyhow::Result<()> {
    for device in hub.devices.chunks(1) {
        let body = Vec::from_iter((0..12_000).map(|_| rand::random::<u8>()));
        hub.send_from(device, 1, &body).await?;
    }
    Ok(())
}

/// Leaves the last node with events in files of every level. Each restart flushes, and twelve flushed files are split.
pub(super) async fn fill_levels(hub: &mut Hub, node: u64) -> anyhow::Result<()> {
    for _ in 0..14 {
        send(hub).await?;
        hub.stop(node).await?;
        hub.fleet.start(node, 1..=node)?;
        hub.fleet.until_ready(node).await?;
    }
    send(hub).await
}

pub(super) async fn read_events(owner: &ServiceClient) -> anyhow::Result<Events> {
    let mut events = Events::new();
    for partition in 0..PARTITIONS {
        for event in owner.events(partition, 0).await? {
            events.insert((partition, event.sequence_number), event.body()?);
        }
    }
    Ok(events)
}

/// Kills a node if it runs, and puts back the folder that the first call has found.
pub(super) fn reset(fleet: &mut Fleet, node: u64) -> anyhow::Result<()> {
    let _ = fleet.kill(node);
    let (data, original) = (
        fleet.data(node),
        fleet.folder().join(format!("original-{node}")),
    );
    if !original.exists() {
        copy_folder(&data, &original)?;
    }
    copy_folder(&original, &data)
}

/// Returns the numbers of the cases to run.
pub(super) fn cases() -> anyhow::Result<std::ops::Range<u64>> {
    let range = env::var("FLIPPED_BITS").unwrap_or_else(|_| "0..6".to_owned());
    let (first, end) = range.split_once("..").context("expected FIRST..END")?;
    Ok(first.parse()?..end.parse()?)
}

/// Flips a bit below a folder. Every other case chooses a file of events, and the rest go through all kinds of files.
pub(super) fn flip(folder: &Path, case: u64) -> anyhow::Result<Flip> {
    let mut rng = StdRng::seed_from_u64(case);
    let is_of_events = |file: &PathBuf| {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        // A table file has the name of its column family among its properties.
        let names_family = |bytes: Vec<u8>| bytes.windows(9).any(|it| it == b"nameevent");
        name.starts_with("events-")
            || name.ends_with(".sst") && fs::read(file).is_ok_and(names_family)
    };
    let mut kinds = Vec::from_iter(files::by_kind(folder).into_values());
    let events = Vec::from_iter(
        kinds
            .iter()
            .flatten()
            .filter(|it| is_of_events(it))
            .cloned(),
    );
    for files in &mut kinds {
        files.retain(|file| !events.contains(file) && file.metadata().is_ok_and(|it| it.len() > 0));
    }
    kinds.retain(|files| !files.is_empty());
    let has_events = case.is_multiple_of(2);
    let files = match has_events {
        true => &events,
        false => &kinds[case as usize / 2 % kinds.len()],
    };
    let file = files.choose(&mut rng).context("no such file")?.clone();
    let mut bytes = fs::read(&file)?;
    // The end of a file has its index, footer or last record.
    let first = bytes.len().saturating_sub(if rng.random_ratio(1, 4) {
        2000
    } else {
        usize::MAX
    });
    let offset = rng.random_range(first..bytes.len());
    bytes[offset] ^= 1 << rng.random_range(0..8);
    println!(
        "case {case}: byte {offset} of {} in {}",
        bytes.len(),
        file.display()
    );
    fs::write(&file, bytes)?;
    Ok(Flip { file, has_events })
}

/// Repeats `check` until it passes, and returns `false` if the node exits first. It may do so only for damage outside its
/// events, and must name the file and the remedy.
pub(super) async fn survives(
    fleet: &mut Fleet,
    node: u64,
    flip: &Flip,
    check: impl AsyncFn() -> anyhow::Result<()>,
) -> anyhow::Result<bool> {
    let passed_or_exited = || {
        let (is_running, check) = (matches!(fleet.ended(node), Ok(None)), &check);
        async move {
            if is_running {
                check().await.map_err(|error| format!("{error:#}"))?;
            }
            Ok::<_, String>(is_running)
        }
    };
    let is_running = until("a repair or an exit", CASE_TIMEOUT, passed_or_exited).await;
    let log = fleet.log(node);
    if is_running.with_context(|| log.clone())? {
        return Ok(true);
    }
    let error = log.rsplit("error: ").next().unwrap_or_default();
    println!("  exited: {}", error.trim());
    let name = flip.file.file_name().unwrap_or_default().to_string_lossy();
    ensure!(
        !flip.has_events,
        "damaged events have ended the node:\n{log}"
    );
    ensure!(error.contains(&*name), "the file is not named: {error}");
    ensure!(
        name == "owner" || error.contains("roost restore"),
        "no remedy: {error}"
    );
    Ok(false)
}
