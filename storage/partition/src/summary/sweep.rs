//! Deletes the summaries that have expired, and those of measurements that are no longer kept.

use std::collections::BTreeMap;

use roost_model::Timestamp;
use roost_model::document::AlarmRules;
use roost_model::kv::{Key, Keyspace, Transaction};
use roost_model::telemetry::Keep;

use crate::error::PartitionError;
use crate::reader::Reader;
use crate::summary::SummaryProgress;
use crate::table::summary::{self, Series};

/// The number of rows that one step deletes or passes, roughly.
const STEP_ROWS: usize = 1024;

/// A walk over all series of a partition.
#[derive(Debug)]
pub struct SummarySweep {
    kept: BTreeMap<Timestamp, Keep>,
    /// A later id is of a definition that this node has yet to learn.
    last_id: Timestamp,
    /// `None` if nothing may be deleted by age.
    now: Option<Timestamp>,
    after: Option<Key>,
    is_finished: bool,
}

impl SummarySweep {
    pub fn new(rules: &AlarmRules, now: Option<Timestamp>) -> Self {
        Self {
            kept: rules.kept().map(|(.., keep)| (keep.id, keep)).collect(),
            last_id: rules.last_created_at,
            now,
            after: None,
            is_finished: false,
        }
    }

    /// Returns the next deletions, which may be none, or `None` at the end. Nothing else may change the progress of a
    /// measurement until they are committed. Blocks on the disk.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn step(&mut self, reader: &Reader) -> Result<Option<Transaction>, PartitionError> {
        if self.is_finished {
            return Ok(None);
        }
        let (all, mut transaction) = (Key::new(Keyspace::Summary, ""), Transaction::default());
        let (mut raised, mut visited) = (BTreeMap::new(), 0);
        while visited + transaction.writes.len() < STEP_ROWS {
            visited += 1;
            let Some((series, first)) = reader.next_summary(&all, self.after.as_ref())? else {
                self.is_finished = true;
                transaction.writes.extend(
                    self.obsolete_progress(reader)?
                        .into_iter()
                        .map(|it| (it, None)),
                );
                break;
            };
            let end = self.first_needed(&series);
            self.after = Some(series.end());
            if end == 0 {
                self.after = Some(summary::prefix(Timestamp(series.id.0.saturating_add(1))));
                self.is_finished = series.id == Timestamp::MAX;
            } else if first < end {
                if let Some(keep) = self.kept.get(&series.id) {
                    let Some(mut progress) = reader.stored_progress(keep.id)? else {
                        continue;
                    };
                    progress.complete_from = progress.complete_from.max(keep.start_of_row(end));
                    progress.oldest = progress.oldest.max(keep.start_of_row(end));
                    raised.insert(keep.id, progress);
                }
                let mut rest = first..end;
                let page = reader.map_summary_page(&series, &mut rest, |_| Ok(()))?;
                transaction
                    .writes
                    .extend(page.iter().map(|it| (series.key(it.0), None)));
                if !rest.is_empty() {
                    self.after = Some(series.key(rest.start - 1));
                }
            }
        }
        transaction
            .writes
            .extend(raised.into_values().flat_map(|it| it.save().writes));
        Ok(Some(transaction))
    }

    /// Returns the first row of a series that must stay.
    fn first_needed(&self, series: &Series) -> u32 {
        match self.kept.get(&series.id) {
            Some(keep) => self
                .now
                .map_or(0, |now| keep.row_at(now.saturating_sub(keep.period))),
            None if series.id <= self.last_id => u32::MAX,
            None => 0,
        }
    }

    fn obsolete_progress(&self, reader: &Reader) -> Result<Vec<Key>, PartitionError> {
        let all = reader.entries(&Key::new(Keyspace::SummaryProgress, ""), None, STEP_ROWS)?;
        let is_obsolete = |key: &Key| {
            *key <= SummaryProgress::key(self.last_id)
                && self.kept.keys().all(|id| *key != SummaryProgress::key(*id))
        };
        Ok(all
            .into_iter()
            .map(|it| it.key)
            .filter(is_obsolete)
            .collect())
    }
}
