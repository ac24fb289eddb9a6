//! `roost standby set`

use std::path::PathBuf;

use clap::Args;
use roost::output::{Paint, outln};
use roost_admin::standby::PeerChange;
use roost_model::HubName;

use super::peer;
use crate::service::{ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost standby set hub.example.com --peer-via 10.1.0.1,10.1.0.2,10.1.0.3:8443
  roost standby set hub.example.com --peer-ca other-site-ca.pem
  roost standby set b.example.com          only trust the other site

Each site has its own setting. The command also lets this cluster dial the other site and replay
its log. If the primary's cluster has a cluster key, run this command once at the primary
before the first planned failover.";

/// Change how this site reaches the other one, and trust it; needs the cluster key, if there is one
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct SetArgs {
    /// The hub's name
    name: HubName,

    /// The HTTPS listeners of the other site's nodes, each as HOST or HOST:PORT
    #[arg(long, value_name = "HOSTS", value_delimiter = ',', value_parser = peer::parse_address)]
    peer_via: Vec<String>,

    /// File of the CA that has issued the other site's certificate for the hub's name
    #[arg(long, value_name = "FILE")]
    peer_ca: Option<PathBuf>,

    /// Verify the other site with the system's CAs again
    #[arg(long, conflicts_with = "peer_ca")]
    no_peer_ca: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl SetArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let name = &self.name;
        let ca = self.peer_ca.as_deref().map(peer::read_ca).transpose()?;
        let change = PeerChange {
            addresses: Some(self.peer_via).filter(|addresses| !addresses.is_empty()),
            ca_certificate: ca.or_else(|| self.no_peer_ca.then(String::new)),
        };
        client.change_peer(name, &change).await?;
        outln!(
            "{} the other site of {name}; `roost standby status {name}` shows whether it answers",
            Paint::stdout().good("set")
        );
        Ok(())
    }
}
