//! Buffers the devices of an import from when they are read until the hub has processed them.
//!
//! The hub receives one document per line, and reports by those line numbers. They differ from the file's, where a
//! device may span several lines or share one.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, stream};
use serde_json::{Map, Value, json};
use tokio::time::timeout;

use super::preview::Change;
use super::source::{End, Item, Piece, Source};

/// The approximate size of a body chunk.
const CHUNK_BYTES: usize = 256 << 10;
/// The limit on unprocessed bytes. On reaching it the request ends, so that the hub finishes them all.
const MAX_PENDING_BYTES: usize = 64 << 20;
/// A request ends when the input has been idle for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

/// A device that the hub has processed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Processed {
    /// The line number in the file.
    pub(super) line: u64,
    /// Why it failed, if it did.
    pub(super) error: Option<Map<String, Value>>,
    /// What it would change, in a dry run.
    pub(super) change: Option<Box<Change>>,
}

/// Supplies devices to successive requests until all are processed.
#[derive(Debug)]
pub(super) struct Feed {
    source: tokio::sync::Mutex<Source>,
    pending: Mutex<Pending>,
}

#[derive(Debug)]
struct Pending {
    /// The hub's line number, from 1, of the first unprocessed entry.
    first: u64,
    entries: VecDeque<Entry>,
    bytes: usize,
    end: Option<End>,
    /// The position in the file at which to resume when everything that was read is done.
    next_line: u64,
}

#[derive(Debug)]
struct Entry {
    item: Item,
    /// The error that the hub reported.
    error: Option<Map<String, Value>>,
    change: Option<Box<Change>>,
}

impl Feed {
    pub(super) fn new(source: Source, first_line: u64) -> Self {
        let pending = Pending {
            first: 1,
            entries: VecDeque::new(),
            bytes: 0,
            end: None,
            next_line: first_line,
        };
        Self {
            source: source.into(),
            pending: pending.into(),
        }
    }

    fn pending(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until there is something to send. Returns `Some` if the input has ended and nothing is pending.
    pub(super) async fn ready(&self) -> Option<End> {
        loop {
            {
                let pending = self.pending();
                if !pending.entries.is_empty() {
                    return None;
                }
                if let Some(end) = &pending.end {
                    return Some(end.clone());
                }
            }
            let mut source = self.source.lock().await;
            let piece = source.next().await;
            self.pending().push_piece(piece);
        }
    }

    /// Returns whether the unprocessed entries are rows of a table.
    pub(super) fn has_rows(&self) -> bool {
        self.pending().entries.iter().any(|entry| entry.item.is_row)
    }

    /// Returns the first line number and the body of a request. The body starts by resending unprocessed entries.
    pub(super) fn body(
        self: &Arc<Self>,
    ) -> (
        u64,
        impl Stream<Item = io::Result<Bytes>> + Send + 'static + use<>,
    ) {
        let feed = Arc::clone(self);
        let first = self.pending().first;
        let body = stream::unfold(first, move |next| {
            let feed = Arc::clone(&feed);
            async move {
                let (chunk, next) = feed.chunk(next).await?;
                Some((Ok(chunk), next))
            }
        });
        (first, body)
    }

    /// Returns a chunk of lines starting at `next`, and the following line number.
    async fn chunk(&self, next: u64) -> Option<(Bytes, u64)> {
        loop {
            {
                let pending = self.pending();
                if let Some(chunk) = pending.chunk(next) {
                    return Some(chunk);
                }
                if pending.end.is_some() || pending.bytes >= MAX_PENDING_BYTES {
                    return None;
                }
            }
            let mut source = self.source.lock().await;
            // An abandoned earlier request may have read more while this one waited for the lock.
            if self.pending().chunk(next).is_none() {
                let piece = timeout(IDLE_TIMEOUT, source.next()).await.ok()?;
                self.pending().push_piece(piece);
            }
        }
    }

    /// Records the hub's error for a line.
    pub(super) fn record_error(&self, number: u64, error: Map<String, Value>) {
        if let Some(entry) = self.pending().entry(number) {
            entry.error = Some(error);
        }
    }

    /// Records what a line of a dry run would change.
    pub(super) fn record_change(&self, number: u64, change: Change) {
        if let Some(entry) = self.pending().entry(number) {
            entry.change = Some(Box::new(change));
        }
    }

    /// Clears the reports about unprocessed entries, which are resent after a broken connection.
    pub(super) fn clear_reports(&self) {
        for entry in &mut self.pending().entries {
            entry.error = None;
            entry.change = None;
        }
    }

    /// Removes and returns the entries up to and including line `number`.
    pub(super) fn confirm(&self, number: u64) -> Vec<Processed> {
        let mut pending = self.pending();
        let mut done = Vec::new();
        while pending.first <= number
            && let Some(Entry {
                item,
                error,
                change,
            }) = pending.entries.pop_front()
        {
            pending.first += 1;
            pending.bytes = pending.bytes.saturating_sub(size(&item));
            let fault = item.document.err().map(|fault| {
                let code = ("errorCode".to_owned(), json!("ArgumentInvalid"));
                let status = fault.within_line();
                Map::from_iter([code, ("errorStatus".to_owned(), json!(status))])
            });
            done.push(Processed {
                line: item.line,
                error: error.or(fault),
                change,
            });
        }
        done
    }

    /// Returns the line of the file at which to resume.
    pub(super) fn line(&self) -> u64 {
        let pending = self.pending();
        let first = pending.entries.front();
        first.map_or(pending.next_line, |entry| entry.item.line)
    }
}

impl Pending {
    fn entry(&mut self, number: u64) -> Option<&mut Entry> {
        let index = usize::try_from(number.checked_sub(self.first)?).ok()?;
        self.entries.get_mut(index)
    }

    fn push_piece(&mut self, piece: Piece) {
        match piece {
            // An abandoned request and its successor may both wait for the source, which reports its end only once.
            Piece::End(end) => self.end = self.end.take().or(Some(end)),
            Piece::Items(items) => {
                self.next_line = items.last().map_or(self.next_line, |item| item.line + 1);
                self.bytes += items.iter().map(size).sum::<usize>();
                let entries = items.into_iter().map(|item| Entry {
                    item,
                    error: None,
                    change: None,
                });
                self.entries.extend(entries);
            }
        }
    }

    fn chunk(&self, next: u64) -> Option<(Bytes, u64)> {
        let from = usize::try_from(next.saturating_sub(self.first)).ok()?;
        let mut text = Vec::new();
        let mut number = next.max(self.first);
        for entry in self.entries.range(from.min(self.entries.len())..) {
            // An invalid document becomes an empty line, which the hub skips.
            if let Ok(document) = &entry.item.document {
                text.extend_from_slice(document.as_bytes());
            }
            text.push(b'\n');
            number += 1;
            if text.len() >= CHUNK_BYTES {
                break;
            }
        }
        (!text.is_empty()).then(|| (text.into(), number))
    }
}

fn size(item: &Item) -> usize {
    item.document.as_ref().map_or(0, String::len) + size_of::<Entry>()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use futures::StreamExt;

    use super::*;

    async fn text(feed: &Arc<Feed>) -> (u64, String) {
        let (first, body) = feed.body();
        let chunks: Vec<_> = body.collect().await;
        let bytes: Vec<u8> = chunks.into_iter().flat_map(Result::unwrap).collect();
        (first, String::from_utf8(bytes).unwrap())
    }

    fn feed(path: &Path, content: &str) -> Arc<Feed> {
        std::fs::write(path, content).unwrap();
        Arc::new(Feed::new(Source::open(path, 1, None).unwrap(), 1))
    }

    #[tokio::test]
    async fn unprocessed_lines_are_resent() {
        let folder = tempfile::tempdir().unwrap();
        let content = "[{\"id\":\"a\"},\n\n{\"id\":\n\"b\"},{'c'},\n{\"id\":\"d\"}]";
        let feed = feed(&folder.path().join("devices"), content);
        assert_eq!(feed.ready().await, None);
        let whole = "{\"id\":\"a\"}\n{\"id\": \"b\"}\n\n{\"id\":\"d\"}\n".to_owned();
        assert_eq!(text(&feed).await, (1, whole));
        let error = Map::from_iter([("errorCode".to_owned(), json!("X"))]);
        feed.record_error(1, error.clone());
        let done = feed.confirm(1);
        assert_eq!((done[0].line, &done[0].error), (1, &Some(error)));
        assert_eq!((feed.line(), feed.ready().await), (3, None));
        let rest = "{\"id\": \"b\"}\n\n{\"id\":\"d\"}\n".to_owned();
        assert_eq!(text(&feed).await, (2, rest));

        let done = feed.confirm(9);
        let lines: Vec<u64> = done.iter().map(|done| done.line).collect();
        assert_eq!(lines, [3, 4, 5]);
        let fault = done[1].error.as_ref().unwrap();
        assert!(
            fault["errorStatus"]
                .as_str()
                .unwrap()
                .contains("key must be a string"),
            "{fault:?}"
        );
        assert!(done[0].error.is_none() && feed.ready().await.is_some());
    }

    #[tokio::test]
    async fn the_end_of_the_file_is_no_error_when_two_requests_wait_for_it() {
        let folder = tempfile::tempdir().unwrap();
        let feed = feed(&folder.path().join("devices"), "");
        let source = feed.source.lock().await;
        let (abandoned, next, ()) = tokio::join!(text(&feed), text(&feed), async { drop(source) });
        assert_eq!(abandoned, next);
        assert_eq!(feed.ready().await.unwrap().read_error, None);
    }

    #[tokio::test]
    async fn errors_of_a_broken_connection_are_forgotten() {
        let folder = tempfile::tempdir().unwrap();
        let feed = feed(&folder.path().join("devices"), "{\"id\":\"a\"}");
        assert_eq!(feed.ready().await, None);
        feed.record_error(1, Map::new());
        feed.record_error(7, Map::new());
        feed.clear_reports();
        assert_eq!(
            feed.confirm(1),
            [Processed {
                line: 1,
                error: None,
                change: None
            }]
        );
    }
}
