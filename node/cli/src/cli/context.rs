//! `roost context …`

mod create;

use std::env;
use std::path::Path;

use anyhow::Context as _;
use clap::{Args, Subcommand};
use roost::output::{Paint, Table, one_line, out, outln, pretty_json, value_text};
use roost_model::{ConnectionString, ConnectionSubject};
use serde_json::{Value, json};

use super::confirm::Confirm;
use super::input;
use crate::dev::{DEFAULT_DATA, Manifest};
use crate::service::{Contexts, SavedContext};

const EXAMPLES: &str = "\
Examples:
  roost context create prod --connection-string @owner.key --ca ca.pem
  roost context create staff --hub hub.example.com     after `roost login hub.example.com`
  roost context use prod                               later commands go to that hub
  roost device list --context staff                    only this command
  roost context list

Contexts are stored in roost/contexts.json below $XDG_CONFIG_HOME or ~/.config, which only you can
read. Options, variables and a development cluster in ./roost-data take precedence over the
current context.";

/// Save hubs with their credentials under names, and switch between them
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ContextArgs {
    #[command(subcommand)]
    command: ContextCommand,
}

#[derive(Debug, Subcommand)]
enum ContextCommand {
    Create(Box<create::CreateArgs>),
    /// List the contexts, without their keys
    List {
        /// Print them as JSON
        #[arg(long)]
        json: bool,
    },
    /// Make a context the current one, in all of your shells
    Use {
        /// The context
        name: String,
    },
    /// Print the name of the current context; fails if there is none
    Current,
    /// Stop using the current context, but keep it
    Unset,
    /// Delete a context; its keys stay valid at the hub
    Delete {
        /// The context
        name: String,
        #[command(flatten)]
        confirm: Confirm,
    },
}

impl ContextArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let paint = Paint::stdout();
        match self.command {
            ContextCommand::Create(args) => args.execute().await?,
            ContextCommand::List { json } => list(json)?,
            ContextCommand::Use { name } => {
                let change = Contexts::update(|saved| {
                    saved.get(&name)?;
                    saved.current = Some(name.clone());
                    Ok(())
                });
                change.await?;
                outln!("{} {}", paint.good("using"), paint.name(&name));
                warn_if_overridden(&name);
            }
            ContextCommand::Current => {
                let current = Contexts::load()?.current;
                let name = current
                    .context("there is no current context; `roost context use` chooses one")?;
                outln!("{}", one_line(&name));
                warn_if_overridden(&name);
            }
            ContextCommand::Unset => {
                let change = Contexts::update(|saved| {
                    saved.current = None;
                    Ok(())
                });
                change.await?;
                outln!("there is no current context now");
            }
            ContextCommand::Delete { name, confirm } => {
                Contexts::load()?.get(&name)?;
                confirm.ask(&format!("Delete the context {name}?"))?;
                let change = Contexts::update(|saved| {
                    saved.contexts.remove(&name);
                    saved.current.take_if(|current| *current == name);
                    Ok(())
                });
                change.await?;
                outln!("{} {}", paint.good("deleted"), paint.name(&name));
            }
        }
        Ok(())
    }
}

fn list(as_json: bool) -> anyhow::Result<()> {
    let saved = Contexts::load()?;
    let summaries = Vec::from_iter(
        saved
            .contexts
            .iter()
            .map(|(name, context)| summary(name, context, saved.current.as_ref() == Some(name))),
    );
    if as_json {
        outln!("{}", pretty_json(&summaries)?);
    } else if summaries.is_empty() {
        outln!("there are no contexts; `roost context create` saves one");
    } else {
        let mut table = Table::new(["current", "context", "hub", "credential", "CA"]);
        for entry in &summaries {
            let mut credential = match entry["policy"].as_str() {
                Some(policy) => format!("policy {policy}"),
                None => "sign-in".to_owned(),
            };
            if entry["hasClusterKey"] == true {
                credential.push_str(", cluster key");
            }
            table.row([
                if entry["isCurrent"] == true { "*" } else { "" }.to_owned(),
                value_text(&entry["name"]),
                value_text(&entry["hub"]),
                credential,
                value_text(&entry["ca"]),
            ]);
        }
        out!("{table}");
    }
    if let Some(name) = &saved.current {
        warn_if_overridden(name);
    }
    Ok(())
}

/// Describes a context without its keys.
fn summary(name: &str, context: &SavedContext, is_current: bool) -> Value {
    let key = context.connection_string.as_deref();
    let policy = key.and_then(|text| match ConnectionString::parse(text).ok()?.subject {
        ConnectionSubject::Policy(policy) => Some(policy),
        ConnectionSubject::Identity(_) => None,
    });
    json!({
        "name": name,
        "isCurrent": is_current,
        "hub": context.hub,
        "hosts": context.hosts,
        "policy": policy,
        "hasClusterKey": context.cluster_key.is_some(),
        "ca": context.ca.as_deref().map(Path::to_string_lossy),
    })
}

/// Warns if commands in this shell and folder do not use the current context, `name`.
fn warn_if_overridden(name: &str) {
    let variable = ["ROOST_CONNECTION_STRING", "ROOST_CONTEXT", "ROOST_DATA"]
        .into_iter()
        .find(|variable| env::var_os(variable).is_some_and(|value| !value.is_empty()));
    let has_cluster = !matches!(Manifest::read(Path::new(DEFAULT_DATA)), Ok(None));
    if let Some(source) =
        variable.or(has_cluster.then_some("the development cluster in this folder"))
    {
        input::warn(&format!(
            "commands here use {source} instead, unless you give --context {name}"
        ));
    }
}
