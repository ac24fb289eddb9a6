//! The log of a long-running process. No thread that logs ever waits for the output.
//!
//! ```text
//! event ─► filter ─► repeats ─► format ─► queue ─► writer thread ─► standard output
//!                       │ counts            ▲
//!                       └► summary thread ──┘ one line for each cause, every 5 s
//! ```
//!
//! Audit lines are never summarized or dropped. Their memory is bounded at the source: while the queue is full of them,
//! the requests that would write more are refused.

mod cause;
mod fields;
mod metrics;
mod queue;
mod repeats;

use std::fs::{File, OpenOptions};
use std::io::{self, IsTerminal, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::fmt::{self, MakeWriter};
use tracing_subscriber::layer::{Context, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer};

use crate::daemon::config::{LogConfig, LogFormat, directives};
use crate::output::{self, JsonLines};
use fields::OneLineFields;
use queue::{LineWriter, Queue};
use repeats::{Repeats, Summary};

pub use metrics::describe;

/// The target of audit lines.
const AUDIT: &str = "audit";
/// The target of the log's lines about itself. No filter hides them.
const INTERNAL: &str = "roost::log";
/// The file in the data folder that receives the lines still unwritten at exit.
const FALLBACK_FILE: &str = "unwritten.log";
/// How often suppressed lines are summarized.
const SUMMARY_INTERVAL: Duration = Duration::from_secs(5);

static QUEUE: LazyLock<Queue> = LazyLock::new(|| Queue::new(roost_http::set_audit_log_full));
static REPEATS: LazyLock<Repeats> = LazyLock::new(Repeats::default);

/// The running log. Dropping it writes the last lines.
#[derive(Debug)]
#[must_use = "the last lines are written when it is dropped"]
pub struct Log {
    format: LogFormat,
    fallback: Option<PathBuf>,
}

/// Keeps repeated events from being formatted.
struct RepeatFilter;

/// Hands formatted lines to the queue.
struct QueueWriter;

/// Like [`QueueWriter`], but escapes control characters in JSON.
struct JsonQueueWriter;

// === impl Log ===

impl Log {
    /// Starts logging to standard output, once per process. `RUST_LOG` overrides the configured filter.
    ///
    /// # Errors
    /// The filter is malformed, a thread cannot be started, or logging has been started before.
    pub fn start(config: &LogConfig) -> anyhow::Result<Self> {
        let registry = tracing_subscriber::registry()
            .with(filter(config)?)
            .with(RepeatFilter);
        let started = match config.format {
            LogFormat::Text => {
                let colours = output::colours_wanted() && io::stdout().is_terminal();
                let text = fmt::layer().fmt_fields(OneLineFields).with_ansi(colours);
                registry.with(text.with_writer(QueueWriter)).try_init()
            }
            LogFormat::Json => {
                let json = fmt::layer().json().flatten_event(true);
                registry.with(json.with_writer(JsonQueueWriter)).try_init()
            }
        };
        started.map_err(|error| anyhow!("cannot start logging: {error}"))?;
        start_threads().context("cannot start logging")?;
        install_panic_hook();
        Ok(Self {
            format: config.format,
            fallback: None,
        })
    }

    /// Sets the folder that receives the lines still unwritten at exit.
    pub fn with_fallback_in(mut self, folder: &Path) -> Self {
        self.fallback = Some(folder.join(FALLBACK_FILE));
        self
    }

    /// Flushes the log and reports why the process exits: as a log line in JSON format, and otherwise on standard
    /// error. That is often the same pipe, so it is avoided while the log is blocked.
    pub fn finish_with(self, error: &anyhow::Error) {
        let log_as_json = self.format == LogFormat::Json && tracing::enabled!(Level::ERROR);
        report();
        if log_as_json || !QUEUE.flush() {
            tracing::error!(reason = output::reasons(error), "the node has exited");
        } else {
            output::print_error(error);
        }
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        report();
        if !QUEUE.flush()
            && let Some(path) = &self.fallback
        {
            // There is no place left in which to report a failure.
            let _ = append(path, &QUEUE.unwritten());
        }
    }
}

// === impl RepeatFilter, QueueWriter ===

impl<S: Subscriber> Layer<S> for RepeatFilter {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let metadata = event.metadata();
        // Debug and trace lines are never suppressed.
        *metadata.level() > Level::INFO
            || [AUDIT, INTERNAL].contains(&metadata.target())
            || cause::with_cause(event, |cause| REPEATS.admit(metadata, cause))
    }
}

impl MakeWriter<'_> for QueueWriter {
    type Writer = LineWriter<'static>;

    fn make_writer(&self) -> Self::Writer {
        QUEUE.writer(false)
    }

    fn make_writer_for(&self, metadata: &Metadata<'_>) -> Self::Writer {
        QUEUE.writer(metadata.target() == AUDIT)
    }
}

impl MakeWriter<'_> for JsonQueueWriter {
    type Writer = JsonLines<LineWriter<'static>>;

    fn make_writer(&self) -> Self::Writer {
        JsonLines::new(QueueWriter.make_writer())
    }

    fn make_writer_for(&self, metadata: &Metadata<'_>) -> Self::Writer {
        JsonLines::new(QueueWriter.make_writer_for(metadata))
    }
}

/// Returns whether the queue has no room for additional audit lines.
pub(crate) fn is_full() -> bool {
    QUEUE.is_full()
}

/// Updates the log's metrics. Called on each scrape.
pub(crate) fn observe() {
    metrics::observe(QUEUE.len(), QUEUE.dropped(), REPEATS.suppressed());
}

fn filter(config: &LogConfig) -> anyhow::Result<EnvFilter> {
    let filter = match std::env::var(EnvFilter::DEFAULT_ENV) {
        Ok(filter) if !filter.is_empty() => {
            let filter = directives(&filter);
            filter.map_err(|problem| anyhow!("{} {problem}", EnvFilter::DEFAULT_ENV))?
        }
        _ => config.filter.clone(),
    };
    let filter = EnvFilter::try_new(filter).context("log.filter is malformed")?;
    Ok(filter.add_directive(format!("{INTERNAL}=info").parse()?))
}

fn start_threads() -> io::Result<()> {
    // Duplicate the descriptor, so that a blocked writer does not hold the lock of `io::stdout`.
    let mut output = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    let thread = |name: &str| std::thread::Builder::new().name(name.to_owned());
    thread("log-writer").spawn(move || {
        loop {
            QUEUE.write_next(&mut output);
        }
    })?;
    thread("log-summary").spawn(|| {
        loop {
            std::thread::sleep(SUMMARY_INTERVAL);
            report();
        }
    })?;
    Ok(())
}

/// Installs a hook that flushes the log before a panic message. If the log is blocked, the message is queued instead,
/// since standard error may be blocked too and the panicking thread may be serving clients.
fn install_panic_hook() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if QUEUE.flush() {
            print(panic);
        } else {
            tracing::error!(target: INTERNAL, "a thread {panic}");
        }
    }));
}

/// Logs the counts of suppressed and dropped lines since the last call.
fn report() {
    let summaries = REPEATS.end_interval();
    if let Some(lines) = QUEUE.take_unreported_drops() {
        tracing::warn!(target: INTERNAL, lines, "log lines were dropped: the output was too slow");
    }
    summaries.iter().for_each(log_summary);
}

fn log_summary(summary: &Summary) {
    let Summary {
        source,
        count,
        example,
        ..
    } = summary;
    macro_rules! log_at {
        ($level:expr) => {
            tracing::event!(target: INTERNAL, $level, count, source, "repeated lines were suppressed, such as: {example}")
        };
    }
    match summary.level {
        Level::ERROR => log_at!(Level::ERROR),
        Level::WARN => log_at!(Level::WARN),
        _ => log_at!(Level::INFO),
    }
}

fn append(path: &Path, lines: &[u8]) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let mut file = options.append(true).create(true).mode(0o600).open(path)?;
    file.write_all(lines)?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// The log is global, so the test reruns itself in a child process.
    #[test]
    fn the_lines_before_a_panic_are_written_ahead_of_its_message() {
        const CHILD: &str = "LOG_TEST_CHILD";
        if std::env::var_os(CHILD).is_some() {
            // Skip the destructor, so that only the panic hook writes the lines.
            std::mem::forget(Log::start(&LogConfig::default()).unwrap());
            (0..5_000).for_each(|number| tracing::info!(target: AUDIT, number, "a change"));
            panic!("deliberate panic");
        }
        let file = tempfile::NamedTempFile::new().unwrap();
        let output = || OpenOptions::new().append(true).open(file.path()).unwrap();
        let status = Command::new(std::env::current_exe().unwrap())
            .args(["--nocapture", "the_lines_before_a_panic_are_written"])
            .env(CHILD, "1")
            .env_remove(EnvFilter::DEFAULT_ENV)
            .stdout(output())
            .stderr(output())
            .status();
        assert!(!status.unwrap().success());
        let text = std::fs::read_to_string(file.path()).unwrap();
        let (before, _) = text.split_once("deliberate panic").unwrap();
        assert_eq!(before.matches("a change").count(), 5_000);
    }
}
