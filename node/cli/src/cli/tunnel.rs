//! `roost tunnel`

mod forward;
mod port;

use clap::{Args, Subcommand};
use roost::output::{Table, out, outln, pretty_json};
use roost_admin::DeviceStream;
use roost_model::device_stream::StreamId;

use crate::service::{Received, ServiceClient, TargetArgs};
use crate::style;

const EXAMPLES: &str = "\
Examples:
  roost tunnel lamp-1 --port 2222:22 --port 8080:web
  ssh -o ProxyCommand='roost tunnel %n --stdio 22' root@lamp-1
  roost tunnel list
  roost tunnel close 68a3f01c2b400001

The device runs `roost agent`, or an Azure SDK that accepts device streams.";

/// Reach a port of a device through the hub, such as its SSH server
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(super) struct TunnelArgs {
    #[command(subcommand)]
    command: Option<TunnelCommand>,

    #[command(flatten)]
    forward: forward::ForwardArgs,
}

#[derive(Debug, Subcommand)]
enum TunnelCommand {
    List(ListArgs),
    Close(CloseArgs),
}

/// List the hub's open tunnels and other device streams
#[derive(Debug, Args)]
struct ListArgs {
    /// Print them as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

/// Close a tunnel with all its connections
#[derive(Debug, Args)]
struct CloseArgs {
    /// Its id, as `roost tunnel list` shows it
    id: StreamId,

    #[command(flatten)]
    target: TargetArgs,
}

impl TunnelArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            None => self.forward.execute().await,
            Some(TunnelCommand::List(args)) => args.execute().await,
            Some(TunnelCommand::Close(args)) => args.execute().await,
        }
    }
}

impl ListArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let streams: Received<Vec<DeviceStream>> =
            client.get(&["admin", "streams"], &[]).await?.json().await?;
        if self.json {
            outln!("{}", pretty_json(&streams)?);
            return Ok(());
        }
        if streams.is_empty() {
            outln!("no tunnel is open");
            return Ok(());
        }
        let mut table = Table::new([
            "id",
            "device",
            "name",
            "policy",
            "from",
            "since",
            "bytes to device",
            "bytes from device",
        ]);
        for stream in streams.iter().cloned() {
            table.row([
                stream.id,
                stream.target,
                stream.name,
                stream.policy,
                stream.service_peer.unwrap_or_default(),
                style::time(stream.requested_at),
                stream.bytes_to_device.to_string(),
                stream.bytes_from_device.to_string(),
            ]);
        }
        out!("{table}");
        Ok(())
    }
}

impl CloseArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let id = self.id.to_string();
        client.delete(&["admin", "streams", &id]).await?;
        outln!("closed {id}");
        Ok(())
    }
}
