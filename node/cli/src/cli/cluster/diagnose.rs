//! `roost cluster diagnose`

mod archive;
mod bundle;
mod redact;

use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::Args;
use roost::clock;
use roost::daemon::config::NodeConfig;
use roost::daemon::owner_socket::KeyRequest;
use roost::files::{self, FileError};
use roost::output::{one_line, outln};
use roost_cluster::CLUSTER_KEY_NAME;
use roost_model::{ConnectionString, HubName};
use serde_json::{Value, json};

use crate::dev::Manifest;
use crate::service::{Credential, Target, TargetArgs, read_connection_string};
use bundle::Bundle;

const EXAMPLES: &str = "\
Examples:
  roost cluster diagnose
  roost cluster diagnose --config /etc/roost/node.toml    on a node: adds its settings and metrics
  roost cluster diagnose --node 10.0.0.2 --probes 10.0.0.2:9600 --out report.tar.gz

The archive has no keys, twins or messages. It does name hubs, devices, files and addresses.
Its summary.json lists what could not be fetched, which does not change the exit status.";

/// Write an archive for a bug report: versions, status, settings, metrics and recent operations
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct DiagnoseArgs {
    /// The archive to create; `-` is standard output [default: roost-diagnosis-TIME.tar.gz]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,

    /// Configuration of a node on this machine, for its settings, its metrics and access to all hubs; may be repeated
    #[arg(long, value_name = "FILE")]
    config: Vec<PathBuf>,

    /// Also ask this node for its view of the cluster; may be repeated
    #[arg(long, value_name = "HOST[:PORT]")]
    node: Vec<String>,

    /// A node's `https.probes` address, for its metrics and readiness; may be repeated
    #[arg(long, value_name = "HOST:PORT", value_parser = super::address)]
    probes: Vec<String>,

    /// Connection string of a hub's owner, or a file with it, for that hub's settings and operations; may be repeated
    #[arg(long, value_name = "STRING")]
    hub_key: Vec<String>,

    /// How long to wait for each response
    #[arg(long, value_name = "DURATION", default_value = "15s", value_parser = super::super::duration)]
    timeout: Duration,

    #[command(flatten)]
    target: TargetArgs,
}

impl DiagnoseArgs {
    pub(super) async fn execute(mut self) -> anyhow::Result<()> {
        let now = clock::after(Duration::ZERO);
        let time = clock::to_the_second(now);
        let default_name = format!("roost-diagnosis-{}.tar.gz", time.replace(':', ""));
        let out = self.out.take().unwrap_or_else(|| default_name.into());
        ensure!(
            !out.is_file(),
            "{} exists: give --out another file",
            out.display()
        );
        let mut bundle = self.collect().await?;
        let summary =
            json!({"version": env!("CARGO_PKG_VERSION"), "time": time, "missing": bundle.missing});
        bundle
            .files
            .insert("summary.json".to_owned(), format!("{summary:#}\n"));
        for (part, reason) in &bundle.missing {
            eprintln!("missing {}: {}", one_line(part), one_line(reason));
        }
        let bytes = archive::pack(&bundle.files, now.0 / 1000)?;
        write_archive(&out, &bytes).map_err(|error| FileError::new("write", &out, error))?;
        Ok(())
    }

    async fn collect(mut self) -> anyhow::Result<Bundle> {
        let mut target = self.target.resolve_cluster()?;
        target.hosts.append(&mut self.node);
        let mut keys = Vec::new();
        for key in &self.hub_key {
            keys.push(read_connection_string(key).context("--hub-key")?);
        }
        if target.policy()? != CLUSTER_KEY_NAME {
            keys.push(target.credential.key()?.clone());
        }
        if target.is_development
            && let Ok(Some(manifest)) = Manifest::read(&self.target.data)
        {
            for node in manifest.nodes {
                self.config
                    .push(self.target.data.join(format!("node-{}.toml", node.id)));
            }
        }
        let mut bundle = Bundle::new(self.timeout);
        let configs = bundle.add_settings(&self.config);
        let local_probes = configs.iter().filter_map(|config| config.https.probes);
        self.probes
            .extend(local_probes.map(|address| address.to_string()));
        bundle.add_probes(&self.probes).await;
        let status = bundle.add_status(&mut target).await;
        let nodes = items(&status["nodes"]).len().max(1);
        if configs.len() < nodes {
            bundle.add_missing(
                "settings of some nodes".to_owned(),
                "run this on each node with --config",
            );
        }
        if self.probes.len() < nodes {
            bundle.add_missing(
                "metrics of some nodes".to_owned(),
                "give --probes for each node",
            );
        }
        add_hubs(&mut bundle, &target, &status, keys, &configs).await;
        Ok(bundle)
    }
}

/// Adds the hubs that `status` lists, and then any other hub for which `keys` has a connection string.
async fn add_hubs(
    bundle: &mut Bundle,
    target: &Target,
    status: &Value,
    mut keys: Vec<ConnectionString>,
    configs: &[NodeConfig],
) {
    let as_owner = |connection_string| Target {
        credential: Credential::Key(connection_string),
        ..target.clone()
    };
    for hub in items(&status["hubs"]) {
        let name = hub["name"].as_str().unwrap_or_default();
        bundle.add_partitions(target, name).await;
        let supplied_key = keys.iter().position(|key| {
            let host = key.host.as_str();
            host == name || items(&hub["aliases"]).contains(&Value::from(host))
        });
        let supplied_key = supplied_key.map(|index| keys.remove(index));
        if let Some(key) = supplied_key.or_else(|| local_key(configs, name, bundle.timeout)) {
            bundle.add_hub(&as_owner(key), name).await;
        } else {
            bundle.add_missing(
                format!("settings and operations of {name}"),
                "give --hub-key, or --config on a node",
            );
        }
    }
    for key in keys {
        let name = key.host.to_string();
        bundle.add_hub(&as_owner(key), &name).await;
    }
}

/// Requests a hub's owner key from the nodes on this machine, as `roost policy recover` does.
fn local_key(configs: &[NodeConfig], hub: &str, timeout: Duration) -> Option<ConnectionString> {
    let request = KeyRequest {
        hub: Some(HubName::parse(hub).ok()?),
        policy: None,
    };
    configs
        .iter()
        .find_map(|config| request.send(&config.storage.dir, timeout).ok()?.ok())
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

fn write_archive(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let files::Target::File(target) = files::target(path)? else {
        let mut stream = files::open_stream(path)?;
        stream.write_all(bytes)?;
        return stream.flush();
    };
    let mut file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(target)?;
    file.write_all(bytes)?;
    outln!("wrote {}", path.display());
    Ok(())
}
