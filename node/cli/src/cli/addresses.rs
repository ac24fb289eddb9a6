//! `roost addresses`

use std::path::PathBuf;

use anyhow::Context;
use clap::Args;
use roost::daemon::address_daemon;
use roost::daemon::config::NodeConfig;
use roost::daemon::log::Log;

const EXAMPLES: &str = "\
Examples:
  roost addresses --config node.toml     the package's systemd unit roost-addresses runs this

It runs beside the node, with CAP_NET_ADMIN and CAP_NET_RAW, so that the node needs neither. It
accepts requests only from the user in `addresses.user`, and sets only addresses within
`addresses.networks`. `roost hub address` assigns them to hubs. See docs/operations/floating-ips.md.";

/// Run the address daemon, which sets and announces floating IPs for this machine's node
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct AddressesArgs {
    /// Configuration of the node (TOML)
    #[arg(long, value_name = "FILE", env = "ROOST_CONFIG")]
    config: PathBuf,
}

impl AddressesArgs {
    pub(super) fn execute(self) -> anyhow::Result<()> {
        let config = NodeConfig::load(&self.config)?;
        let _log = Log::start(&config.log)?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        let runtime = runtime.context("cannot start the runtime")?;
        runtime.block_on(address_daemon::serve(
            config.addresses,
            config.sessions.drain,
        ))
    }
}
