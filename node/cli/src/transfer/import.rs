//! Imports a file into the registry.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, anyhow, bail};
use reqwest::Body;
use roost::output::Bar;
use roost::{files, output};

use super::feed::Feed;
use super::imported::Imported;
use super::journal::Journal;
use super::preview::Preview;
use super::report::{Parser, Report};
use super::source::{End as SourceEnd, Source};
use crate::service::{ServiceClient, ServiceError, next_chunk};

/// The hub reports its progress twice a second; a stream silent for longer than this is dead.
const IDLE_TIMEOUT: Duration = Duration::from_secs(45);
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The limit on consecutive attempts without progress.
const MAX_ATTEMPTS: u32 = 30;

/// An import of one file.
#[derive(Debug)]
pub(crate) struct Import {
    client: ServiceClient,
    file: PathBuf,
    feed: Arc<Feed>,
    /// Bytes of the file that have been read.
    read: Arc<AtomicU64>,
    output: Output,
    imported: Imported,
    /// Whether the user can resume it with `--first-line`.
    is_resumable: bool,
    generations: Generations,
    is_forced: bool,
    /// `None` if the user has no choice. Tags are then replaced without a warning.
    tags: Option<Tags>,
}

/// What a line's tags do to the stored ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tags {
    /// [`Tags::Merge`] for CSV, which often has only some of the tags as columns. [`Tags::Replace`] for JSON, as at
    /// IoT Hub.
    ByFormat,
    /// The stored tags that the line does not name are kept.
    Merge,
    /// They are removed.
    Replace,
}

/// Where the outcome of each line goes.
#[derive(Debug)]
enum Output {
    /// An import writes its errors to a file.
    Errors(Journal),
    DryRun(Preview),
}

/// The generations of the identities that an import creates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Generations {
    /// The hub allocates new ones.
    New,
    /// They are taken from the lines. The import fails if the hub refuses that.
    Keep,
    /// Like `Keep`, but falls back to `New` if the caller lacks the right.
    KeepIfAllowed,
}

/// How one connection ended.
enum AttemptEnd {
    Complete,
    /// A transient failure; reconnecting may help.
    Interrupted(String),
}

impl Import {
    /// # Errors
    /// The file cannot be read, or an earlier import's error file cannot be removed.
    pub(crate) fn new(
        client: ServiceClient,
        file: &Path,
        errors: &Path,
        first_line: u64,
        id_column: Option<String>,
    ) -> anyhow::Result<Self> {
        if file.is_file() && file.canonicalize().ok() == errors.canonicalize().ok() {
            bail!(
                "--errors would replace {}, the file to import",
                file.display()
            );
        }
        let source = Source::open(file, first_line, id_column)?;
        let output = Output::Errors(Journal::new(errors, first_line)?);
        Ok(Self::from_source(client, source, file, output, first_line))
    }

    /// Creates a dry run, which prints what each line would change.
    ///
    /// # Errors
    /// The file cannot be read.
    pub(crate) fn dry_run(
        client: ServiceClient,
        file: &Path,
        first_line: u64,
        id_column: Option<String>,
    ) -> anyhow::Result<Self> {
        let source = Source::open(file, first_line, id_column)?;
        let output = Output::DryRun(Preview::default());
        Ok(Self::from_source(client, source, file, output, first_line))
    }

    /// Creates a dry run of lines that were made from `file`.
    pub(crate) fn dry_run_of_lines(
        client: ServiceClient,
        lines: Vec<u8>,
        file: &Path,
        preview: Preview,
    ) -> Self {
        let source = Source::new(Box::new(std::io::Cursor::new(lines)), 1);
        Self::from_source(client, source, file, Output::DryRun(preview), 1)
    }

    /// Creates an import of lines already read from `file`.
    ///
    /// # Errors
    /// An earlier import's error file cannot be removed.
    pub(crate) fn from_lines(
        client: ServiceClient,
        lines: Vec<u8>,
        file: &Path,
        errors: &Path,
    ) -> anyhow::Result<Self> {
        let source = Source::new(Box::new(std::io::Cursor::new(lines)), 1);
        let output = Output::Errors(Journal::new(errors, 1)?);
        Ok(Self::from_source(client, source, file, output, 1))
    }

    /// Creates an import of a temporary file. `earlier_lines` is the number of lines that this command has already
    /// imported, whose errors stay in the error file.
    ///
    /// # Errors
    /// An earlier command's error file cannot be removed.
    pub(crate) fn from_temporary(
        client: ServiceClient,
        file: std::fs::File,
        errors: &Path,
        earlier_lines: u64,
    ) -> anyhow::Result<Self> {
        let source = Source::new(Box::new(file), 1);
        Ok(Self {
            client,
            file: PathBuf::from("-"),
            read: source.progress(),
            is_forced: false,
            feed: Arc::new(Feed::new(source, 1)),
            output: Output::Errors(Journal::new(errors, earlier_lines + 1)?),
            imported: Imported::default(),
            is_resumable: false,
            generations: Generations::New,
            tags: None,
        })
    }

    fn from_source(
        client: ServiceClient,
        source: Source,
        file: &Path,
        output: Output,
        first_line: u64,
    ) -> Self {
        Self {
            client,
            file: file.to_owned(),
            read: source.progress(),
            is_forced: false,
            feed: Arc::new(Feed::new(source, first_line)),
            is_resumable: matches!(output, Output::Errors(_)),
            output,
            imported: Imported::default(),
            generations: Generations::New,
            tags: None,
        }
    }

    fn is_dry_run(&self) -> bool {
        matches!(self.output, Output::DryRun(_))
    }

    pub(crate) fn with_generations(self, generations: Generations) -> Self {
        Self {
            generations,
            ..self
        }
    }

    /// Sets whether lines may enable devices and replace credentials.
    pub(crate) fn with_force(self, is_forced: bool) -> Self {
        Self { is_forced, ..self }
    }

    pub(crate) fn with_tags(mut self, tags: Tags) -> Self {
        self.tags = Some(tags);
        self
    }

    /// Sends the file. After a broken connection, resumes after the last line that the hub confirmed.
    ///
    /// # Errors
    /// The hub refuses or remains unreachable, file I/O fails, or Ctrl-C is pressed. The error says where to resume.
    pub(crate) async fn run(mut self) -> anyhow::Result<Imported> {
        let end = self.send().await?;
        self.finish(end)
    }

    async fn send(&mut self) -> anyhow::Result<SourceEnd> {
        // A dry run shows its progress by its output.
        let bar = (!self.is_dry_run()).then(|| Bar::of_file(&self.file));
        let sent = tokio::select! {
            sent = self.send_all(bar.as_ref()) => sent,
            _ = tokio::signal::ctrl_c() => Err(anyhow!("interrupted")),
        };
        drop(bar);
        self.imported.warn_of_removed_tags();
        sent.map_err(|error| match (self.imported.total, self.feed.line()) {
            (total, _) if total == 0 || !self.is_resumable => error,
            (_, line) => {
                let message = output::reasons(&error);
                anyhow!("{message}; resume with --first-line {line}")
            }
        })
    }

    fn finish(mut self, end: SourceEnd) -> anyhow::Result<Imported> {
        match self.output {
            Output::Errors(journal) => journal.close()?,
            Output::DryRun(preview) => self.imported.dry_run = Some(preview.totals()),
        }
        if let Some(reason) = end.read_error {
            let before = match self.imported.total {
                total if total == 0 || self.imported.dry_run.is_some() => String::new(),
                total => format!("; the lines before it were imported ({total})"),
            };
            bail!(
                "cannot read {}: {reason}{before}",
                files::shown(&self.file, "input")
            );
        }
        Ok(Imported {
            is_line_delimited: end.is_line_delimited,
            skipped_parts: end.skipped_parts,
            warnings: [end.warnings, self.imported.warnings].concat(),
            ..self.imported
        })
    }

    async fn send_all(&mut self, bar: Option<&Bar>) -> anyhow::Result<SourceEnd> {
        let mut attempts = 0;
        loop {
            if let Some(end) = self.feed.ready().await {
                return Ok(end);
            }
            let before = self.imported.total;
            if let AttemptEnd::Interrupted(reason) = self.attempt(bar).await? {
                attempts = if self.imported.total > before {
                    0
                } else {
                    attempts + 1
                };
                if attempts >= MAX_ATTEMPTS {
                    bail!("the connection broke: {reason}");
                }
                self.feed.clear_reports();
                if let Some(bar) = bar {
                    bar.say(&format!("line {}: {reason}, again", self.feed.line()));
                }
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }

    async fn attempt(&mut self, bar: Option<&Bar>) -> anyhow::Result<AttemptEnd> {
        let (first, body) = self.feed.body();
        // The hub is sent JSON, so it cannot tell that the input is a table.
        let merges_tags = self.tags == Some(Tags::Merge)
            || (self.tags == Some(Tags::ByFormat) && self.feed.has_rows());
        let flags = [
            ("keepGenerations", self.generations != Generations::New),
            ("mergeTags", merges_tags),
            ("dryRun", self.is_dry_run()),
            ("force", self.is_forced),
        ];
        let reports_removed_tags = self.tags.is_some() && !merges_tags;
        let body = Body::wrap_stream(body);
        let request = self
            .client
            .start_import(first, &flags, reports_removed_tags, body);
        let mut response = match request.await {
            Ok(response) => response,
            Err(error) if error.is_transient() => {
                return Ok(AttemptEnd::Interrupted(error.to_string()));
            }
            Err(error) => return self.handle_refusal(error),
        };
        let deleted_before = self.imported.deleted;
        let mut parser = Parser::default();
        loop {
            match next_chunk(&mut response, IDLE_TIMEOUT).await {
                Ok(Some(chunk)) => {
                    let reports = parser.push(&chunk);
                    for report in reports.context("the hub's report cannot be parsed")? {
                        if let Some(end) = self.apply_report(report, deleted_before)? {
                            return Ok(end);
                        }
                    }
                    if let Some(bar) = bar {
                        self.show(bar);
                    }
                }
                Ok(None) => {
                    return Ok(AttemptEnd::Interrupted(
                        "the response ended early".to_owned(),
                    ));
                }
                Err(error) => return Ok(AttemptEnd::Interrupted(error.to_string())),
            }
        }
    }

    /// Fails with the hub's refusal, unless the import may go on with new generations.
    fn handle_refusal(&mut self, error: ServiceError) -> anyhow::Result<AttemptEnd> {
        if !error.lacks_rights() {
            return Err(error.into());
        }
        let cause = "keeping generation ids needs the owner's permissions";
        match self.generations {
            Generations::New => Err(error.into()),
            Generations::Keep => Err(anyhow::Error::new(error).context(cause)),
            Generations::KeepIfAllowed => {
                self.generations = Generations::New;
                self.imported.generations_refusal = Some(cause);
                Ok(AttemptEnd::Interrupted(cause.to_owned()))
            }
        }
    }

    /// Applies a report from the hub. `deleted_before` counts the deletions of earlier connections.
    fn apply_report(
        &mut self,
        report: Report,
        deleted_before: u64,
    ) -> anyhow::Result<Option<AttemptEnd>> {
        match report {
            Report::Progress {
                line,
                deleted,
                removed_tags,
            } => {
                self.imported.removed_tags.extend(removed_tags);
                self.confirm(line)?;
                self.imported.deleted = deleted_before + deleted;
            }
            Report::Error { line, rest } => self.feed.record_error(line, rest),
            Report::Change { line, change } => self.feed.record_change(line, change),
            Report::Result {
                line,
                unlisted_errors,
                new_keys,
                deleted,
                without_generation,
                removed_tags,
                tag_warnings,
                complete,
                reason,
            } => {
                self.confirm(line)?;
                self.imported.unlisted += unlisted_errors;
                self.imported.new_keys += new_keys;
                self.imported.removed_tags.extend(removed_tags);
                self.imported.warnings.extend(tag_warnings);
                self.imported.without_generation += without_generation;
                self.imported.deleted = deleted_before + deleted;
                return Ok(Some(if complete {
                    AttemptEnd::Complete
                } else {
                    AttemptEnd::Interrupted(reason.unwrap_or_default())
                }));
            }
        }
        Ok(None)
    }

    fn confirm(&mut self, line: u64) -> anyhow::Result<()> {
        for done in self.feed.confirm(line) {
            self.imported.total += 1;
            if let Some(error) = &done.error {
                self.imported.failed += 1;
                self.imported.causes.add(done.line, error);
            }
            match (&mut self.output, &done.error) {
                (Output::Errors(journal), Some(error)) => journal.write(done.line, error)?,
                (Output::Errors(_), None) => {}
                (Output::DryRun(preview), Some(error)) => preview.print_error(done.line, error),
                (Output::DryRun(preview), None) => {
                    preview.print_change(done.line, done.change.map(|change| *change))
                }
            }
        }
        Ok(())
    }

    fn show(&self, bar: &Bar) {
        bar.set_position(self.read.load(Ordering::Relaxed));
        let Imported { total, failed, .. } = self.imported;
        bar.say(&format!("{total} done, {failed} failed"));
    }
}
