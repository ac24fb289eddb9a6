//! Finds the targets of a job in one partition, page by page.

use roost_model::job::JobTargets;
use roost_model::query::{Program, Source};
use roost_model::twin::TwinUpdate;
use roost_model::{ErrorCode, Identity};
use roost_partition::{PartitionError, Reader, TargetPage};

use crate::leader::{Leadership, ServeAtLeader};
use crate::wire::error::Refused;
use crate::wire::jobs::{Preview, PreviewTargets};
use crate::wire::request::Answer;

/// The maximum number of targets added per log entry.
const PAGE_TARGETS: usize = 2048;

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

    /// Returns the page of targets after the cursor, or the first page if it is empty. Performs blocking I/O.
    pub(super) fn page(&self, reader: &Reader, after: &[u8]) -> Result<TargetPage, PartitionError> {
        match (&self.targets, &self.condition) {
            (JobTargets::FailedOf(id), _) => reader.failed_targets(id, after, PAGE_TARGETS),
            // The list is sorted.
            (JobTargets::Devices(all), _) => {
                let rest = all
                    .iter()
                    .filter(|device| device.as_str().as_bytes() > after);
                let page = Vec::from_iter(rest.take(PAGE_TARGETS).cloned().map(Identity::device));
                let last = page.last().filter(|_| page.len() == PAGE_TARGETS);
                let cursor = last.map(|last| last.device.as_str().into());
                Ok((page, cursor))
            }
            (_, Some(condition)) => reader.select_targets(condition, after, PAGE_TARGETS as u32),
            (_, None) => Ok((Vec::new(), None)),
        }
    }
}

impl ServeAtLeader for PreviewTargets {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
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
        let counted = leadership.read(move |reader| {
            let (targets, cursor) = selection.page(reader, &after)?;
            let fits = reader.map_twins(&targets, |_, row| {
                row.is_some_and(|row| {
                    TwinUpdate::check_merge(row.twin(), tags.as_ref(), desired.as_ref(), limits)
                        .is_ok()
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
