//! Twin access for evaluating the conditions of jobs and configurations on the leader.

use std::cell::{Cell, OnceCell, RefCell};
use std::ops::ControlFlow;

use roost_model::customer::{Customers, Ownership, SINCE_TAG, handed_over_at, history_start};
use roost_model::document::AppliedConfiguration;
use roost_model::query::{Lookup, Program, Source, Value};
use roost_model::{Generation, Identity, Status, Timestamp, TwinRef, TwinSection, identity_key};

use super::candidates::{self, Candidate};
use super::plan::Plan;
use super::row::Row;
use super::{QueryFailure, QueryPart, QuerySlice, RowSource};
use crate::error::PartitionError;
use crate::reader::{Reader, TargetPage};
use crate::table::identity::Creation;
use crate::table::{self, IDENTITY, TWIN};

/// The maximum number of rows that one call of [`Reader::select_targets`] scans.
const SELECTION_ROWS: usize = 32_768;

/// A consistent snapshot of an identity and its twin.
pub struct TwinRow<'a> {
    row: Row<'a>,
    identity: Identity,
}

impl TwinRow<'_> {
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    pub fn twin(&self) -> &TwinRef<'_> {
        &self.row.twin
    }

    pub fn generation(&self) -> Generation {
        self.row
            .facts()
            .map_or(Generation(0), |facts| facts.record.generation)
    }

    pub fn is_enabled(&self) -> bool {
        self.row
            .facts()
            .is_some_and(|facts| facts.status == Status::Enabled)
    }

    pub(crate) fn created_at(&self) -> Timestamp {
        self.row
            .facts()
            .map_or(Timestamp::NEVER, |facts| facts.record.created_at)
    }

    pub(crate) fn creation(&self) -> Creation {
        Creation {
            generation: self.generation(),
            at: self.created_at(),
        }
    }

    /// Returns who owns the device, if it is one of these customers. `recorded_from` is [`Reader::handovers_since`].
    pub(crate) fn ownership(
        &self,
        customers: &Customers,
        recorded_from: Timestamp,
    ) -> Option<Ownership> {
        let tags = self.twin().section(TwinSection::Tags);
        // A restored device keeps its generation, which is derived from the time of its first creation.
        let is_older = self.created_at().min(Timestamp(self.generation().get())) < recorded_from;
        let is_since_upgrade = is_older && tags.get(SINCE_TAG).is_none();
        Some(Ownership {
            customer: customers.owner(tags)?.to_owned(),
            generation: self.generation(),
            created_at: self.created_at(),
            since: if is_since_upgrade {
                recorded_from
            } else {
                history_start(tags)
            },
            is_since_upgrade,
        })
    }

    /// Returns the time from which a caller sees the device's history, or `None` if it is limited to other customers.
    pub(crate) fn visible_since(
        &self,
        customers: Option<&Customers>,
        recorded_from: Timestamp,
    ) -> Option<Timestamp> {
        customers.map_or(Some(Timestamp::NEVER), |it| {
            Some(self.ownership(it, recorded_from)?.since)
        })
    }

    /// Returns the time before which alarm rules ignore the device's messages.
    pub(crate) fn handed_over_at(&self, now: Timestamp) -> Timestamp {
        handed_over_at(self.twin().section(TwinSection::Tags), now)
    }

    /// Returns the time from the identity's creation until it was disabled.
    pub(crate) fn in_service(&self) -> std::ops::Range<Timestamp> {
        let disabled = self.row.facts().filter(|_| !self.is_enabled());
        self.created_at()..disabled.map_or(Timestamp::MAX, |facts| facts.record.status_updated_at)
    }

    /// Returns whether the identity is connected, and when that last changed.
    pub fn connection(&self) -> (bool, Timestamp) {
        self.row.facts().map_or((false, Timestamp::NEVER), |facts| {
            (facts.connected, facts.record.connection_state_updated_at)
        })
    }

    /// Returns when the device or one of its modules last sent telemetry.
    pub fn last_message_at(&self) -> Timestamp {
        self.row.last_message_at()
    }

    pub fn is_edge_device(&self) -> bool {
        self.row.facts().is_some_and(|facts| facts.record.iot_edge)
    }

    /// Returns whether the identity is in the condition's collection and satisfies it.
    pub fn matches(&self, condition: &Program) -> bool {
        self.row.is_module() == (condition.source == Source::Modules)
            && condition.keeps(&|slot| self.row.value(condition.lookup(*slot)))
    }

    /// Evaluates the condition with the paths that `is_visible` rejects treated as undefined.
    pub fn matches_visible(
        &self,
        condition: &Program,
        is_visible: impl Fn(&Lookup) -> bool,
    ) -> bool {
        condition.keeps(&|slot| match condition.lookup(*slot) {
            lookup if is_visible(lookup) => self.row.value(lookup),
            _ => Value::Undefined,
        })
    }

    /// Returns the configurations that matched the twin when it was last reconciled.
    pub fn configurations(&self) -> Vec<AppliedConfiguration> {
        self.row.configurations()
    }
}

impl std::fmt::Debug for TwinRow<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "TwinRow({})", self.identity)
    }
}

/// These methods block on the disk, and fail on a database error or a corrupt row.
impl Reader {
    /// Returns the next identities after a cursor that meet a condition, using the query planner.
    pub fn select_targets(
        &self,
        condition: &Program,
        after: &[u8],
        max_rows: u32,
    ) -> Result<TargetPage, PartitionError> {
        let slice = QuerySlice {
            after: (!after.is_empty()).then(|| after.to_vec()),
            beyond: None,
            limit: max_rows,
            bytes: u32::MAX,
        };
        let scanned = Cell::new(0);
        let should_continue = || scanned.replace(scanned.get() + 1) < SELECTION_ROWS;
        let run = self
            .query(condition, &slice, &should_continue)
            .map_err(to_partition_error)?;
        let QueryPart::Rows { rows, .. } = run.part else {
            return Ok((Vec::new(), None));
        };
        let targets = rows
            .iter()
            .map(|row| table::identity::parse_key(&row.place.key));
        Ok((targets.collect::<Result<_, _>>()?, run.next))
    }

    /// Calls `map` with each identity's position in `identities` and its twin, or `None` if the identity does not
    /// exist.
    pub fn map_twins<T>(
        &self,
        identities: &[Identity],
        map: impl Fn(usize, Option<&TwinRow<'_>>) -> T,
    ) -> Result<Vec<T>, PartitionError> {
        self.with_source(|source| {
            let results = identities.iter().enumerate().map(|(index, identity)| {
                let key = identity_key(identity);
                let stored = source.prefix.key(&key);
                let Some(record) = source.view.get(IDENTITY, &stored)? else {
                    return Ok(map(index, None));
                };
                let twin = source.view.get(TWIN, &stored)?;
                let candidate = Candidate {
                    key: &key,
                    twin: twin.as_deref(),
                    identity: Some(&record),
                };
                let row = TwinRow {
                    row: Row::new(source, &candidate)?,
                    identity: identity.clone(),
                };
                Ok(map(index, Some(&row)))
            });
            results.collect()
        })
    }

    /// Filter-maps up to `max_rows` twins after a cursor through `map`. Also returns the next cursor, or `None` at the
    /// end.
    pub fn scan_twins<T>(
        &self,
        after: &[u8],
        max_rows: usize,
        map: impl Fn(&TwinRow<'_>) -> Option<T>,
    ) -> Result<(Vec<T>, Option<Vec<u8>>), PartitionError> {
        let plan = Plan::scan(false);
        self.with_source(|source| {
            let mut found = Vec::new();
            let mut seen = 0;
            let mut cursor = Ok(None);
            let walked = candidates::walk(source, &plan, Some(after), &mut |candidate| {
                let row = Row::new(source, &candidate).and_then(|row| {
                    Ok(TwinRow {
                        row,
                        identity: table::identity::parse_key(candidate.key)?,
                    })
                });
                seen += 1;
                cursor = row.map(|row| {
                    found.extend(map(&row));
                    (seen >= max_rows).then(|| candidate.key.to_vec())
                });
                match cursor {
                    Ok(None) => ControlFlow::Continue(()),
                    _ => ControlFlow::Break(()),
                }
            });
            walked.map_err(to_partition_error)?;
            Ok((found, cursor?))
        })
    }

    fn with_source<T>(
        &self,
        read: impl Fn(&RowSource<'_>) -> Result<T, PartitionError>,
    ) -> Result<T, PartitionError> {
        let _guard = self.shared.export_guard();
        self.read(|rows, _| {
            let view = rows.store.view();
            let source = RowSource {
                view: &view,
                prefix: rows.prefix,
                sessions: &self.shared.sessions,
                has_records: false,
                has_configurations: OnceCell::new(),
                first_error: RefCell::default(),
            };
            let result = read(&source);
            source.first_error.take().map_or(result, Err)
        })
    }
}

pub(super) fn to_partition_error(failure: QueryFailure) -> PartitionError {
    match failure {
        QueryFailure::Partition(error) => error,
        other => PartitionError::row("twin", other),
    }
}
