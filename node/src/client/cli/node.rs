//! `roost node`

use std::path::PathBuf;

use clap::Args;

use crate::daemon::config::{LogConfig, NodeConfig, unknown_variables};
use crate::daemon::{run, telemetry};
use crate::output::{print_error, reasons};

const EXAMPLES: &str = "\
Examples:
  roost config example > node.toml     a commented configuration to start from
  roost node --config node.toml
  ROOST_LOG__FILTER=debug roost node --config node.toml

The node logs to standard output and stops cleanly on SIGTERM and Ctrl-C. It is ready when
GET /readyz of its metrics listener answers 200. After a crash start it again the same way.";

/// Run one node of a cluster
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct NodeArgs {
    /// Configuration of the node (TOML)
    #[arg(long, value_name = "FILE", env = "ROOST_CONFIG")]
    config: PathBuf,
}

impl NodeArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let (format, outcome) = match NodeConfig::load(&self.config) {
            Ok(config) => (config.log.format, run_logged(config).await),
            Err(error) => {
                let format = NodeConfig::log_format(&self.config);
                let log = LogConfig {
                    format,
                    ..LogConfig::default()
                };
                // Without a log the error is told as text.
                let _ = telemetry::start_logging(&log);
                (format, Err(error.into()))
            }
        };
        if let Err(error) = &outcome
            && !telemetry::log_last_error(format, &reasons(error))
        {
            print_error(error);
        }
        exit_at_once(outcome.is_err().into())
    }
}

/// Ends the process without the exit handlers of its libraries. Threads of the listeners, the runtime and RocksDB still
/// run, and would crash on what these handlers free. Everything that must last is synced by now.
fn exit_at_once(status: i32) -> ! {
    let _ = std::io::Write::flush(&mut std::io::stdout());
    #[expect(
        unsafe_code,
        reason = "the standard library has no exit without handlers"
    )]
    // SAFETY: `_exit` takes any number, touches no memory of the process and does not return.
    unsafe {
        nix::libc::_exit(status)
    }
}

async fn run_logged(config: NodeConfig) -> anyhow::Result<()> {
    telemetry::start_logging(&config.log)?;
    for told in unknown_variables(&config, &super::config::variables()) {
        tracing::warn!("{told}");
    }
    run::run(config).await
}
