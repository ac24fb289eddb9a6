//! Runs reads concurrently and yields their results in order, so that a store's latency is not paid for each of them.

use std::collections::VecDeque;
use std::io;
use std::iter::Peekable;
use std::panic::resume_unwind;
use std::thread::{self, JoinHandle};

/// The maximum number of reads that are running or waiting to be consumed.
const MAX_READS: usize = 64;
/// The maximum total size of those reads.
const MAX_BYTES: u64 = 32 << 20;

/// An iterator over the results of blocking reads, each of which runs on its own thread.
///
/// Nothing is read before the first call of `next`. Dropping the iterator waits for the reads that have started.
pub(super) struct ReadAhead<T, E> {
    waiting: Peekable<Box<dyn Iterator<Item = Job<T, E>>>>,
    started: VecDeque<Started<T, E>>,
    started_bytes: u64,
}

struct Job<T, E> {
    bytes: u64,
    read: Box<dyn FnOnce() -> Result<T, E> + Send>,
}

struct Started<T, E> {
    bytes: u64,
    thread: io::Result<JoinHandle<Result<T, E>>>,
}

impl<T: 'static, E: 'static> ReadAhead<T, E> {
    /// Takes the size in bytes of each result, and the function that reads it.
    pub(super) fn new<R>(reads: impl Iterator<Item = (u64, R)> + 'static) -> Self
    where
        R: FnOnce() -> Result<T, E> + Send + 'static,
    {
        let jobs: Box<dyn Iterator<Item = Job<T, E>>> = Box::new(reads.map(|(bytes, read)| Job {
            bytes,
            read: Box::new(read),
        }));
        Self {
            waiting: jobs.peekable(),
            started: VecDeque::new(),
            started_bytes: 0,
        }
    }
}

impl<T: Send + 'static, E: From<io::Error> + Send + 'static> Iterator for ReadAhead<T, E> {
    type Item = Result<T, E>;

    fn next(&mut self) -> Option<Self::Item> {
        while self.started.len() < MAX_READS
            && let Some(Job { bytes, read }) = self.waiting.next_if(|job| {
                self.started.is_empty() || self.started_bytes + job.bytes <= MAX_BYTES
            })
        {
            let thread = thread::Builder::new().spawn(read);
            self.started_bytes += bytes;
            self.started.push_back(Started { bytes, thread });
        }
        let oldest = self.started.pop_front()?;
        self.started_bytes -= oldest.bytes;
        Some(match oldest.thread {
            Ok(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
            Err(error) => Err(error.into()),
        })
    }
}

impl<T, E> Drop for ReadAhead<T, E> {
    fn drop(&mut self) {
        // A request to a bucket must not outlive the runtime that drives it.
        for thread in self.started.drain(..).flat_map(|read| read.thread) {
            drop(thread.join());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::{Arc, Barrier};

    use super::*;

    #[test]
    fn reads_run_concurrently_and_are_yielded_in_order() {
        let barrier = Arc::new(Barrier::new(MAX_READS));
        let reads = (0..MAX_READS).map(move |number| {
            let barrier = Arc::clone(&barrier);
            (1, move || {
                barrier.wait();
                io::Result::Ok(number)
            })
        });
        assert!(ReadAhead::new(reads).flatten().eq(0..MAX_READS));
    }

    #[test]
    fn the_number_and_the_size_of_early_reads_are_bounded() {
        for (bytes, expected) in [(1, MAX_READS), (MAX_BYTES / 4, 4), (MAX_BYTES + 1, 1)] {
            let count = Arc::new(AtomicUsize::new(0));
            let reads = std::iter::repeat_n(Arc::clone(&count), 1000).map(move |count| {
                (bytes, move || {
                    io::Result::Ok(count.fetch_add(1, Ordering::Relaxed))
                })
            });
            ReadAhead::new(reads).next().unwrap().unwrap();
            assert_eq!(count.load(Ordering::Relaxed), expected);
        }
    }
}
