//! The bounded queue between the threads that log and the one that writes.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

/// Lines other than audit lines are dropped while this many bytes are queued.
const DROP_LIMIT: usize = 2 << 20;
/// Requests that write audit lines are refused while this many bytes are queued.
const AUDIT_LIMIT: usize = 4 << 20;
/// The maximum size of a write, unless one line is longer. Pipe writes up to this size are atomic (`PIPE_BUF`).
const MAX_WRITE: usize = 4096;
/// How long a flush waits for the output.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);
/// The wait after a write has failed, as on a full disk.
const WRITE_BACKOFF: Duration = Duration::from_millis(100);

/// Whole lines in the order in which they were logged. They are removed only once they are written.
#[derive(Debug)]
pub(super) struct Queue {
    state: Mutex<State>,
    filled: Condvar,
    written: Condvar,
    /// Called when [`AUDIT_LIMIT`] is reached, and when there is room again.
    on_full: fn(bool),
}

#[derive(Debug, Default)]
struct State {
    bytes: VecDeque<u8>,
    /// Bytes that were written since the start.
    offset: u64,
    /// The offset at which a flush has timed out. Later flushes do not wait unless more has been written since.
    stuck_at: Option<u64>,
    dropped: u64,
    reported_drops: u64,
}

/// Puts each write, which is one line, into the queue.
#[derive(Debug)]
pub(super) struct LineWriter<'a> {
    queue: &'a Queue,
    is_audit: bool,
}

// === impl Queue ===

impl Queue {
    pub(super) fn new(on_full: fn(bool)) -> Self {
        Self {
            state: Mutex::default(),
            filled: Condvar::new(),
            written: Condvar::new(),
            on_full,
        }
    }

    pub(super) fn writer(&self, is_audit: bool) -> LineWriter<'_> {
        LineWriter {
            queue: self,
            is_audit,
        }
    }

    fn push(&self, line: &[u8], is_audit: bool) {
        let mut state = self.state.lock();
        let before = state.bytes.len();
        if !is_audit && before >= DROP_LIMIT {
            state.dropped += 1;
            return;
        }
        state.bytes.extend(line);
        self.notify_if_limit_crossed(before, state.bytes.len());
        drop(state);
        self.filled.notify_one();
    }

    /// Waits for lines and writes the oldest. Bytes that fail to be written stay in the queue.
    pub(super) fn write_next(&self, output: &mut impl Write) {
        let lines = {
            let mut state = self.state.lock();
            self.filled
                .wait_while(&mut state, |state| state.bytes.is_empty());
            state.oldest_lines()
        };
        let Ok(count @ 1..) = output.write(&lines) else {
            return std::thread::sleep(WRITE_BACKOFF);
        };
        let mut state = self.state.lock();
        let before = state.bytes.len();
        state.bytes.drain(..count);
        state.offset += count as u64;
        self.notify_if_limit_crossed(before, state.bytes.len());
        self.written.notify_all();
    }

    /// Called under the lock, so that the calls of `on_full` keep their order.
    fn notify_if_limit_crossed(&self, before: usize, now: usize) {
        if (before >= AUDIT_LIMIT) != (now >= AUDIT_LIMIT) {
            (self.on_full)(now >= AUDIT_LIMIT);
        }
    }

    /// Waits until the currently queued lines are written. Returns false on timeout.
    pub(super) fn flush(&self) -> bool {
        let deadline = Instant::now() + FLUSH_TIMEOUT;
        // A panic may come from code that holds the lock.
        let Some(mut state) = self.state.try_lock_until(deadline) else {
            return false;
        };
        let end = state.offset + state.bytes.len() as u64;
        if state.stuck_at != Some(state.offset) {
            self.written
                .wait_while_until(&mut state, |state| state.offset < end, deadline);
        }
        let is_written = state.offset >= end;
        state.stuck_at = (!is_written).then_some(state.offset);
        is_written
    }

    pub(super) fn unwritten(&self) -> Vec<u8> {
        self.state.lock().bytes.iter().copied().collect()
    }

    /// Returns the number of queued bytes.
    pub(super) fn len(&self) -> usize {
        self.state.lock().bytes.len()
    }

    pub(super) fn is_full(&self) -> bool {
        self.len() >= AUDIT_LIMIT
    }

    /// Returns the total number of dropped lines.
    pub(super) fn dropped(&self) -> u64 {
        self.state.lock().dropped
    }

    /// Returns the number of lines dropped since the last report, or `None` if there are none or the queue is still
    /// half full.
    pub(super) fn take_unreported_drops(&self) -> Option<u64> {
        let mut state = self.state.lock();
        let count = state.dropped - state.reported_drops;
        (count > 0 && state.bytes.len() < DROP_LIMIT / 2).then(|| {
            state.reported_drops = state.dropped;
            count
        })
    }
}

impl State {
    /// Returns the whole lines that fit into one write, or the first one if that is longer.
    fn oldest_lines(&self) -> Vec<u8> {
        let is_end = |byte: &u8| *byte == b'\n';
        let mut fitting = self.bytes.range(..self.bytes.len().min(MAX_WRITE));
        let last = fitting.rposition(is_end);
        let last = last.or_else(|| self.bytes.iter().position(is_end));
        let length = last.map_or(self.bytes.len(), |last| last + 1);
        self.bytes.range(..length).copied().collect()
    }
}

impl Write for LineWriter<'_> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.queue.push(line, self.is_audit);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::fs::OpenOptions;
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    fn drain(queue: &Queue) -> Vec<u8> {
        let mut output = Vec::new();
        while queue.len() > 0 {
            queue.write_next(&mut output);
        }
        output
    }

    #[test]
    fn a_full_queue_drops_and_counts_all_but_audit_lines() {
        static IS_FULL: AtomicBool = AtomicBool::new(false);
        let queue = Queue::new(|is_full| IS_FULL.store(is_full, Ordering::Relaxed));
        let line = |letter: &str| letter.repeat(1023) + "\n";
        for _ in 0..DROP_LIMIT / 1024 + 7 {
            queue.push(line("o").as_bytes(), false);
        }
        assert_eq!((queue.len(), queue.dropped()), (DROP_LIMIT, 7));
        assert_eq!(queue.take_unreported_drops(), None, "there is no room");
        let audited = (AUDIT_LIMIT - DROP_LIMIT) / 1024;
        for _ in 0..audited {
            assert!(!IS_FULL.load(Ordering::Relaxed));
            queue.push(line("a").as_bytes(), true);
        }
        assert!(IS_FULL.load(Ordering::Relaxed) && queue.is_full());
        queue.push(b"in flight\n", true);

        let expected = line("o").repeat(DROP_LIMIT / 1024) + &line("a").repeat(audited);
        assert!(drain(&queue) == (expected + "in flight\n").as_bytes());
        assert!(!IS_FULL.load(Ordering::Relaxed));
        assert_eq!(queue.take_unreported_drops(), Some(7));
        assert_eq!(queue.take_unreported_drops(), None);
    }

    #[test]
    fn a_write_never_splits_a_line() {
        let queue = Queue::new(|_| ());
        for length in [3000, 1000, 3000, 9000] {
            queue.push(("x".repeat(length - 1) + "\n").as_bytes(), false);
        }
        for expected in [4000, 3000, 9000] {
            let mut output = Vec::new();
            queue.write_next(&mut output);
            assert_eq!(output.len(), expected);
        }
    }

    #[test]
    fn lines_that_a_full_disk_refuses_are_written_later() {
        let queue = Queue::new(|_| ());
        queue.push(b"one\n", true);
        queue.write_next(&mut OpenOptions::new().write(true).open("/dev/full").unwrap());
        assert!(!queue.flush());
        assert_eq!(queue.unwritten(), b"one\n");
        assert_eq!(drain(&queue), b"one\n");
        assert!(queue.flush());
    }
}
