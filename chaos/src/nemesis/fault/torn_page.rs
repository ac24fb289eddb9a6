mod records;

use std::fs::{self, File};
use std::io::Write as _;
use std::ops::Range;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use tokio::time::Instant;

use crate::nemesis::chance::SplitMix;
use crate::nemesis::hit::{Effect, Injection};
use crate::nemesis::scene::Testbed;

/// Bytes that a disk writes atomically.
const PAGE: usize = 4096;
/// The size in bytes of the simulated write that the power failure interrupts.
const INTERRUPTED_WRITE_BYTES: usize = 3 * PAGE;

/// Simulates a power failure at the busiest leader: its last log or manifest write lacks pages. The other nodes have
/// its data, and it must recover without being replaced.
pub(super) async fn inject(testbed: &mut Testbed) -> anyhow::Result<Injection> {
    let (machine, _) = testbed.busiest().await?;
    let id = testbed.id(machine)?;
    let data = testbed.fleet.data(id);
    let started_at = Instant::now();
    testbed.fleet.kill(id)?;
    let progress = testbed.wait_for_progress_without(machine).await;
    let torn = match testbed.rng.below(4) {
        0 => tear_manifest(&data, "state", &mut testbed.rng),
        1 => tear_manifest(&data, "log", &mut testbed.rng),
        _ => tear_log(&data, "log", &mut testbed.rng),
    };
    let ended = Instant::now();
    let recovery = testbed.restart_or_replace(machine).await?;
    progress?;
    let torn = torn?;
    ensure!(
        testbed.id(machine)? == id,
        "a node did not come back after a power cut that left it without {torn}: {recovery}"
    );
    Ok(Injection {
        machines: vec![machine],
        started_at,
        ended,
        effect: Effect::Installed,
        note: format!("without {torn}; {recovery}"),
    })
}

/// Zeroes pages of the last write in a database's write-ahead log. Returns a description.
fn tear_log(data: &Path, database: &str, rng: &mut SplitMix) -> anyhow::Result<String> {
    let log = newest_log(&data.join(database))?;
    let mut bytes = fs::read(&log)?;
    let mut writes = records::writes(&bytes);
    let all = writes.len();
    // A write within one page is atomic. Writes after the torn one are discarded.
    while writes.last().is_some_and(|write| pages(write).len() < 2) {
        writes.pop();
    }
    // The node has recorded that the file's first write was synced, and would take its loss for an emptied file.
    let last = match writes.last().filter(|last| last.start > 0) {
        Some(last) => last.clone(),
        None => begin_write(&mut bytes),
    };
    bytes.truncate(last.end);
    let what = tear(&mut bytes, &last, rng);
    replace(&log, &bytes)?;
    let discarded = all - writes.len();
    let name = log.strip_prefix(data).unwrap_or(&log).display();
    Ok(format!(
        "{what} of {name}, nor {discarded} smaller ones after it"
    ))
}

/// Leaves a partly written edit in a database's manifest. Returns a description.
fn tear_manifest(data: &Path, database: &str, rng: &mut SplitMix) -> anyhow::Result<String> {
    let current = fs::read_to_string(data.join(database).join("CURRENT"))?;
    let name = Path::new(database).join(current.trim());
    let mut bytes = fs::read(data.join(&name))?;
    let edit = begin_write(&mut bytes);
    let what = tear(&mut bytes, &edit, rng);
    replace(&data.join(&name), &bytes)?;
    Ok(format!("{what} of {}", name.display()))
}

/// Appends an unacknowledged write.
fn begin_write(bytes: &mut Vec<u8>) -> Range<usize> {
    let begin = bytes.len();
    bytes.extend(records::write_at(begin, INTERRUPTED_WRITE_BYTES));
    begin..bytes.len()
}

/// Zeroes some pages of a write, including at least one full page, as if they never reached the disk.
fn tear(bytes: &mut [u8], write: &Range<usize>, rng: &mut SplitMix) -> String {
    let pages = pages(write);
    // The first page also holds data from before the write.
    let one = 1 + usize::try_from(rng.below(pages.len() as u64 - 1)).unwrap_or(0);
    let mut torn = Vec::new();
    for (number, page) in pages.iter().enumerate() {
        if number == one || rng.below(3) == 0 {
            bytes[page.clone()].fill(0);
            torn.push((number + 1).to_string());
        }
    }
    let numbers = torn.join(", ");
    let all = pages.len();
    let length = write.len();
    format!("page {numbers} of {all} under the last write ({length} bytes)")
}

/// Splits the byte range of a write at page boundaries.
fn pages(write: &Range<usize>) -> Vec<Range<usize>> {
    let numbers = write.start / PAGE..write.end.div_ceil(PAGE);
    let within = |number: usize| {
        let page = number * PAGE..(number + 1) * PAGE;
        page.start.max(write.start)..page.end.min(write.end)
    };
    numbers.map(within).collect()
}

/// Returns the newest non-empty write-ahead log. Log files are named with increasing numbers.
fn newest_log(database: &Path) -> anyhow::Result<PathBuf> {
    let mut logs = Vec::new();
    for entry in fs::read_dir(database)? {
        let path = entry?.path();
        let is_log = path.extension().is_some_and(|extension| extension == "log");
        if is_log && fs::metadata(&path)?.len() > 0 {
            logs.push(path);
        }
    }
    let newest = logs.into_iter().max();
    newest.with_context(|| format!("no log in {}", database.display()))
}

/// Overwrites a file and syncs it.
fn replace(path: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(bytes)?;
    Ok(file.sync_all()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tearing_a_write_zeroes_a_whole_page_and_keeps_earlier_data() {
        let write = PAGE - 100..3 * PAGE + 50;
        for seed in 0..50 {
            let mut bytes = vec![7; write.end];
            tear(&mut bytes, &write, &mut SplitMix::new(seed));
            assert!(bytes[..write.start].iter().all(|byte| *byte == 7));
            let mut pages = pages(&write).into_iter().skip(1);
            assert!(pages.any(|page| bytes[page].iter().all(|byte| *byte == 0)));
        }
    }

    #[test]
    fn a_write_is_split_at_page_boundaries() {
        assert_eq!(pages(&(10..20)), std::slice::from_ref(&(10..20)));
        assert_eq!(pages(&(10..PAGE)), std::slice::from_ref(&(10..PAGE)));
        assert_eq!(pages(&(10..PAGE + 1)), [10..PAGE, PAGE..PAGE + 1]);
    }
}
