//! `roost policy recover`

use std::path::PathBuf;

use clap::Args;
use roost::daemon::config::NodeConfig;
use roost::daemon::owner_socket::{KeyRequest, REQUEST_TIMEOUT, reset_access};
use roost::output::outln;
use roost_model::HubName;

/// Print the connection string of a hub's owner, or the cluster key; run it as root on a running node's machine
#[derive(Debug, Args)]
pub(super) struct RecoverArgs {
    /// Configuration of the node on this machine (TOML)
    #[arg(long, value_name = "FILE", env = "ROOST_CONFIG")]
    config: PathBuf,

    /// The hub whose owner's key is lost [default: the first hub]
    #[arg(long, value_name = "NAME")]
    hub: Option<HubName>,

    /// Print the cluster key instead
    #[arg(long, conflicts_with = "hub")]
    cluster: bool,

    /// Also reset the hub's IP filter, `access.service_policies` and `access.token_clock_skew_seconds`
    #[arg(long, conflicts_with = "cluster")]
    reset_access: bool,
}

impl RecoverArgs {
    pub(super) fn execute(self) -> anyhow::Result<()> {
        let config = NodeConfig::load(&self.config)?;
        if self.reset_access {
            reset_access(&config.storage.dir, self.hub.clone())?;
            eprintln!(
                "The IP filter, the allowed policies and the clock skew of tokens have their defaults again."
            );
        }
        let request = if self.cluster {
            KeyRequest::cluster_key()
        } else {
            KeyRequest {
                hub: self.hub,
                policy: None,
            }
        };
        outln!("{}", request.send(&config.storage.dir, REQUEST_TIMEOUT)??);
        Ok(())
    }
}
