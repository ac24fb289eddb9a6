//! The retained messages of a new subscription.

use std::sync::Arc;

use roost_edge::{Edge, Refusal};
use roost_model::plain::Publish;
use tokio::sync::mpsc;

use crate::filter::Filter;
use crate::profile::Rights;
use crate::retained::RetainedScan;
use crate::subscription::{Cursors, SubscriptionOptions};
use crate::task::{self, Task};

/// Retained messages that are read ahead of the connection.
const READ_AHEAD: usize = 16;

type Item = Result<Box<Publish>, Refusal>;

/// A lazy scan of retained messages, started by the first call to [`Replay::next`].
#[derive(Debug)]
pub(super) struct Replay {
    pub(super) filter: Filter,
    pub(super) options: SubscriptionOptions,
    /// Rows from here on were written after the subscription, and reach it as live messages.
    ends: Cursors,
    reading: Option<(mpsc::Receiver<Item>, Task)>,
}

impl Replay {
    pub(super) fn new(filter: Filter, options: SubscriptionOptions, ends: Cursors) -> Self {
        Self {
            filter,
            options,
            ends,
            reading: None,
        }
    }

    /// Returns the next retained message, or `None` after the last. Cancel-safe.
    pub(super) async fn next(&mut self, edge: &Edge, rights: &Rights) -> Option<Item> {
        let (messages, _) = self.reading.get_or_insert_with(|| {
            let (sender, messages) = mpsc::channel(READ_AHEAD);
            let scan = RetainedScan::of_filters(edge.clone(), rights.restrict(&self.filter), None);
            (
                messages,
                task::spawn(edge.client(), read(scan, Arc::clone(&self.ends), sender)),
            )
        });
        messages.recv().await
    }
}

async fn read(mut scan: RetainedScan, ends: Cursors, sender: mpsc::Sender<Item>) {
    while let Some(retained) = scan.next().await.transpose() {
        let item = match retained {
            Ok(retained) => {
                let end = ends.get(usize::from(retained.partition.get()));
                if end.is_some_and(|end| retained.sequence >= *end) {
                    continue;
                }
                Ok(Box::new(retained.publish))
            }
            Err(refusal) => Err(refusal),
        };
        let has_failed = item.is_err();
        if sender.send(item).await.is_err() || has_failed {
            return;
        }
    }
}
