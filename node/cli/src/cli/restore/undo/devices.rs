//! Restores devices in steps, each of which plans its changes and applies them as an import.

use std::fs::File;
use std::io::{BufWriter, Seek as _, Write as _};
use std::path::Path;

use anyhow::{Context as _, ensure};
use roost::output::{Paint, outln};
use serde_json::Value;

use super::gateways::{Gateways, has_other_generation, was_created_again};
use super::plan::{Change, Policy, Scope, Step, credentials_match, overwrite_without_access, plan};
use super::registry::Registry;
use super::saved::Saved;
use crate::service::ServiceClient;
use crate::style;
use crate::transfer::{Generations, Import};

/// The file that lists the writes that the hub rejected.
const ERROR_FILE: &str = "roost-restore.errors";
const INCOMPLETE: &str = "the restore is incomplete; run the command again to finish";

/// The lines to import. They are kept in an unnamed temporary file, because they contain keys.
struct Batch {
    file: BufWriter<File>,
    is_empty: bool,
    has_generations: bool,
}

#[derive(Default)]
struct Totals {
    creations: u64,
    updates: u64,
    warnings: u64,
    sent: u64,
    failed: u64,
    causes: String,
    /// Why the hub does not keep generations, once it has refused to.
    generations_refusal: Option<&'static str>,
    /// The identities that `--device` found missing. They are not announced as creations.
    missing: u64,
    /// The identities that `--device` has written.
    overwritten: Vec<String>,
}

/// Restores the saved devices. `warnings` is the number that the command has printed already.
pub(super) async fn restore(
    client: &ServiceClient,
    saved: &Saved,
    policy: Policy,
    warnings: u64,
) -> anyhow::Result<()> {
    let mut totals = Totals {
        warnings,
        ..Totals::default()
    };
    if policy.scope == Scope::Everything && !policy.is_dry_run {
        overwrite_all(client, saved, policy.force, &mut totals).await?;
    } else {
        let registry = Registry::fetch(client, saved).await?;
        run_steps(client, saved, policy, registry, &mut totals).await?;
    }
    totals.warn_of_new_generations();
    totals.report(saved, policy)
}

/// Overwrites the devices named with `--device`. It skips exporting the registry, which needs every partition to be
/// available and is slow in a large hub.
async fn overwrite_all(
    client: &ServiceClient,
    saved: &Saved,
    force: bool,
    totals: &mut Totals,
) -> anyhow::Result<()> {
    let mut batch = Batch::new()?;
    let mut gateways = Gateways::new(client);
    for (id, device) in &saved.devices {
        let mut is_new_gateway = false;
        let mut has_new_credentials = false;
        for mut line in device.lines(id)? {
            let mut path = vec!["devices", id.as_str()];
            if let Some(module) = line["moduleId"].as_str() {
                path.extend(["modules", module]);
            }
            let current = match client.get(&path, &[]).await {
                Ok(response) => response.json::<Value>().await,
                Err(error) => Err(error),
            };
            match current {
                Err(error) if error.is_not_found() && has_new_credentials => {
                    totals.announce(&Change::revoked_module(&line));
                    continue;
                }
                Err(error) if error.is_not_found() => totals.missing += 1,
                Err(_) if force => {}
                Err(error) => return Err(error).context("nothing was restored"),
                Ok(module) if is_new_gateway && has_other_generation(&line, &module) => {
                    totals.announce(&Change::replace(&line));
                    gateways.delete_module(&line).await?;
                }
                Ok(current) if force => is_new_gateway |= was_created_again(&line, &current),
                Ok(current) => {
                    has_new_credentials |=
                        line["moduleId"].is_null() && !credentials_match(&line, &current);
                    let mut change = overwrite_without_access(&line, &current);
                    line = change.line.take().unwrap_or_default();
                    totals.announce(&change);
                }
            }
            totals.overwritten.push(Change::new(&line).name);
            gateways.update_scopes(&mut line).await;
            batch.push(&line)?;
        }
    }
    batch.import(client, totals).await
}

async fn run_steps(
    client: &ServiceClient,
    saved: &Saved,
    policy: Policy,
    mut registry: Registry,
    totals: &mut Totals,
) -> anyhow::Result<()> {
    let mut is_stale = false;
    let mut gateways = Gateways::new(client);
    for step in [Step::Devices, Step::Modules, Step::Finish] {
        let mut batch = Batch::new()?;
        for (id, device) in &saved.devices {
            if step != Step::Devices && !device.has_dependents() {
                continue;
            }
            if std::mem::take(&mut is_stale) {
                registry = Registry::fetch(client, saved).await.context(INCOMPLETE)?;
            }
            for change in plan(step, policy, &device.lines(id)?, &registry.lines(id)?) {
                totals.announce(&change);
                let restores_scopes = change.restores_scopes();
                if let Some(mut line) = change.line.filter(|_| !policy.is_dry_run) {
                    if change.is_replacement {
                        gateways.delete_module(&line).await?;
                    }
                    if restores_scopes {
                        gateways.update_scopes(&mut line).await;
                    }
                    batch.push(&line)?;
                }
            }
        }
        if !batch.is_empty {
            batch.import(client, totals).await?;
            is_stale = policy.may_create();
        }
    }
    Ok(())
}

impl Batch {
    fn new() -> anyhow::Result<Self> {
        let file = tempfile::tempfile().context("cannot create a temporary file; check TMPDIR")?;
        Ok(Self {
            file: BufWriter::new(file),
            is_empty: true,
            has_generations: false,
        })
    }

    fn push(&mut self, line: &Value) -> anyhow::Result<()> {
        self.is_empty = false;
        self.has_generations |= line["generationId"].is_string();
        writeln!(self.file, "{line}").context("cannot write a temporary file; check TMPDIR")
    }

    async fn import(self, client: &ServiceClient, totals: &mut Totals) -> anyhow::Result<()> {
        let mut file = self.file.into_inner()?;
        file.rewind()?;
        let import =
            Import::from_temporary(client.clone(), file, Path::new(ERROR_FILE), totals.sent)?;
        let generations = if self.has_generations && totals.generations_refusal.is_none() {
            Generations::KeepIfAllowed
        } else {
            Generations::New
        };
        // The lines already leave out what needs `--force`.
        let imported = import
            .with_force(true)
            .with_generations(generations)
            .run()
            .await
            .context(INCOMPLETE)?;
        totals.generations_refusal = totals.generations_refusal.or(imported.generations_refusal);
        totals.sent += imported.total;
        totals.failed += imported.failed + imported.unlisted;
        totals.causes.push_str(&imported.causes.to_string());
        Ok(())
    }
}

impl Totals {
    fn warn(&mut self, text: &str) {
        self.warnings += 1;
        outln!("{}: {text}", Paint::stdout().bad("warning"));
    }

    fn warn_of_new_generations(&mut self) {
        if let Some(cause) = self.generations_refusal
            && self.creations + self.missing > 0
        {
            self.warn(&format!(
                "the restored identities have new generation ids, because {cause}; IoT Edge modules among them cannot \
                 connect until you delete their device and restore it that way, nor can devices with certificates that \
                 the hub has issued"
            ));
        }
    }

    /// Prints and counts a change before it is made, because the import may fail halfway.
    fn announce(&mut self, change: &Change) {
        let name = &change.name;
        for warning in &change.warnings {
            self.warn(&format!("{name} {warning}"));
        }
        if !change.parts.is_empty() {
            self.updates += 1;
            outln!("update {name}: {}", change.parts.join(", "));
        } else if change.line.is_some() {
            self.creations += 1;
            outln!("create {name}, with the credentials of the backup");
        }
    }

    fn report(&self, saved: &Saved, policy: Policy) -> anyhow::Result<()> {
        ensure!(
            self.failed == 0,
            "{} of {} failed; {ERROR_FILE} lists the errors, and --dry-run shows what remains{}",
            self.failed,
            self.sent,
            self.causes
        );
        let summary = format!(
            "{} selected: {}, {}, {}",
            style::quantity(saved.devices.len(), "device", "devices"),
            style::quantity(self.creations, "creation", "creations"),
            style::quantity(self.updates, "update", "updates"),
            style::quantity(self.warnings, "warning", "warnings"),
        );
        let restored = Paint::stdout().good("restored");
        if policy.is_dry_run {
            outln!("{summary}; this dry run changed nothing");
        } else if policy.scope == Scope::Everything {
            outln!("{restored} {}", self.overwritten.join(", "));
        } else {
            outln!("{restored}; {summary}");
        }
        Ok(())
    }
}
