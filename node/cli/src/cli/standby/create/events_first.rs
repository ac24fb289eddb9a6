//! Copies a hub with many events, and holds the slot only for the base and the newest events.
//!
//! ```text
//!  delete the slot ─► prepare the standby ─► rounds of events ─► take the slot ─► the base, and the remaining events
//! ```

use std::collections::VecDeque;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use indicatif::HumanBytes;
use roost::backup::{Backup, Output};
use roost_admin::standby::{CopyStep, NewStandby, PrimarySite, SiteRole, StandbyCopy};
use roost_model::PartitionId;
use roost_model::document::SiteRecord;
use roost_partition::CopySize;
use tokio::time::{Instant, sleep};

use super::primary::Primary;
use super::progress::Progress;
use super::upload::{CHUNK_BYTES, Upload};
use crate::cli::input;
use crate::fetch_backup::{Chunks, Options, fetch};
use crate::service::ServiceClient;

/// A hub with fewer events is copied in one request, which keeps the old data until the copy is complete.
const MIN_EVENT_BYTES: u64 = 32 << 20;
/// After a round this short, few enough events are left to take the slot.
const SHORT_ROUND: Duration = Duration::from_secs(10);
/// After a round this long, the slot might not last for the remaining events.
const LONG_ROUND: Duration = Duration::from_secs(60);
/// The slot is taken anyway once this many long rounds were no shorter than their predecessors.
const MAX_SETBACKS: u32 = 3;
/// How long to retry without progress.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);
const RETRY_DELAY: Duration = Duration::from_secs(3);

struct Transfer<'a> {
    primary: &'a Primary,
    /// Reads the primary only in the epoch of `site`.
    source: ServiceClient,
    site: PrimarySite,
    standby: &'a ServiceClient,
    planned: &'a StandbyCopy,
}

/// Decides when to take the slot.
#[derive(Default)]
struct Rounds {
    previous: Option<Duration>,
    setbacks: u32,
}

/// Returns whether the hub is copied by [`copy`].
pub(super) fn applies(primary: &Primary, planned: &StandbyCopy) -> bool {
    planned.can_stage_events && primary.event_bytes >= MIN_EVENT_BYTES
}

/// Copies the hub, and returns the summary of its base. The primary must have accepted `registration` once, so that its
/// refusals precede the loss of the standby's old data.
pub(super) async fn copy(
    primary: &Primary,
    site: PrimarySite,
    registration: &NewStandby,
    standby: &ServiceClient,
    planned: &StandbyCopy,
) -> anyhow::Result<Backup> {
    let source = primary.client.at_primary(Some(site.epoch));
    source
        .delete_slot(SiteRecord::SLOT)
        .await
        .context("cannot release the slot at the primary")?;
    let mut transfer = Transfer {
        primary,
        source,
        site,
        standby,
        planned,
    };
    if planned.replaced_role != Some(SiteRole::Replacing) {
        Box::pin(transfer.request(CopyStep::Prepare, &[], 0)).await?;
    }
    let held = Box::pin(transfer.copy_old_events()).await?;
    eprintln!("copying the devices and the newest events");
    let registered = transfer.source.register_standby(registration).await;
    transfer.site = primary.site(&registered.context("cannot take the slot at the primary")?);
    let (_, base) = Box::pin(transfer.request(CopyStep::Finish, &held, 0)).await?;
    base.context("no base was sent")
}

impl Rounds {
    /// Records a complete round, and returns whether it is the last.
    fn end_after(&mut self, duration: Duration) -> bool {
        let previous = self.previous.replace(duration);
        if previous.is_none_or(|previous| duration < previous) {
            return duration < SHORT_ROUND;
        }
        if duration < LONG_ROUND {
            return true;
        }
        input::warn(
            "the primary stores events faster than they are copied: check the CPU load at both sites, and the link",
        );
        self.setbacks += 1;
        self.setbacks >= MAX_SETBACKS
    }
}

impl Transfer<'_> {
    /// Copies events until the rounds are short, or get no shorter. Returns what the standby then has.
    async fn copy_old_events(&self) -> anyhow::Result<Vec<Vec<u8>>> {
        let mut rounds = Rounds::default();
        let mut least_missing = u64::MAX;
        let mut failing_since = None;
        loop {
            let (started, before) = (Instant::now(), least_missing);
            match Box::pin(self.round(&mut least_missing)).await {
                Ok(held) if rounds.end_after(started.elapsed()) => return Ok(held),
                Ok(_) => failing_since = None,
                Err(error) => {
                    if failing_since.is_none() || least_missing < before {
                        input::warn(&format!("{error:#}; retrying for a minute"));
                        (rounds.previous, failing_since) = (None, Some(Instant::now()));
                    }
                    // Only the next attempt shows whether a long one has made progress.
                    if failing_since.is_some_and(|since: Instant| started > since + RETRY_TIMEOUT) {
                        return Err(error);
                    }
                    sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    /// Copies the events that the standby lacks now, and lowers `least_missing` to their size.
    async fn round(&self, least_missing: &mut u64) -> anyhow::Result<Vec<Vec<u8>>> {
        let held = self.held_events().await?;
        let size = Box::pin(self.measure(&held))
            .await
            .context("cannot read the primary")?;
        let (missing, reused) = (HumanBytes(size.missing), HumanBytes(size.reused));
        if *least_missing == u64::MAX {
            eprintln!("copying about {missing} of events, and reusing {reused}");
        } else {
            eprintln!("copying about {missing} of further events");
        }
        *least_missing = size.missing.min(*least_missing);
        Box::pin(self.request(CopyStep::Events, &held, size.missing)).await?;
        self.held_events().await
    }

    async fn held_events(&self) -> anyhow::Result<Vec<Vec<u8>>> {
        let (stored, _) = Box::pin(self.request(CopyStep::Events, &[], 0)).await?;
        ensure!(
            stored.held_events.len() == usize::from(self.primary.record.definition.partitions),
            "the standby has not described the events of every partition"
        );
        Ok(stored.held_events)
    }

    async fn measure(&self, held: &[Vec<u8>]) -> anyhow::Result<CopySize> {
        let mut total = CopySize::default();
        for (id, held) in (0..).zip(held) {
            let mut chunks =
                Chunks::open(self.source.missing_events(PartitionId(id), held)).await?;
            let size = CopySize::from_plan(chunks.next().await?.unwrap_or_default())?;
            total.reused += size.reused;
            total.missing += size.missing;
        }
        Ok(total)
    }

    /// Sends the record or the base, and then about `bytes` of events for the partitions that `held` describes.
    async fn request(
        &self,
        step: CopyStep,
        held: &[Vec<u8>],
        bytes: u64,
    ) -> anyhow::Result<(StandbyCopy, Option<Backup>)> {
        let (upload, body) = Upload::begin(&self.site)?;
        let sending = async move {
            let sent = Box::pin(self.send_parts(&upload, step, held, bytes)).await;
            (sent, upload.is_closed())
        };
        let name = self.primary.name();
        let storing = Box::pin(
            self.standby
                .create_standby(name, self.planned, Some(step), body),
        );
        let ((sent, is_closed), stored) = tokio::join!(sending, storing);
        match sent {
            // The standby has only seen a truncated body.
            Err(error) if !is_closed => Err(error.context("cannot read the primary")),
            sent => Ok((stored?, sent?)),
        }
    }

    async fn send_parts(
        &self,
        upload: &Upload,
        step: CopyStep,
        held: &[Vec<u8>],
        bytes: u64,
    ) -> anyhow::Result<Option<Backup>> {
        let base = if step == CopyStep::Finish {
            Some(self.send_base(upload).await?)
        } else {
            for chunk in self.primary.record.to_bytes().chunks(CHUNK_BYTES) {
                upload.send(chunk).await?;
            }
            None
        };
        upload.end_part().await?;
        self.send_events(upload, held, Progress::new(bytes)).await?;
        Ok(base)
    }

    /// Interleaves the chunks of several partitions, in the order that [`CopyStep`] describes.
    async fn send_events(
        &self,
        upload: &Upload,
        held: &[Vec<u8>],
        mut progress: Progress,
    ) -> anyhow::Result<()> {
        let mut waiting = (0..).map(PartitionId).zip(held);
        let mut active = VecDeque::new();
        loop {
            while active.len() < usize::from(self.planned.parallel_partitions.max(1))
                && let Some((id, held)) = waiting.next()
            {
                active.push_back(Chunks::open(self.source.missing_events(id, held)).await?);
            }
            let Some(mut chunks) = active.pop_front() else {
                return Ok(());
            };
            if let Some(chunk) = chunks.next().await? {
                upload.send(&chunk).await?;
                progress.add(CopySize::of_chunk(&chunk)?);
                active.push_back(chunks);
            } else {
                upload.end_part().await?;
            }
        }
    }

    async fn send_base(&self, upload: &Upload) -> anyhow::Result<Backup> {
        let options = Options {
            events: false,
            files: true,
            exact: true,
            rate: None,
        };
        let output = Output::to_writer("the standby", Vec::new(), upload.clone());
        let fetched = fetch(&self.source, &output, options).await;
        output.close().await?;
        Ok(fetched?.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_slow_round_does_not_take_the_slot_while_many_events_are_missing() {
        for series in [
            &[900, 300, 400, 100, 9][..],
            &[90, 20, 21],
            &[100, 200, 300, 400],
        ] {
            let mut rounds = Rounds::default();
            let last = series
                .iter()
                .position(|seconds| rounds.end_after(Duration::from_secs(*seconds)));
            assert_eq!(last, Some(series.len() - 1), "{series:?}");
        }
    }
}
