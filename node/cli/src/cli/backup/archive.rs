//! `roost backup list`, and `roost backup verify` of an archive.

use std::path::PathBuf;

use anyhow::ensure;
use clap::Args;
use roost::archive::{Archive, ArchiveRetention, StoreArgs, Timeline, format_time};
use roost::output::{Paint, one_line, out, outln, pretty_json};
use serde_json::{Value, json};

use crate::style;

const MAX_LISTED_PROBLEMS: usize = 20;

#[derive(Debug, Args)]
pub(super) struct ListArgs {
    /// The archive: a folder, or a URL with s3://, gs:// or azure://
    #[arg(value_name = "TARGET")]
    archive: PathBuf,

    /// Print JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    store: StoreArgs,
}

impl ListArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        ensure!(
            !self.archive.is_file(),
            "{} is a file, not an archive; `roost backup verify` shows what a single backup holds",
            self.archive.display()
        );
        let archive = Archive::open(&self.archive, &self.store)?;
        let timelines = archive.timelines().await?;
        let retention = archive.retention().await?;
        if self.json {
            let listed = timelines
                .iter()
                .map(|timeline| to_json(timeline, retention));
            outln!("{}", pretty_json(&Vec::from_iter(listed))?);
        } else {
            timelines.iter().for_each(|timeline| out!("{timeline}"));
            if let Some(retention) = retention {
                outln!("retention     {retention}");
            }
        }
        Ok(())
    }
}

fn to_json(timeline: &Timeline, retention: Option<ArchiveRetention>) -> Value {
    let ranges = timeline
        .ranges
        .iter()
        .map(|range| json!({"from": format_time(range.from), "to": format_time(range.to)}));
    json!({
        "timeline": timeline.id,
        "hub": timeline.hub,
        "bytes": timeline.bytes(),
        "ranges": Vec::from_iter(ranges),
        "gaps": Vec::from_iter(timeline.gaps.iter().chain(&timeline.damage)),
        "keepSeconds": retention.map(|retention| retention.keep.as_secs()),
        "lineage": timeline.lineage(),
        "devices": timeline.devices(),
    })
}

pub(super) async fn verify(archive: &Archive, key: Option<PathBuf>) -> anyhow::Result<()> {
    let timelines = archive.timelines().await?;
    let report = archive.verify(timelines.clone(), key).await?;
    let listed = &report.problems[..report.problems.len().min(MAX_LISTED_PROBLEMS)];
    ensure!(
        listed.is_empty(),
        "{archive} has {}: {}",
        style::quantity(report.problems.len(), "problem", "problems"),
        one_line(&listed.join("; "))
    );
    ensure!(
        timelines.iter().any(|timeline| !timeline.ranges.is_empty()),
        "{archive} has no complete base yet, so nothing can be restored"
    );
    let paint = Paint::stdout();
    if report.unreadable_files > 0 {
        let files = style::quantity(report.unreadable_files, "file", "files");
        outln!(
            "{archive} is {}: it can be restored, but lacks {files}",
            paint.bad("partial")
        );
    } else if timelines.iter().any(|timeline| !timeline.gaps.is_empty()) {
        outln!("{archive} is undamaged, but has {}", paint.bad("gaps"));
    } else {
        outln!("{archive} is {}", paint.good("whole"));
    }
    timelines.iter().for_each(|timeline| out!("{timeline}"));
    if report.undecrypted > 0 {
        outln!(
            "Only checksums and the chain were verified. Give --key to verify the encrypted contents too."
        );
    }
    Ok(())
}
