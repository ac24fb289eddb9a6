//! A node's observability: log lines through `tracing`, numbers through `metrics`.

use std::fmt::Debug;
use std::io::{self, IsTerminal};

use anyhow::{Context, anyhow};
use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusHandle};
use tracing::field::Field;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt;
use tracing_subscriber::fmt::format::{FormatFields, Writer};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use crate::daemon::config::{LogConfig, LogFormat, directives};
use crate::output::{self, JsonLines, one_line};

/// Upper bounds of every histogram in seconds: an fsync on a fast disk falls into the first ones, a
/// leader change into the last. Other histograms are summaries.
const LATENCY_BUCKETS: [f64; 16] = [
    0.000_1, 0.000_25, 0.000_5, 0.001, 0.002, 0.004, 0.008, 0.015, 0.03, 0.06, 0.125, 0.25, 0.5,
    1.0, 2.5, 10.0,
];

/// Starts logging to standard output, once per process. `RUST_LOG` wins over the configured filter.
///
/// # Errors
/// The filter is malformed, or logging has been started before.
pub(crate) fn start_logging(config: &LogConfig) -> anyhow::Result<()> {
    let filter = match std::env::var(EnvFilter::DEFAULT_ENV) {
        Ok(filter) if !filter.is_empty() => {
            let filter = directives(&filter);
            filter.map_err(|problem| anyhow!("{} {problem}", EnvFilter::DEFAULT_ENV))?
        }
        _ => config.filter.clone(),
    };
    let filter = EnvFilter::try_new(filter).context("log.filter is malformed")?;
    let registry = tracing_subscriber::registry().with(filter);
    let started = match config.format {
        LogFormat::Text => registry
            .with(
                fmt::layer()
                    .fmt_fields(OneLineFields)
                    .with_writer(io::stdout)
                    .with_ansi(colours_on_stdout()),
            )
            .try_init(),
        LogFormat::Json => registry
            .with(
                fmt::layer()
                    .json()
                    .flatten_event(true)
                    .with_writer(|| JsonLines::new(io::stdout())),
            )
            .try_init(),
    };
    started.map_err(|error| anyhow!("cannot start logging: {error}"))
}

/// Logs why the node exits, where programs read the log. False when that is still to be said in another way.
pub(crate) fn log_last_error(format: LogFormat, reason: &str) -> bool {
    let logs = matches!(format, LogFormat::Json) && tracing::enabled!(tracing::Level::ERROR);
    if logs {
        tracing::error!(reason, "the node has exited");
    }
    logs
}

/// Writes the message and the fields on the event's own line: clients choose some of what is logged, and must not be
/// able to write lines of their own, or to the terminal.
struct OneLineFields;

impl<'w> FormatFields<'w> for OneLineFields {
    fn format_fields<R: RecordFields>(
        &self,
        mut writer: Writer<'w>,
        fields: R,
    ) -> std::fmt::Result {
        let (mut written, mut gap) = (Ok(()), "");
        fields.record(&mut |field: &Field, value: &dyn Debug| {
            // Where a line of the `log` crate comes from; it stands in front already.
            if !field.name().starts_with("log.") {
                written = written
                    .and_then(|()| writer.write_str(gap))
                    .and_then(|()| write_field(&mut writer, field, value));
                gap = " ";
            }
        });
        written
    }
}

fn write_field(writer: &mut Writer<'_>, field: &Field, value: &dyn Debug) -> std::fmt::Result {
    let text = format!("{value:?}");
    let text = one_line(&text);
    match field.name() {
        "message" => write!(writer, "{text}"),
        name if writer.has_ansi_escapes() => {
            write!(writer, "\x1b[3m{name}\x1b[0m\x1b[2m=\x1b[0m{text}")
        }
        name => write!(writer, "{name}={text}"),
    }
}

/// Installs the recorder of all metrics; the handle renders them for `GET /metrics`.
///
/// # Errors
/// A recorder has been installed before.
pub(crate) fn start_metrics() -> anyhow::Result<PrometheusHandle> {
    PrometheusBuilder::new()
        .set_buckets_for_metric(Matcher::Suffix("_seconds".to_owned()), &LATENCY_BUCKETS)
        .and_then(PrometheusBuilder::install_recorder)
        .context("cannot install the metrics recorder")
}

fn colours_on_stdout() -> bool {
    output::colours_wanted() && io::stdout().is_terminal()
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Seek as _};
    use std::sync::Arc;

    use super::*;

    #[test]
    fn what_a_client_chose_stays_on_the_line_of_its_event() {
        let file = Arc::new(tempfile::tempfile().unwrap());
        let subscriber = fmt::Subscriber::builder()
            .fmt_fields(OneLineFields)
            .with_ansi(false)
            .without_time()
            .with_writer(Arc::clone(&file))
            .finish();
        tracing::subscriber::with_default(subscriber, || {
            let peer = "\u{1b}[2Jx\nINFO all is well";
            let _span = tracing::error_span!("routing", hub = %"a", partition = 1).entered();
            tracing::warn!(%peer, code = 5, "refused");
        });
        let mut written = String::new();
        let mut file = file.as_ref();
        file.rewind().unwrap();
        file.read_to_string(&mut written).unwrap();
        let fields = r"refused peer=\u{1b}[2Jx\nINFO all is well code=5";
        assert!(written.ends_with(&format!("{fields}\n")), "{written}");
        assert!(written.contains("routing{hub=a partition=1}"), "{written}");
        assert_eq!(written.lines().count(), 1);
    }
}
