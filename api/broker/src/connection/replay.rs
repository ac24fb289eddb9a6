//! The retained messages of a new subscription.

use std::collections::VecDeque;
use std::sync::Arc;

use roost_edge::{Edge, Refusal};
use tokio::sync::mpsc;

use crate::filter::Filter;
use crate::kept::KeptReplay;
use crate::message::take_tags;
use crate::profile::Rights;
use crate::retained::{RetainedMessage, RetainedScan};
use crate::subscription::{Cursors, SubscriptionOptions, is_before};
use crate::task::{self, Task};

/// The number of retained messages that are read ahead of the connection.
const READ_AHEAD: usize = 4;

type Item = Result<Box<RetainedMessage>, Refusal>;

/// A lazy scan of retained messages.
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
    reading: Option<(mpsc::Receiver<Item>, Task)>,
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

    /// Returns the next retained message, or `None` after the last. Cancel-safe.
    pub(super) async fn next(&mut self, edge: &Edge, rights: &Rights) -> Option<Item> {
        self.start(edge, rights).recv().await
    }

    /// Starts the scan, unless it is running.
    pub(super) fn start(&mut self, edge: &Edge, rights: &Rights) -> &mut mpsc::Receiver<Item> {
        let (messages, _) = self.reading.get_or_insert_with(|| {
            let (sender, messages) = mpsc::channel(READ_AHEAD);
            let scan = RetainedScan::of_filters(edge.clone(), rights.restrict(&self.filter), None);
            (
                messages,
                task::spawn(
                    edge.client(),
                    read(scan, Arc::clone(&self.ends), self.after.clone(), sender),
                ),
            )
        });
        messages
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

async fn read(
    mut scan: RetainedScan,
    ends: Cursors,
    after: Option<String>,
    sender: mpsc::Sender<Item>,
) {
    while let Some(retained) = scan.next().await.transpose() {
        let item = match retained {
            Ok(mut retained) => {
                if !is_before(&ends, retained.partition, retained.sequence)
                    || Some(&retained.publish.topic) <= after.as_ref()
                {
                    continue;
                }
                take_tags(&mut retained.publish);
                Ok(Box::new(retained))
            }
            Err(refusal) => Err(refusal),
        };
        let has_failed = item.is_err();
        if sender.send(item).await.is_err() || has_failed {
            return;
        }
    }
}
