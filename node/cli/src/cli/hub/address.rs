//! `roost hub address …`

use std::net::IpAddr;

use anyhow::{Context, bail};
use clap::{Args, Subcommand};
use reqwest::Method;
use roost::output::{Paint, Table, one_line, out, outln, pretty_json};
use roost_admin::{AddressMove, AddressStatus};
use roost_model::HubName;

use crate::service::{Received, ServiceClient, ServiceError, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost hub address add hub.example.com 10.0.0.61
  roost hub address add hub.example.com fd00::61
  roost hub address list
  roost hub address move hub.example.com 10.0.0.61 --to 3
  roost hub address spread                  after a node has come back
  roost hub address remove hub.example.com fd00::61

One node holds each address. When it stops or dies, or the hub moves, another one takes it. Each
node needs `roost addresses` beside it: see docs/operations/floating-ips.md. These commands need
the cluster key, if there is one. Give --via NODE if the hub's name resolves to an address that
the command moves.";

/// Manage floating IPs: addresses that stay with a hub, whichever node serves them
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct AddressArgs {
    #[command(subcommand)]
    command: AddressCommand,
}

#[derive(Debug, Subcommand)]
enum AddressCommand {
    /// List the floating IPs of all hubs, and the nodes that hold them
    List(ListArgs),
    /// Add a floating IP to a hub; the address must not be in use by another machine
    Add(SingleAddressArgs),
    /// Remove a floating IP from a hub; its connections are closed
    Remove(SingleAddressArgs),
    /// Move a floating IP to another node of its hub; its devices reconnect once
    Move {
        #[command(flatten)]
        address: SingleAddressArgs,

        /// The node [default: the one with the fewest addresses]
        #[arg(long, value_name = "ID")]
        to: Option<u64>,
    },
    /// Spread the floating IPs evenly over the nodes
    Spread(ListArgs),
}

#[derive(Debug, Args)]
struct SingleAddressArgs {
    /// The hub's name
    name: HubName,

    /// An IPv4 or IPv6 address, without a prefix length
    #[arg(value_parser = parse_address)]
    address: IpAddr,

    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Args)]
struct ListArgs {
    /// Print the addresses as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

fn parse_address(text: &str) -> Result<IpAddr, String> {
    let bare = text.trim().trim_start_matches('[').trim_end_matches(']');
    bare.parse().map_err(|_| match bare.split_once('/') {
        Some((address, _)) => format!("omit the prefix length: {address}"),
        None => "not an IP address".to_owned(),
    })
}

impl AddressArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            AddressCommand::List(args) => {
                let client = ServiceClient::new(&args.target.resolve_cluster()?)?;
                args.print(
                    &client
                        .get(&["admin", "addresses"], &[])
                        .await?
                        .json()
                        .await?,
                )
            }
            AddressCommand::Spread(args) => {
                let client = ServiceClient::new(&args.target.resolve_cluster()?)?;
                let spread = client
                    .send_bytes(Method::POST, &["admin", "addresses", "spread"], Vec::new())
                    .await;
                args.print(&spread.map_err(with_hint)?.json().await?)
            }
            AddressCommand::Add(args) => args.add().await,
            AddressCommand::Remove(args) => args.remove().await,
            AddressCommand::Move { address, to } => address.relocate(to).await,
        }
    }
}

impl SingleAddressArgs {
    async fn add(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let ip = self.address.to_string();
        let path = ["admin", "hubs", self.name.as_str(), "addresses", &ip];
        let response = client.send_bytes(Method::PUT, &path, Vec::new()).await?;
        self.report_holder("added", response.json().await?)?;
        outln!(
            "Let {} resolve to it. Clients that connect by IP address need it in the nodes' certificate.",
            self.name
        );
        Ok(())
    }

    async fn remove(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let ip = self.address.to_string();
        client
            .delete(&["admin", "hubs", self.name.as_str(), "addresses", &ip])
            .await?;
        outln!(
            "{} {ip} from {}",
            Paint::stdout().good("removed"),
            self.name
        );
        Ok(())
    }

    async fn relocate(self, to: Option<u64>) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve_cluster()?)?;
        let ip = self.address.to_string();
        let path = [
            "admin",
            "hubs",
            self.name.as_str(),
            "addresses",
            &ip,
            "move",
        ];
        let response = client
            .send_json(Method::POST, &path, &AddressMove { to })
            .await;
        self.report_holder("moved", response.map_err(with_hint)?.json().await?)
    }

    fn report_holder(&self, verb: &str, addresses: Vec<AddressStatus>) -> anyhow::Result<()> {
        let ip = self.address;
        let status = addresses.into_iter().find(|status| status.address == ip);
        let status = status.with_context(|| format!("{ip} was removed meanwhile"))?;
        if let Some(problem) = status.problem {
            bail!(
                "{ip} was {verb}, but node {} reports: {}",
                status.node,
                one_line(&problem)
            );
        }
        outln!(
            "{} {ip}; node {} holds it",
            Paint::stdout().good(verb),
            status.node
        );
        Ok(())
    }
}

/// Adds a hint to a transient error: moving the address that the command uses closes its own connection.
fn with_hint(error: ServiceError) -> anyhow::Error {
    if error.is_transient() {
        anyhow::Error::from(error)
            .context("the address may have moved: see `roost hub address list`")
    } else {
        error.into()
    }
}

impl ListArgs {
    fn print(&self, addresses: &Received<Vec<AddressStatus>>) -> anyhow::Result<()> {
        if self.json {
            outln!("{}", pretty_json(addresses)?);
        } else if addresses.is_empty() {
            outln!("No hub has a floating IP. `roost hub address add` adds one.");
        } else {
            let mut table = Table::new(["address", "hub", "node", "state"]);
            for status in addresses.iter() {
                let state = status.problem.clone().unwrap_or_else(|| "held".to_owned());
                table.row([
                    status.address.to_string(),
                    status.hub.clone(),
                    status.node.to_string(),
                    state,
                ]);
            }
            out!("{table}");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brackets_are_accepted_and_a_prefix_length_is_rejected() {
        assert_eq!(
            parse_address(" [FD00::61]"),
            Ok("fd00::61".parse().unwrap())
        );
        let refused = parse_address("10.0.0.61/24");
        assert_eq!(refused, Err("omit the prefix length: 10.0.0.61".to_owned()));
    }
}
