//! The totally ordered history of a run: calls, their outcomes, and faults.
//!
//! Two runs of a seed must print the same history, byte for byte.

mod call;

use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use roost_model::{HubId, NodeId};

use super::clock::WorldTime;
use super::site::Site;
pub use call::{Access, Call, End, Outcome, Register, Value};

/// The history of one hub. The first hub's history also includes cluster-wide operations. Cheap to clone.
#[derive(Debug, Clone)]
pub struct History {
    time: WorldTime,
    /// Whether every line is printed at once.
    echo: bool,
    /// The prefix of every printed line. It names the hub or the site, and is empty for the first hub of a single site.
    prefix: Arc<str>,
    /// The site of the calls that this handle records, if the hub has two.
    site: Option<Site>,
    inner: Arc<Mutex<Inner>>,
}

#[derive(Debug, Default)]
struct Inner {
    /// A logical clock, incremented for every record.
    moment: u64,
    records: Vec<Record>,
}

/// An entry of the history: an [`Operation`] with its site, or a write that only a hub with two sites gets.
#[derive(Debug, Clone)]
pub(super) struct Record {
    /// The site at which the client acted, if the hub has two.
    pub(super) site: Option<Site>,
    node: NodeId,
    pub(super) action: Action,
    invoked: u64,
    pub(super) returned: Option<u64>,
    pub(super) asked_at: u64,
    pub(super) answered_at: u64,
    pub(super) outcome: Outcome,
}

/// What a client asks for. [`Call`] is public and exhaustive, so it cannot gain variants.
#[derive(Debug, Clone)]
pub(super) enum Action {
    Call(Call),
    /// An operator creates a consumer group.
    CreateGroup {
        group: String,
    },
    /// A leader proposes a consumer group's first checkpoint, whatever the role of its site is.
    SetCheckpoint {
        group: String,
    },
}

/// A client's call and its outcome.
#[derive(Debug, Clone)]
pub struct Operation {
    /// The node at which the client made the call.
    pub node: NodeId,
    pub call: Call,
    /// The logical time of the request.
    pub invoked: u64,
    /// The logical time of the response, if any.
    pub returned: Option<u64>,
    /// The simulated time of the request, in milliseconds.
    pub asked_at: u64,
    /// The simulated time of the response in milliseconds, or `u64::MAX` if there was none.
    pub answered_at: u64,
    /// The outcome that the client saw.
    pub outcome: Outcome,
}

/// A pending operation. If it is dropped, its outcome stays unknown.
#[derive(Debug)]
pub struct Open {
    history: History,
    number: usize,
}

// === impl History ===

impl History {
    pub(super) fn new(time: WorldTime, echo: bool) -> History {
        let inner = Arc::default();
        History {
            time,
            echo,
            prefix: Arc::default(),
            site: None,
            inner,
        }
    }

    /// Returns an empty history for another hub in the same simulation.
    pub(super) fn for_hub(&self, hub: HubId) -> History {
        History {
            prefix: format!("[hub {hub}] ").into(),
            ..History::new(self.time.clone(), self.echo)
        }
    }

    /// Returns a handle to the same history that records the calls at one site.
    pub(super) fn for_site(&self, site: Site) -> History {
        History {
            prefix: format!("[{site}] ").into(),
            site: Some(site),
            ..self.clone()
        }
    }

    pub(super) fn site(&self) -> Option<Site> {
        self.site
    }

    pub(super) fn time(&self) -> &WorldTime {
        &self.time
    }

    /// Records a note, such as an injected fault.
    pub fn note(&self, text: impl fmt::Display) {
        self.write(&mut self.inner.lock(), format_args!("{text}"));
    }

    /// Records the start of a call.
    pub fn begin(&self, node: NodeId, call: Call) -> Open {
        self.begin_action(node, Action::Call(call))
    }

    /// Records the start of an action.
    pub(super) fn begin_action(&self, node: NodeId, action: Action) -> Open {
        let mut inner = self.inner.lock();
        let number = inner.records.len();
        self.write(&mut inner, format_args!("n{node} #{number} {action}"));
        let invoked = inner.moment;
        inner.records.push(Record {
            site: self.site,
            node,
            action,
            invoked,
            returned: None,
            asked_at: self.time.now(),
            answered_at: u64::MAX,
            outcome: Outcome::Unknown,
        });
        Open {
            history: self.clone(),
            number,
        }
    }

    /// Returns all operations, ordered by start time.
    pub fn operations(&self) -> Vec<Operation> {
        let inner = self.inner.lock();
        inner.records.iter().filter_map(Record::operation).collect()
    }

    /// Returns all records, ordered by start time.
    pub(super) fn records(&self) -> Vec<Record> {
        self.inner.lock().records.clone()
    }

    fn write(&self, inner: &mut Inner, line: fmt::Arguments<'_>) {
        inner.moment += 1;
        if self.echo {
            println!("{:>6} {}{line}", self.time.now(), self.prefix);
        }
    }
}

// === impl Operation ===

impl Operation {
    /// Returns the result if the operation is known to have succeeded.
    pub fn value(&self) -> Option<&Value> {
        match &self.outcome {
            Outcome::Done(value) => Some(value),
            Outcome::Refused(_) | Outcome::Unknown => None,
        }
    }

    /// Returns whether this operation ended before `other` began.
    pub fn precedes(&self, other: &Operation) -> bool {
        self.returned
            .is_some_and(|returned| returned < other.invoked)
    }
}

// === impl Record ===

impl Record {
    /// Returns the record as an operation, if its action is a [`Call`].
    pub(super) fn operation(&self) -> Option<Operation> {
        Some(Operation {
            node: self.node,
            call: self.call()?.clone(),
            invoked: self.invoked,
            returned: self.returned,
            asked_at: self.asked_at,
            answered_at: self.answered_at,
            outcome: self.outcome.clone(),
        })
    }

    pub(super) fn call(&self) -> Option<&Call> {
        match &self.action {
            Action::Call(call) => Some(call),
            Action::CreateGroup { .. } | Action::SetCheckpoint { .. } => None,
        }
    }

    /// Returns the result if the action is known to have succeeded.
    pub(super) fn value(&self) -> Option<&Value> {
        match &self.outcome {
            Outcome::Done(value) => Some(value),
            Outcome::Refused(_) | Outcome::Unknown => None,
        }
    }

    /// Returns whether the action changed stored state, and the client was told so.
    pub(super) fn is_acknowledged_write(&self) -> bool {
        let is_write = match &self.action {
            Action::Call(call) => matches!(
                call,
                Call::Attach { .. }
                    | Call::Send { .. }
                    | Call::Write { .. }
                    | Call::Admit { .. }
                    | Call::Enqueue { .. }
                    | Call::Complete { .. }
                    | Call::CompleteFeedback { .. }
            ),
            Action::CreateGroup { .. } | Action::SetCheckpoint { .. } => true,
        };
        is_write && self.value().is_some()
    }

    /// Returns whether this action ended before `other` began.
    pub(super) fn precedes(&self, other: &Record) -> bool {
        self.returned
            .is_some_and(|returned| returned < other.invoked)
    }
}

// === impl Action ===

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Call(call) => write!(f, "{call}"),
            Action::CreateGroup { group } => write!(f, "create consumer group {group}"),
            Action::SetCheckpoint { group } => write!(f, "set the checkpoint of {group}"),
        }
    }
}

// === impl Open ===

impl Open {
    /// Records the outcome that the client received.
    pub fn end(self, outcome: Outcome) {
        let mut inner = self.history.inner.lock();
        let number = self.number;
        self.history
            .write(&mut inner, format_args!("   #{number} = {outcome}"));
        let moment = inner.moment;
        if let Some(record) = inner.records.get_mut(number) {
            record.returned = Some(moment);
            record.answered_at = self.history.time.now();
            record.outcome = outcome;
        }
    }
}
