//! `roost node`

mod drain;

use std::env;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, anyhow};
use clap::{Args, Subcommand};
use roost::daemon::config::{LogConfig, NodeConfig, unknown_variables};
use roost::daemon::log::Log;
use roost::daemon::run;

const EXAMPLES: &str = "\
Examples:
  roost config example > node.toml     a commented configuration to start from
  roost node --config node.toml
  ROOST_LOG__FILTER=debug roost node --config node.toml
  roost node drain --id 2              move devices and leaderships away from node 2

The node logs to standard output and stops cleanly on SIGTERM and Ctrl-C. It is ready when
GET /readyz of its metrics listener answers 200. After a crash start it again the same way.";

/// Run one node of a cluster, or drain one
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(super) struct NodeArgs {
    /// Configuration of the node (TOML)
    #[arg(long, value_name = "FILE", env = "ROOST_CONFIG", required = true)]
    config: Option<PathBuf>,

    #[command(subcommand)]
    command: Option<NodeCommand>,
}

#[derive(Debug, Subcommand)]
enum NodeCommand {
    Drain(drain::DrainArgs),
    Resume(drain::ResumeArgs),
}

impl NodeArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            Some(NodeCommand::Drain(args)) => args.execute().await,
            Some(NodeCommand::Resume(args)) => args.execute().await,
            None => Box::pin(Self::run(&self.config.context("--config is required")?)).await,
        }
    }

    async fn run(file: &Path) -> anyhow::Result<()> {
        let config = NodeConfig::load(file);
        let log_config = match &config {
            Ok(config) => config.log.clone(),
            Err(_) => LogConfig {
                format: NodeConfig::log_format(file),
                ..LogConfig::default()
            },
        };
        let log = match (Log::start(&log_config), &config) {
            (Ok(log), Ok(config)) => log.with_fallback_in(&config.storage.dir),
            (Ok(log), Err(_)) => log,
            (Err(error), _) => return Err(config.err().map_or(error, Into::into)),
        };
        let mut restarts = false;
        let outcome = match config {
            Ok(config) => {
                let (storage, node) = (config.storage.clone(), config.cluster.node_id);
                let known = storage.files_to_remove();
                let outcome = run_logged(config, file).await;
                // A file that this start has failed to remove must not cause another one.
                restarts = outcome.is_err() && !storage.files_to_remove().is_subset(&known);
                outcome.map_err(|error| explain_damage(error, node, restarts))
            }
            Err(error) => Err(error.into()),
        };
        match &outcome {
            Ok(()) => drop(log),
            Err(error) => log.finish_with(error),
        }
        if restarts && let Ok(program) = env::current_exe() {
            // If this fails, the service manager starts the node again.
            let _ = Command::new(program).args(env::args_os().skip(1)).exec();
        }
        exit_immediately(outcome.is_err().into())
    }
}

/// Adds the remedy to an error that damaged data has caused, unless it has one. Only its text has passed the layers.
fn explain_damage(error: anyhow::Error, node: u64, restarts: bool) -> anyhow::Error {
    let text = format!("{error:#}");
    if restarts {
        error.context("restarting to remove a damaged file of events")
    } else if text.contains("storage is damaged") && !text.contains("roost restore") {
        let is_incomplete = text.contains("No such file") || text.contains("size mismatch");
        let first = if is_incomplete && text.contains("/state/") {
            "Put the file back if you have it. If not, create an empty file with its path and `.remove` after it: the \
             node then starts if the file held only events. Otherwise, if"
        } else {
            "If"
        };
        anyhow!(
            "{text}. {first} the other nodes have a quorum, run `roost cluster remove --id {node}` and join under a new id. \
             If not, use `roost restore`, or `roost rescue` if only the folder `log` is damaged; rescue a node whose \
             folder is intact, if there is one. See \"Damaged tables and logs\" in docs/operations/disks.md"
        )
    } else {
        error
    }
}

/// Exits the process without running libraries' exit handlers. Threads of the listeners, the runtime and RocksDB still
/// run, and would crash on memory that these handlers free. All durable state is already synced.
fn exit_immediately(status: i32) -> ! {
    #[expect(
        unsafe_code,
        reason = "the standard library has no exit without handlers"
    )]
    // SAFETY: `_exit` takes any number, touches no memory of the process and does not return.
    unsafe {
        nix::libc::_exit(status)
    }
}

async fn run_logged(config: NodeConfig, file: &Path) -> anyhow::Result<()> {
    for warning in unknown_variables(&config, &super::config::variables()) {
        tracing::warn!("{warning}");
    }
    run::run(config, file).await
}
