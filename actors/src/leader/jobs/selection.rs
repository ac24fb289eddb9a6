//! Finds the targets of a job in one partition, page by page.

use roost_model::job::{JobTargets, TargetError, TargetFault, Window};
use roost_model::query::{Program, Source};
use roost_model::twin::{TwinUpdate, ValueRef};
use roost_model::{ErrorCode, Identity, Timestamp};
use roost_partition::{PartitionError, Reader, TargetPage, TwinRow};

use crate::leader::{Leadership, ServeAtLeader};
use crate::wire::error::Refused;
use crate::wire::jobs::{Preview, PreviewTargets, PreviewWindow};
use crate::wire::request::Answer;

/// The maximum number of targets added per log entry.
pub(super) const PAGE_TARGETS: usize = 2048;

/// A job's targets with their condition compiled.
#[derive(Debug)]
pub(super) struct Selection {
    targets: JobTargets,
    pub(super) condition: Option<Program>,
}

impl Selection {
    pub(super) fn new(targets: JobTargets, source: Source) -> Result<Self, Refused> {
        let condition = match &targets {
            JobTargets::Condition(text) => Some(Program::of_condition(text, source)),
            _ => None,
        };
        let invalid = |error| {
            Refused::rejected(
                ErrorCode::ArgumentInvalid,
                format!("invalid condition: {error}"),
            )
        };
        let condition = condition.transpose().map_err(invalid)?;
        Ok(Self { targets, condition })
    }

    /// Returns the page of targets after the cursor, or the first page if the cursor is empty. Performs blocking I/O.
    pub(super) fn page(
        &self,
        reader: &Reader,
        after: &[u8],
        limit: usize,
    ) -> Result<TargetPage, PartitionError> {
        match (&self.targets, &self.condition) {
            (JobTargets::FailedOf(id), _) => reader.failed_targets(id, after, limit),
            // The list is sorted.
            (JobTargets::Devices(all), _) => {
                let remaining = all
                    .iter()
                    .filter(|device| device.as_str().as_bytes() > after);
                let page = Vec::from_iter(remaining.take(limit).cloned().map(Identity::device));
                let last = page.last().filter(|_| page.len() == limit);
                let cursor = last.map(|last| last.device.as_str().into());
                Ok((page, cursor))
            }
            (_, Some(condition)) => reader.select_targets(condition, after, limit as u32),
            (_, None) => Ok((Vec::new(), None)),
        }
    }
}

/// Returns whether the window is open in a target's time zone. Fails if the target's time zone tag is invalid.
pub(super) fn is_window_open(
    window: &Window,
    now: Timestamp,
    twin: &TwinRow<'_>,
) -> Result<bool, TargetError> {
    let tag = window
        .tag_path()
        .and_then(|path| twin.twin().tags.lookup(path));
    let is_open = match tag {
        None => window.is_open(now, None),
        Some(ValueRef::Text(zone)) => window.is_open(now, Some(zone)),
        Some(_) => None,
    };
    is_open.ok_or_else(|| {
        let path = window.time_zone_tag.as_deref().unwrap_or_default();
        let value = serde_json::json!(tag).to_string();
        let reason = format!(
            "{path} is {value:.80}: expected an IANA name such as Europe/Berlin, or an offset such as +03:00"
        );
        TargetError::new(TargetFault::UnknownTimeZone, reason)
    })
}

impl ServeAtLeader for PreviewTargets {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        self.count(leadership, None).await
    }
}

impl ServeAtLeader for PreviewWindow {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        self.0.count(leadership, Some(self.1)).await
    }
}

impl PreviewTargets {
    async fn count(self, leadership: &Leadership, window: Option<Window>) -> Answer<Self> {
        let Self {
            targets,
            source,
            tags,
            desired,
            after,
        } = self;
        let selection = Selection::new(targets, source)?;
        let limits = (&leadership.context.limits()).into();
        leadership.barrier().await?;
        let now = leadership.now();
        let counted = leadership.read(move |reader| {
            let (targets, cursor) = selection.page(reader, &after, PAGE_TARGETS)?;
            let fits = reader.map_twins(&targets, |_, row| {
                row.is_some_and(|row| {
                    TwinUpdate::check_merge(row.twin(), tags.as_ref(), desired.as_ref(), limits)
                        .is_ok()
                        && window
                            .as_ref()
                            .is_none_or(|window| is_window_open(window, now, row).is_ok())
                })
            })?;
            let mut preview = Preview::default();
            preview.add(Preview {
                devices: targets.len() as u64,
                connected: targets
                    .iter()
                    .filter(|target| reader.session(target).is_some())
                    .count() as u64,
                refused: fits.iter().filter(|fits| !**fits).count() as u64,
                sample: targets,
                waves: Vec::new(),
            });
            Ok((preview, cursor))
        });
        counted.await
    }
}
