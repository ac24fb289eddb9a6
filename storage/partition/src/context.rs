//! The state that operations work on while entries are applied.

mod alarms;
mod announcements;
mod configurations;
mod entries;
mod events;
mod feedback;
mod handovers;
mod identities;
mod indexes;
mod jobs;
mod last_message;
pub(crate) mod queue;
mod retained;
mod site;
mod twins;
mod wills;

use std::sync::Arc;

use bytes::BytesMut;
use parking_lot::RwLock;
use roost_model::{Identity, SequenceNumber, Timestamp};

use crate::change_feed::Change;
use crate::desired_change_buffer::BufferedChange;
use crate::error::PartitionError;
use crate::hub_events::HubEvents;
use crate::index::Catalog;
use crate::metrics::Tally;
use crate::rejection::{OperationError, Rejection};
use crate::rules::ApplyRules;
use crate::sessions::Sessions;
use crate::settings::Cadence;
use crate::shared::Shared;
use crate::table::mark::Mark;
use crate::table::partition_row::PartitionRow;
use crate::table::rows::Rows;
use crate::table::site::SiteMode;
use crate::table::tail::TailWriter;
use crate::table::window::OpenWindow;
use crate::transaction::Transaction;

/// The state of one apply call. Each operation sees the writes of earlier ones.
#[derive(Debug)]
pub(crate) struct Context<'a> {
    /// The time at which the leader proposed the current log entry.
    pub(crate) at: Timestamp,
    /// The rules of the current log entry's level.
    pub(crate) rules: ApplyRules,
    /// The current log entry's settings for the events that the hub itself emits.
    pub(crate) hub: Option<HubEvents>,
    pub(crate) row: PartitionRow,
    pub(crate) site: SiteMode,
    /// Whether [`Context::start_recording_handovers`] is known to have nothing to do.
    pub(crate) has_handovers_since: bool,
    pub(crate) tx: Transaction<'a>,
    pub(crate) sessions: &'a RwLock<Sessions>,
    open_window: &'a RwLock<OpenWindow>,
    pub(crate) tally: Tally,
    pub(crate) catalog: Arc<Catalog>,
    /// Changes of desired properties for subscribed devices.
    pub(crate) desired_changes: Vec<BufferedChange>,
    /// Changes to publish to the open change feeds.
    pub(crate) changes: Vec<(Identity, Change)>,
    cadence: Cadence,
    pub(crate) tail: TailWriter<'a>,
    /// The marks that this apply call has not yet written. A mark records the stream's size at a sequence number.
    new_marks: Vec<Mark>,
    /// The hub's own events, encoded and buffered until [`Context::store_announcements`] stores them.
    announced: BytesMut,
    announced_count: u32,
}

/// The reason why an operation did not complete.
#[derive(Debug)]
pub(crate) enum Stop {
    /// Rejected deterministically, without side effects.
    Rejected(OperationError),
    /// A fatal error for this replica.
    Failed(PartitionError),
}

impl<'a> Context<'a> {
    pub(crate) fn new(
        row: PartitionRow,
        site: SiteMode,
        rows: &'a Rows,
        shared: &'a Shared,
        catalog: Arc<Catalog>,
        cadence: Cadence,
    ) -> Self {
        Self {
            at: Timestamp::NEVER,
            rules: ApplyRules::FLOOR,
            hub: None,
            row,
            site,
            has_handovers_since: false,
            tx: Transaction::new(rows),
            sessions: &shared.sessions,
            open_window: &shared.open_window,
            tally: Tally::default(),
            catalog,
            desired_changes: Vec::new(),
            changes: Vec::new(),
            cadence,
            tail: TailWriter::new(rows, shared.tail()),
            new_marks: Vec::new(),
            announced: BytesMut::new(),
            announced_count: 0,
        }
    }

    /// Returns the sequence number that the next event gets, after those that the hub has yet to store.
    pub(crate) fn next_event(&self) -> SequenceNumber {
        SequenceNumber(self.row.next.get() + u64::from(self.announced_count))
    }

    /// Records a twin or identity change for the change feeds.
    pub(crate) fn record_change(&mut self, identity: &Identity) {
        self.changes.push((identity.clone(), Change::Document));
    }

    /// Records that an identity has connected or subscribed.
    pub(crate) fn record_session_change(&mut self, identity: &Identity) {
        self.changes.push((identity.clone(), Change::Session));
    }
}

impl From<OperationError> for Stop {
    fn from(error: OperationError) -> Self {
        Self::Rejected(error)
    }
}

impl From<Rejection> for Stop {
    fn from(rejection: Rejection) -> Self {
        Self::Rejected(rejection.into())
    }
}

impl<E: Into<PartitionError>> From<E> for Stop {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}
