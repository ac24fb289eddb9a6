//! The dry run of an import: reports what each line would change, and writes nothing.
//!
//! ```text
//!  lines ─► batch ─ parse, check rights ─► read the stored identities ─► Simulation ─► reports
//! ```
//!
//! Reports are never dropped. The dry run waits for a client that reads slowly, and ends if it stops reading.

mod fields;
mod simulation;
mod stored;

use std::time::Duration;

use actix_web::web::Bytes;
use roost_actors::client::HubClient;
use roost_model::Action;
use roost_model::text::IdWarnings;
use roost_service::ImportProgress;
use tokio::sync::mpsc;

use super::feed::BodyError;
use super::options::ImportParams;
use super::parsed_line::{ParsedLine, operation, resolve_line, resolve_passwords};
use super::reader::{Content, Item, Reader};
use super::rollback::RollbackGuard;
use crate::dto::{FieldEffect, ImportAction, ImportReport, ImportTotals, UncheckedIds};
use crate::error::ApiError;
use crate::offload;
use simulation::{Change, Line, Simulation};

/// The number of response chunks buffered for a client that is not reading.
pub(super) const BUFFERED_CHUNKS: usize = 128;
/// Reports are sent in chunks of about this size.
const CHUNK_BYTES: usize = 64 << 10;
/// The number of lines whose identities are read together.
const BATCH_LINES: usize = 256;
/// How long a chunk waits for the client to read earlier ones.
const SEND_TIMEOUT: Duration = Duration::from_secs(60);

struct Preview {
    hub: HubClient,
    params: ImportParams,
    simulation: Simulation,
    rollbacks: RollbackGuard,
    /// Whether any line has merged its tags.
    has_merged_tags: bool,
    response: mpsc::Sender<Bytes>,
    progress: ImportProgress,
    totals: ImportTotals,
    new_keys: u64,
    warnings: IdWarnings,
}

/// Previews lines until the body ends, and then reports the totals.
pub(super) async fn run(
    chunks: mpsc::Receiver<Result<Bytes, BodyError>>,
    response: mpsc::Sender<Bytes>,
    hub: HubClient,
    params: ImportParams,
) {
    let mut preview = Preview {
        simulation: Simulation::new(params.options.first_line == 1),
        progress: ImportProgress {
            line: params.options.first_line.saturating_sub(1),
            ..ImportProgress::default()
        },
        rollbacks: RollbackGuard::new(&hub, params.options.is_forced).await,
        has_merged_tags: false,
        hub,
        params,
        response,
        totals: ImportTotals::default(),
        new_keys: 0,
        warnings: IdWarnings::default(),
    };
    let abort_reason = preview.read_body(chunks).await.err();
    let result = ImportReport::result(preview.progress, 0, preview.new_keys, abort_reason);
    let result = result.with_warnings(preview.warnings.to_vec());
    let tag_warnings = preview.simulation.similar_tags.to_vec();
    let result = result.with_tag_warnings(if preview.has_merged_tags {
        tag_warnings
    } else {
        Vec::new()
    });
    let line = result.with_totals(preview.totals).to_line();
    // Sending fails only if the client has disconnected or stopped reading.
    let _ = preview.send(line).await;
}

impl Preview {
    /// An error gives the reason why the dry run stopped early.
    async fn read_body(
        &mut self,
        mut chunks: mpsc::Receiver<Result<Bytes, BodyError>>,
    ) -> Result<(), String> {
        let mut reader = Reader::for_request(&self.params.options);
        while let Some(chunk) = chunks.recv().await {
            let bytes = chunk.map_err(|end| end.to_string())?;
            let read = offload::always(move || Ok((reader.push(&bytes), reader))).await;
            let items;
            (items, reader) = read.map_err(|error| error.to_string())?;
            self.preview_items(items).await?;
        }
        let items = offload::always(move || Ok(reader.end())).await;
        self.preview_items(items.map_err(|error| error.to_string())?)
            .await
    }

    async fn preview_items(&mut self, items: Vec<Item>) -> Result<(), String> {
        for item in &items {
            self.warnings
                .add_for_line(item.line, item.warning.as_deref());
        }
        let mut items = items.into_iter().peekable();
        while items.peek().is_some() {
            let batch = Vec::from_iter(items.by_ref().take(BATCH_LINES));
            let last = batch.last().map_or(0, |item| item.line);
            let outcomes = self.simulate(batch).await;
            let outcomes = outcomes.map_err(|error| error.text().to_owned())?;
            let mut text = Vec::new();
            for (line, name, outcome) in outcomes {
                if let Some(report) = self.count(line, &name, outcome) {
                    text.extend_from_slice(&report.to_line());
                }
                if text.len() >= CHUNK_BYTES {
                    self.send(std::mem::take(&mut text).into()).await?;
                }
            }
            // Progress counts whole lines, and a line can hold several documents.
            let is_split = items.peek().is_some_and(|next| next.line == last);
            self.progress.line = last - u64::from(is_split);
            text.extend_from_slice(&ImportReport::progress(self.progress).to_line());
            self.send(text.into()).await?;
        }
        Ok(())
    }

    /// Returns the outcome of each line that is not empty. Fails if the registry cannot be read, or if the caller may
    /// no longer read it.
    async fn simulate(
        &mut self,
        batch: Vec<Item>,
    ) -> Result<Vec<(u64, UncheckedIds, Result<Change, ApiError>)>, ApiError> {
        let limits = self.hub.limits();
        let caller = &self.params.caller;
        let has_twins = caller.allows(Action::WriteTwins) && caller.allows(Action::ReadTwins);
        let has_rows = batch.iter().any(|item| item.is_row);
        let merges_tags = self.params.options.merges_tags.unwrap_or(has_rows);
        self.has_merged_tags |= merges_tags;
        let parse = move |Item { line, content, .. }| match content {
            Content::Empty => None,
            Content::Document(text) => Some((line, operation(&text, &limits, has_twins))),
            Content::Invalid(error) => Some((line, (UncheckedIds::default(), Err(error)))),
        };
        let parsed =
            offload::always(move || Ok(Vec::from_iter(batch.into_iter().filter_map(parse))));
        let mut parsed = parsed.await?;
        let mut lines = Vec::from_iter(parsed.iter_mut().map(|(_, (_, line))| line));
        resolve_passwords(&self.hub, &self.params.caller, &mut lines).await;
        self.rollbacks.check(&self.hub, lines).await;
        let mut lines = Vec::new();
        for (number, (name, line)) in parsed {
            lines.push((number, name, self.check(line, merges_tags).await));
        }
        let valid = lines.iter().filter_map(|(.., line)| line.as_ref().ok());
        let named = valid.map(|line| (line.operation.identity().clone(), line.login.is_some()));
        let named = Vec::from_iter(named);
        let stored = stored::read(&self.hub, named).await?;
        self.params.caller.revalidate()?;
        let hub = self.hub.clone();
        let mut simulation = std::mem::take(&mut self.simulation);
        let outcomes;
        (outcomes, self.simulation) = offload::always(move || {
            let mut outcomes = Vec::new();
            for (number, name, line) in lines {
                let outcome = line.and_then(|line| simulation.apply(&hub, &stored, line));
                outcomes.push((number, name, outcome));
            }
            simulation.trim();
            Ok((outcomes, simulation))
        })
        .await?;
        Ok(outcomes)
    }

    /// Makes the checks that an import makes before it submits a line.
    async fn check(
        &self,
        line: Result<ParsedLine, ApiError>,
        merges_tags: bool,
    ) -> Result<Line, ApiError> {
        let mut line = line?;
        if merges_tags {
            line.merge_tags();
        }
        if self.params.options.keep_generations {
            line.take_generation()?;
        }
        let omitted = line.omitted;
        let has_credentials = line.has_credentials();
        let resolved = resolve_line(&self.hub, Ok(line)).await;
        let (operation, login) = self.params.guard.check_line(&self.hub, resolved).await?;
        if let Some(login) = &login {
            login.check(&self.hub, &operation.identity().device)?;
        }
        Ok(Line {
            operation,
            omitted,
            login,
            has_credentials,
        })
    }

    /// Adds a line to the totals. Returns its report, unless it would change nothing.
    fn count(
        &mut self,
        line: u64,
        name: &UncheckedIds,
        outcome: Result<Change, ApiError>,
    ) -> Option<ImportReport> {
        self.warnings
            .check(line, &name.device, name.module.as_deref(), &name.mode);
        let Change { action, fields } = match outcome {
            Ok(change) => change,
            Err(error) => {
                self.progress.failed += 1;
                return Some(ImportReport::error(line, name, &error));
            }
        };
        self.progress.succeeded += 1;
        match action {
            ImportAction::Update if fields.listed.is_empty() && fields.unlisted == 0 => {
                self.totals.unchanged += 1;
                return None;
            }
            ImportAction::Create => self.totals.create += 1,
            ImportAction::Update => self.totals.update += 1,
            ImportAction::Delete => self.totals.delete += 1,
        }
        let mut effects = fields.listed.iter().map(|field| field.effect);
        let has_new_keys = effects.any(|effect| effect == FieldEffect::Generated);
        let uses_keys = fields.listed.iter().all(|it| it.field != "mqtt.profile");
        self.new_keys += u64::from(has_new_keys && uses_keys && action == ImportAction::Create);
        Some(ImportReport::Change {
            line,
            device_id: name.device.clone(),
            module_id: name.module.clone(),
            action,
            fields: fields.listed,
            unlisted_fields: fields.unlisted,
        })
    }

    async fn send(&self, chunk: Bytes) -> Result<(), String> {
        let sent = self.response.send_timeout(chunk, SEND_TIMEOUT).await;
        sent.map_err(|_| "the client did not read the response for a minute".to_owned())
    }
}
