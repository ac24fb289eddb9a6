//! Sessions that the tables name and whose edges have yet to confirm them.
//!
//! A new leader knows sessions only from the tables. For each edge it notes the newest epoch, and then the epochs that
//! the edge confirms, so beginning to lead costs no list. After the grace period the rest are [checked, and detached if
//! they are lost](super::lost). The same happens when the link to an edge breaks.
//!
//! Nodes have a link each way, and one of the two may break alone. Then the leader has lost an edge, while the edge
//! sees no reason to confirm anything. So the leader prompts each reachable edge that it has not heard since.
//!
//! An edge may miss the grant of a session: the entry took too long, or the answer was lost with a link. So each grant
//! is checked once with its edge, after the edge's deadline.

use std::collections::{BTreeMap, BTreeSet, HashSet, VecDeque};
use std::time::Duration;

use roost_model::{ConnectionEpoch, Incarnation, NodeId};
use roost_partition::{EndedSession, SessionState};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::PartitionMessage;
use super::lost::{detach_if_lost, not_held};
use crate::ask;
use crate::leader::Leadership;
use crate::leader::ending::BATCH;
use crate::wire::session::{ATTACH_DEADLINE, CloseReason, ConfirmSessions, PromptConfirmation};

const PROMPT_DEADLINE: Duration = Duration::from_secs(1);
/// An edge learns of a grant within this time, or never.
const HEARD_AFTER: Duration = ATTACH_DEADLINE.saturating_add(Duration::from_secs(2));

/// Times are on the node's clock of punctual time: a node that was late itself gives nobody up for it.
#[derive(Debug)]
pub(super) struct UnconfirmedSessions {
    leadership: Leadership,
    rounds: Vec<Round>,
    /// Single sessions, and when they are checked: new ones, and those that their edge did not seem to hold.
    granted: VecDeque<(Instant, EndedSession)>,
    suspects: VecDeque<(Instant, EndedSession)>,
    /// Edges that have not named their sessions since they were lost. They may hold some that ended meanwhile.
    unheard: BTreeSet<NodeId>,
    /// The newest start of each edge that has confirmed.
    incarnations: BTreeMap<NodeId, Incarnation>,
    /// Checks that are under way. They end with the term.
    tasks: JoinSet<()>,
}

/// The sessions of one edge up to an epoch, which count as unconfirmed at a deadline.
#[derive(Debug)]
struct Round {
    edge: NodeId,
    newest: ConnectionEpoch,
    deadline: Instant,
    confirmed: HashSet<ConnectionEpoch>,
}

impl UnconfirmedSessions {
    /// Every session there is.
    pub(super) fn all(leadership: Leadership) -> UnconfirmedSessions {
        let edges = leadership.reader().session_nodes();
        let mut all = UnconfirmedSessions {
            leadership,
            rounds: Vec::new(),
            granted: VecDeque::new(),
            suspects: VecDeque::new(),
            unheard: BTreeSet::new(),
            incarnations: BTreeMap::new(),
            tasks: JoinSet::new(),
        };
        edges.into_iter().for_each(|edge| all.mark_edge(edge));
        all
    }

    fn now(&self) -> Instant {
        let (now, late) = (
            Instant::now(),
            self.leadership.context.cluster.lateness().total(),
        );
        now.checked_sub(late).unwrap_or(now)
    }

    fn deadline(&self) -> Instant {
        self.now() + self.leadership.context.timings.session_grace
    }

    /// Marks every session at an edge as unconfirmed.
    pub(super) fn mark_edge(&mut self, edge: NodeId) {
        self.unheard.insert(edge);
        self.rounds.push(Round {
            edge,
            newest: self.leadership.reader().last_epoch(),
            deadline: self.deadline(),
            confirmed: HashSet::new(),
        });
    }

    pub(super) fn mark(&mut self, sessions: Vec<EndedSession>) {
        let deadline = self.deadline();
        self.suspects
            .extend(sessions.into_iter().map(|session| (deadline, session)));
    }

    /// Remembers to ask for a session that has just been granted.
    pub(super) fn grant(&mut self, session: EndedSession) {
        self.granted.push_back((self.now() + HEARD_AFTER, session));
    }

    /// Confirms an edge's sessions. Returns for each why it is over, if it is. Sessions of an older incarnation of the
    /// edge end at once.
    pub(super) fn confirm(&mut self, request: &ConfirmSessions) -> Vec<Option<CloseReason>> {
        let (edge, incarnation) = (request.node, request.incarnation);
        if self.leadership.context.reaches(edge) {
            self.unheard.remove(&edge);
        }
        if self.incarnations.insert(edge, incarnation) != Some(incarnation) {
            self.check_where(edge, move |session| session.incarnation < incarnation);
        }
        for round in self.rounds.iter_mut().filter(|round| round.edge == edge) {
            round
                .confirmed
                .extend(request.sessions.iter().map(|(_, epoch)| *epoch));
        }
        let reader = self.leadership.reader();
        let verdicts =
            request
                .sessions
                .iter()
                .map(|(identity, epoch)| match reader.session_epoch(identity) {
                    Some(current) if current == *epoch => None,
                    Some(_) => Some(CloseReason::Superseded),
                    None => Some(CloseReason::Unreachable),
                });
        verdicts.collect()
    }

    /// Starts the checks that are due.
    pub(super) fn tick(&mut self) {
        while self.tasks.try_join_next().is_some() {}
        let now = self.now();
        for round in Vec::from_iter(self.rounds.extract_if(.., |round| round.deadline <= now)) {
            let Round {
                edge,
                newest,
                confirmed,
                ..
            } = round;
            self.check_where(edge, move |session| {
                session.epoch <= newest && !confirmed.contains(&session.epoch)
            });
        }
        for (edge, sessions) in take_due(&mut self.suspects, now) {
            self.tasks
                .spawn(detach_if_lost(self.leadership.clone(), edge, sessions));
        }
        for (edge, sessions) in take_due(&mut self.granted, now) {
            self.tasks
                .spawn(check_granted(self.leadership.clone(), edge, sessions));
        }
        for edge in self
            .unheard
            .iter()
            .filter(|edge| self.leadership.context.reaches(**edge))
        {
            self.tasks
                .spawn(prompt_confirmation(self.leadership.clone(), *edge));
        }
    }

    /// Detaches the sessions of an edge that meet a condition, unless the edge holds them.
    fn check_where(
        &mut self,
        edge: NodeId,
        wanted: impl Fn(&SessionState) -> bool + Send + 'static,
    ) {
        let leadership = self.leadership.clone();
        self.tasks.spawn(async move {
            let found = leadership.read(move |reader| {
                reader.session_names_where(|one| one.node == edge && wanted(one))
            });
            let found = found.await.unwrap_or_default();
            detach_if_lost(leadership, edge, found).await;
        });
    }
}

fn take_due(
    queue: &mut VecDeque<(Instant, EndedSession)>,
    now: Instant,
) -> BTreeMap<NodeId, Vec<EndedSession>> {
    let mut by_edge: BTreeMap<_, Vec<_>> = BTreeMap::new();
    while let Some((_, session)) = queue.pop_front_if(|(at, _)| *at <= now) {
        by_edge.entry(session.node).or_default().push(session);
    }
    by_edge
}

/// Prompts an edge to confirm its sessions. Best effort: the next tick repeats it.
async fn prompt_confirmation(leadership: Leadership, edge: NodeId) {
    let request = PromptConfirmation {
        partition: leadership.partition(),
    };
    if let Err(refused) = ask::node(&leadership.context, edge, request, PROMPT_DEADLINE).await {
        tracing::debug!(%edge, ?refused, "an edge was not asked for its sessions");
    }
}

/// Asks an edge whether it holds the sessions that it was granted. The others, and all without an answer, are checked
/// again after the grace period.
async fn check_granted(leadership: Leadership, edge: NodeId, granted: Vec<EndedSession>) {
    for batch in granted.chunks(BATCH) {
        let missing = not_held(&leadership, edge, batch).await;
        if let Some(session) = missing.iter().flatten().next() {
            let identity = &session.identity;
            tracing::info!(%identity, %edge, "an edge does not know of a session that it was granted");
        }
        leadership.cast(PartitionMessage::MarkUnconfirmed(
            missing.unwrap_or_else(|| batch.to_vec()),
        ));
    }
}
