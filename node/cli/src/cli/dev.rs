//! `roost dev`

mod demo;
mod devices;
mod owner;

use std::net::Ipv4Addr;
use std::path::PathBuf;

use clap::Args;
use roost_model::HubName;
use roost_model::limits::MAX_PARTITIONS;

use super::input;
use crate::dev::{self, DEFAULT_DATA, Manifest, Options};

use devices::DeviceFile;

const EXAMPLES: &str = "\
Examples:
  roost dev                        three nodes on 127.0.0.1, 127.0.0.2 and 127.0.0.3
  roost dev --demo                 with a simulated fleet, a route, a rollout and alarms
  roost dev --nodes 1              one node: quicker, nothing is replicated
  roost dev --fresh                delete what an earlier run left and start over
  roost dev --plaintext            also MQTT without TLS, at port 1883
  kill -9 PID                      try it: no acknowledged message is lost, and the printed
                                   command starts the node again

A second hub, in another terminal:
  roost cluster key
  roost hub create b.local
  roost device create thermostat-1 --hub b.local

A hub with fixed connection strings, for tests (docs/guides/testing.md):
  roost dev --key @test.key --hostname localhost --devices devices.csv --listen 0.0.0.0

Devices and back ends use the standard ports 8883 and 443. On most systems port 443 needs
  sudo sysctl -w net.ipv4.ip_unprivileged_port_start=443

The folder holds the CA, certificates, policies, one configuration, log and data folder per node,
and dev.json with everything that a program needs to use the cluster.";

/// Start a cluster of real nodes on this machine
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct DevArgs {
    /// Number of nodes [default: as in the folder's existing cluster, else 3; 1 with --listen 0.0.0.0]
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=64))]
    nodes: Option<u8>,

    /// Folder of the cluster
    #[arg(long, value_name = "DIR", env = "ROOST_DATA", default_value = DEFAULT_DATA)]
    data: PathBuf,

    /// Delete the folder's existing cluster first; other files are kept
    #[arg(long)]
    fresh: bool,

    /// Run a simulated fleet, and create a route, a rollout and alarm rules for it unless they exist
    #[arg(long)]
    demo: bool,

    /// Name of the first hub [default: roost.local]
    #[arg(long, value_name = "NAME")]
    hub: Option<String>,

    /// Partitions of the event stream [default: as in the folder's existing cluster, else 4]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=i64::from(MAX_PARTITIONS)))]
    partitions: Option<u16>,

    /// Address of the first node; the others get consecutive addresses [default: 127.0.0.1]
    #[arg(long, value_name = "ADDRESS")]
    first_address: Option<Ipv4Addr>,

    /// Host name of the connection strings; the certificate covers it [default: the first address]
    #[arg(long, value_name = "NAME", env = "ROOST_DEV_HOSTNAME")]
    hostname: Option<HubName>,

    /// Primary key of all five policies: 16 to 64 bytes as base64, or a file with it [default: random keys]
    #[arg(
        long,
        value_name = "KEY",
        env = "ROOST_DEV_KEY",
        hide_env_values = true
    )]
    key: Option<String>,

    /// Devices to import before the hub is announced as ready, in any format of `roost import`
    #[arg(long, value_name = "FILE", env = "ROOST_DEV_DEVICES")]
    devices: Option<PathBuf>,

    /// Also accept clients at this address of the machine; 0.0.0.0 is all addresses, and allows one node only
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<Ipv4Addr>,

    /// Also accept plain MQTT devices without TLS, at port 1883; their passwords travel in the clear
    #[arg(long)]
    plaintext: bool,

    /// Stop when standard input ends, so that the cluster ends with the program that started it
    #[arg(long)]
    until_stdin_closes: bool,
}

impl DevArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let key = self.key.map(|key| input::key("--key", &key)).transpose()?;
        let devices = self.devices.as_deref().map(DeviceFile::read).transpose()?;
        let is_new = self.fresh || !dev::has_cluster(&self.data);
        let options = Options {
            directory: self.data,
            fresh: self.fresh,
            nodes: self.nodes,
            hub: self.hub,
            partitions: self.partitions,
            first_address: self.first_address,
            hostname: self.hostname,
            key,
            listen: self.listen,
            plaintext: self.plaintext,
            until_stdin_closes: self.until_stdin_closes,
        };
        let populate = async |manifest: &Manifest| {
            if is_new && let Err(error) = owner::set_link_host(manifest).await {
                input::warn(&format!("cannot set jobs.link_host: {error:#}"));
            }
            let changes_hub = self.plaintext || devices.is_some() || self.demo;
            if changes_hub && !is_new && owner::is_at_standby(manifest).await {
                input::warn(
                    "this site is not the hub's primary, so --plaintext, --devices and --demo do not change the hub",
                );
                return Ok(None);
            }
            if self.plaintext {
                owner::allow_plaintext(manifest).await?;
            }
            if let Some(devices) = devices {
                devices.import(manifest).await?;
            }
            if self.demo {
                demo::start(manifest).await.map(Some)
            } else {
                Ok(None)
            }
        };
        Ok(dev::run(options, populate).await?)
    }
}
