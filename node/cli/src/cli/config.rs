//! `roost config print` and `roost config example`

use std::path::PathBuf;

use clap::{Args, Command, CommandFactory as _, Subcommand};
use roost::daemon::config::{EXAMPLE, NodeConfig, unknown_variables};
use roost::output::{Paint, out};
use roost::policies::PolicyError;

const EXAMPLES: &str = "\
Examples:
  roost config example > /etc/roost/node.toml
  roost config print --config /etc/roost/node.toml
  ROOST_LOG__FORMAT=json roost config print --config node.toml    environment included";

/// Show and check a node's configuration file
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ConfigArgs {
    #[command(subcommand)]
    command: ConfigCommand,
}

#[derive(Debug, Subcommand)]
enum ConfigCommand {
    /// Check a configuration and its policy file, and print the effective values, from the file, the environment and the defaults
    Print {
        /// Configuration of a node (TOML)
        #[arg(long, value_name = "FILE", env = "ROOST_CONFIG")]
        config: PathBuf,
    },
    /// Print a commented example configuration for the first node of a three-node bare-metal cluster
    Example,
}

impl ConfigArgs {
    pub(super) fn execute(self) -> anyhow::Result<()> {
        match self.command {
            ConfigCommand::Print { config } => {
                let config = NodeConfig::load(&config)?;
                let mut warnings = match config.founding_policies() {
                    Ok((_, warnings)) => warnings,
                    // The check may run on another machine than the node, or as another user.
                    Err(PolicyError::File(error)) => {
                        vec![format!("hub.policies_file is not checked: {error}")]
                    }
                    Err(error) => return Err(error.into()),
                };
                warnings.extend(unknown_variables(&config, &variables()));
                for warning in warnings {
                    eprintln!("{}: {warning}", Paint::stderr().bad("warning"));
                }
                out!("{}", config.to_toml()?);
            }
            ConfigCommand::Example => out!("{EXAMPLE}"),
        }
        Ok(())
    }
}

/// Returns the environment variables that the commands read.
pub(super) fn variables() -> Vec<String> {
    let mut commands: Vec<Command> = vec![super::Cli::command()];
    let mut variables = Vec::new();
    while let Some(command) = commands.pop() {
        let names = command.get_arguments().filter_map(clap::Arg::get_env);
        variables.extend(names.map(|name| name.to_string_lossy().into_owned()));
        commands.extend(command.get_subcommands().cloned());
    }
    variables
}
