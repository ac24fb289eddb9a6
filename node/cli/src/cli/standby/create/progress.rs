//! Shows how many events are copied, and the time left.

use std::io::IsTerminal as _;
use std::time::Duration;

use indicatif::{HumanBytes, HumanDuration};
use roost::output::Bar;
use tokio::time::Instant;

/// How often a line is printed in place of the bar, if there is no terminal.
const LINE_INTERVAL: Duration = Duration::from_secs(30);

pub(super) struct Progress {
    bar: Bar,
    bytes: u64,
    total: u64,
    started: Instant,
    printed: Instant,
}

impl Progress {
    /// `total` is an estimate, in uncompressed bytes.
    pub(super) fn new(total: u64) -> Self {
        let bar = Bar::bytes(Some(total));
        bar.say("events");
        Self {
            bar,
            bytes: 0,
            total,
            started: Instant::now(),
            printed: Instant::now(),
        }
    }

    pub(super) fn add(&mut self, bytes: u64) {
        self.bytes += bytes;
        self.total = self.total.max(self.bytes);
        self.bar.set_position_and_total(self.bytes, self.total);
        if self.printed.elapsed() >= LINE_INTERVAL && !std::io::stderr().is_terminal() {
            self.printed = Instant::now();
            let seconds = self
                .started
                .elapsed()
                .as_secs()
                .saturating_mul(self.total - self.bytes);
            let left = HumanDuration(Duration::from_secs(seconds / self.bytes.max(1)));
            let (bytes, total) = (HumanBytes(self.bytes), HumanBytes(self.total));
            self.bar
                .note(&format!("{bytes} of {total} of events, {left} left"));
        }
    }
}
