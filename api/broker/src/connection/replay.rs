//! The retained messages of new subscriptions. They are sent filter by filter, but one scan reads them for all filters
//! that are waiting.

use std::collections::VecDeque;
use std::sync::Arc;

use roost_edge::{Edge, Refusal};
use tokio::sync::mpsc;

use crate::filter::Filter;
use crate::kept::KeptReplay;
use crate::message::size_of_publish;
use crate::profile::Rights;
use crate::retained::{RetainedMessage, RetainedScan, ranges_of};
use crate::subscription::{Cursors, SubscriptionOptions, is_before};
use crate::task::{self, Task, yield_periodically};

/// The scan passes on its messages when they reach this size, which spares a wakeup of the connection for each.
const CHUNK_BYTES: usize = 32 << 10;

/// Messages, each with the number of its replay within the scan.
type Chunk = VecDeque<(usize, RetainedMessage)>;

/// The retained messages of one filter that are still to be sent.
#[derive(Debug)]
pub(super) struct Replay {
    pub(super) filter: Filter,
    pub(super) options: SubscriptionOptions,
    /// Each partition's end offset at the time of the subscription. Messages retained later are delivered as live
    /// messages.
    pub(super) ends: Cursors,
    /// The topic that was sent last.
    pub(super) after: Option<String>,
    /// Whether all events before `ends` have been sent.
    pub(super) is_due: bool,
    /// Only the first replay of the queue has the scan, and passes it on when it ends.
    reading: Option<Box<Reading>>,
}

/// A running scan for the first `count - current` replays of the queue.
#[derive(Debug)]
struct Reading {
    current: usize,
    count: usize,
    chunk: Chunk,
    /// Whether `chunk` is the last one.
    is_complete: bool,
    chunks: mpsc::Receiver<Result<(Chunk, bool), Refusal>>,
    _task: Task,
}

impl Replay {
    pub(super) fn new(filter: Filter, options: SubscriptionOptions, ends: Cursors) -> Self {
        Self {
            filter,
            options,
            ends,
            after: None,
            is_due: false,
            reading: None,
        }
    }
}

impl Reading {
    fn start(replays: &VecDeque<Replay>, edge: &Edge, rights: &Arc<Rights>) -> Box<Self> {
        let filters = replays.iter().map(|replay| replay.filter.clone()).collect();
        let after = replays.front().and_then(|first| first.after.clone());
        let scan = scan_of(edge.clone(), Arc::clone(rights), filters, after);
        let (sender, chunks) = mpsc::channel(1);
        Box::new(Self {
            current: 0,
            count: replays.len(),
            chunk: Chunk::new(),
            is_complete: false,
            chunks,
            _task: task::spawn(edge.client(), read(scan, sender)),
        })
    }

    /// Returns whether the current replay's next message, or its end, is known.
    fn is_ready(&self) -> bool {
        self.is_complete || !self.chunk.is_empty()
    }
}

/// Resolves when [`pop`] can make progress. Starts the scan if none is running. Cancel-safe.
pub(super) async fn wait(
    replays: &mut VecDeque<Replay>,
    edge: &Edge,
    rights: &Arc<Rights>,
) -> Result<(), Refusal> {
    let is_idle = replays.front().is_some_and(|first| first.reading.is_none());
    let started = is_idle.then(|| Reading::start(replays, edge, rights));
    let Some(first) = replays.front_mut() else {
        return Ok(());
    };
    first.reading = first.reading.take().or(started);
    if let Some(reading) = first.reading.as_mut().filter(|reading| !reading.is_ready()) {
        let received = reading.chunks.recv().await;
        (reading.chunk, reading.is_complete) = received.ok_or_else(task::stopping)??;
    }
    Ok(())
}

/// Returns the next message that is due and has been read, with the options of its subscription. Removes the replays
/// that have ended.
pub(super) fn pop(
    replays: &mut VecDeque<Replay>,
) -> Option<(RetainedMessage, SubscriptionOptions)> {
    loop {
        let first = replays.front_mut().filter(|first| first.is_due)?;
        let reading = first.reading.as_mut().filter(|it| it.is_ready())?;
        let head = reading.chunk.front();
        if head.is_some_and(|(number, _)| *number == reading.current) {
            let (_, message) = reading.chunk.pop_front()?;
            let topic = &message.publish.topic;
            if is_before(&first.ends, message.partition, message.sequence)
                && Some(topic) > first.after.as_ref()
            {
                first.after = Some(topic.clone());
                return Some((message, first.options));
            }
            continue;
        }
        reading.current += 1;
        let ended = replays.pop_front()?;
        match replays.front_mut() {
            Some(next) => {
                next.is_due = next.ends == ended.ends;
                next.reading = ended.reading.filter(|it| it.current < it.count);
            }
            None => replays.shrink_to_fit(),
        }
    }
}

/// Removes the replays that do not satisfy `keep`. The scan then begins again, after the topic that was sent last.
pub(super) fn retain(replays: &mut VecDeque<Replay>, keep: impl FnMut(&Replay) -> bool) {
    let count = replays.len();
    replays.retain(keep);
    if replays.len() < count
        && let Some(first) = replays.front_mut()
    {
        first.reading = None;
    }
}

/// Returns the replay state to store in a kept session. Replays with QoS 0 are omitted.
pub(super) fn to_kept(replays: &VecDeque<Replay>) -> Vec<KeptReplay> {
    let mut previous = None::<&Cursors>;
    let mut kept = Vec::new();
    for replay in replays.iter().filter(|replay| replay.options.qos > 0) {
        let is_repeated = previous == Some(&replay.ends);
        previous = Some(&replay.ends);
        kept.push(KeptReplay {
            filter: replay.filter.to_string(),
            ends: if is_repeated {
                Vec::new()
            } else {
                replay.ends.to_vec()
            },
            after: replay.after.clone(),
        });
    }
    kept
}

/// Returns a scan of the allowed parts of `filters`, and for each of its ranges the number of its filter. The first
/// filter begins after the topic `after`.
async fn scan_of(
    edge: Edge,
    rights: Arc<Rights>,
    filters: Vec<Filter>,
    after: Option<String>,
) -> (RetainedScan, Vec<usize>) {
    let mut ranges = Vec::new();
    let mut owners = Vec::new();
    for (number, filter) in filters.iter().enumerate() {
        yield_periodically(number).await;
        ranges.extend(ranges_of(rights.restrict(filter)));
        owners.resize(ranges.len(), number);
    }
    let after = after.filter(|_| owners.first() == Some(&0));
    (RetainedScan::of_ranges(edge, ranges, after), owners)
}

/// Sends the messages of a scan in chunks, each with whether it is the last.
async fn read(
    scan: impl Future<Output = (RetainedScan, Vec<usize>)>,
    sender: mpsc::Sender<Result<(Chunk, bool), Refusal>>,
) {
    let (mut scan, owners) = scan.await;
    while let Ok(permit) = sender.reserve().await {
        let chunk = read_chunk(&mut scan, &owners).await;
        let has_more = matches!(chunk, Ok((_, false)));
        permit.send(chunk);
        if !has_more {
            return;
        }
    }
}

async fn read_chunk(scan: &mut RetainedScan, owners: &[usize]) -> Result<(Chunk, bool), Refusal> {
    let mut chunk = Chunk::new();
    let mut bytes = 0;
    while bytes < CHUNK_BYTES {
        let Some((range, message)) = scan.next_with_range().await? else {
            return Ok((chunk, true));
        };
        bytes += size_of_publish(&message.publish);
        chunk.push_back((owners[range], message));
    }
    Ok((chunk, false))
}
