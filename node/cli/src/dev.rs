//! `roost dev`: a cluster of real node processes on this machine's loopback addresses.
//!
//! ```text
//! settings (dev.toml) ─► ports free? ─► certificates, policies, node-{i}.toml
//!                                                          │
//!      dev.json, summary ◄── devices ◄── /readyz of each ◄─┴─ one process per node
//!            │
//!       supervise: report exits and restarts ── SIGINT/SIGTERM ──► stop all
//! ```
//!
//! A node that dies is not restarted automatically. The command to restart it is printed, and a node that
//! is started by hand is recognised by the lock on its data folder.

mod dashboard;
mod error;
mod files;
mod manifest;
mod nodes;
mod ownership;
mod policies;
mod ports;
mod process;
mod ready;
mod rollback;
mod rsa;
mod settings;
mod summary;
mod supervise;

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use roost::daemon::config::NodeConfig;
use roost::output::note;
use roost::policies::Policies;
use roost::signals::Signals;
use roost_http::DashboardConfig;
use roost_kafka::KafkaConfig;
use roost_model::{HubName, SymmetricKey};

use files::Prepared;
use nodes::DevNode;
use settings::{Requested, Settings};
use summary::Summary;
use supervise::Supervisor;

pub(crate) use dashboard::{LINK_LIFETIME, sign_in_link};
pub(crate) use error::DevError;
pub(crate) use manifest::Manifest;
pub(crate) use rollback::Rollback;
pub(crate) use settings::has_cluster;

/// How long the certificates are valid; they are reissued at every start.
const CERTIFICATE_LIFETIME: Duration = Duration::from_secs(2 * 365 * 24 * 60 * 60);

/// The default folder of `roost dev`, in which the other commands look for a cluster.
pub(crate) const DEFAULT_DATA: &str = "roost-data";

/// The command-line options. Omitted ones take the values that an earlier run saved in the folder.
#[derive(Debug)]
pub(crate) struct Options {
    pub(crate) directory: PathBuf,
    pub(crate) fresh: bool,
    pub(crate) nodes: Option<u8>,
    pub(crate) hub: Option<String>,
    pub(crate) partitions: Option<u16>,
    pub(crate) first_address: Option<Ipv4Addr>,
    pub(crate) hostname: Option<HubName>,
    /// The primary key of every policy.
    pub(crate) key: Option<SymmetricKey>,
    /// An extra client address for the first node. It is not saved for later runs.
    pub(crate) listen: Option<Ipv4Addr>,
    /// Whether the nodes also accept MQTT without TLS. It is not saved for later runs.
    pub(crate) plaintext: bool,
    pub(crate) until_stdin_closes: bool,
}

/// Runs the cluster until a stop signal arrives. `populate` runs once the nodes serve, before `dev.json` is written.
/// Its result is dropped before the nodes stop.
///
/// # Errors
/// The cluster cannot be started; any nodes that did start are stopped.
pub(crate) async fn run<T>(
    options: Options,
    populate: impl AsyncFnOnce(&Manifest) -> Result<T, DevError>,
) -> Result<(), DevError> {
    let started = Instant::now();
    let mut signals = Signals::listen().map_err(DevError::Signals)?;
    if options.until_stdin_closes {
        signals = signals.until_stdin_closes();
    }
    let directory = absolute(&options.directory)?;
    let (settings, nodes) = plan(&directory, &options, options.fresh)?;
    if options.fresh {
        settings::wipe(&directory)?;
    }
    let rollback = Rollback::record(&directory);
    let prepared = settings
        .save(&directory)
        .and_then(|()| files::prepare(&directory, &settings, &nodes, options.key.as_ref()))
        .inspect_err(|_| rollback.undo())?;
    manifest::remove(&directory)?;

    let mut supervisor = Supervisor::start(nodes).inspect_err(|_| rollback.undo())?;
    let startup = tokio::select! {
        biased;
        () = signals.stop() => Err(DevError::Interrupted),
        manifest = wait_and_populate(&mut supervisor, &directory, &settings, &prepared, populate) => manifest,
    };
    let announced = startup
        .and_then(|(manifest, clients)| manifest.write(&directory).map(|()| (manifest, clients)));
    let (manifest, clients) = match announced {
        Ok(announced) => announced,
        Err(error) => {
            supervisor.stop_all(&mut signals).await;
            return match error {
                DevError::Interrupted => Ok(()),
                // Keep the folder, because these errors refer to a log in it.
                DevError::Exited { .. } | DevError::NotReady { .. } => Err(error),
                error => {
                    rollback.undo();
                    Err(error)
                }
            };
        }
    };
    let summary = Summary {
        manifest: &manifest,
        directory: &directory,
        settings: &settings,
        listen: options.listen,
        plaintext: options.plaintext,
        elapsed: started.elapsed(),
    };
    note!("{summary}");
    prepared.rsa.generate_in_background();
    tokio::select! {
        () = supervisor.watch(manifest, &directory) => {}
        () = signals.stop() => {}
    }
    drop(clients);
    supervisor.stop_all(&mut signals).await;
    Ok(())
}

/// Prepares the folder of a trial restore, without starting its node. An earlier trial in it is deleted. Returns the
/// node's configuration, the hub's policies, and the means to remove the files again.
///
/// # Errors
/// The folder holds anything else or cannot be written, or a port is in use.
pub(crate) fn prepare_trial(
    options: &Options,
) -> Result<(NodeConfig, Policies, Rollback), DevError> {
    let directory = absolute(&options.directory)?;
    let is_empty = directory
        .read_dir()
        .map_or(true, |mut entries| entries.next().is_none());
    if !is_empty && !settings::is_trial(&directory) {
        return Err(DevError::NotATrial(directory));
    }
    let (mut settings, nodes) = plan(&directory, options, true)?;
    settings.is_trial = true;
    settings::wipe(&directory)?;
    let rollback = Rollback::record(&directory);
    let prepare = || {
        settings.save(&directory)?;
        let prepared = files::prepare(&directory, &settings, &nodes, None)?;
        let config = NodeConfig::load(&nodes::config_of(&directory, 1))?;
        Ok::<_, DevError>((config, prepared.policies))
    };
    let (config, policies) = prepare().inspect_err(|_| rollback.undo())?;
    Ok((config, policies, rollback))
}

fn absolute(directory: &Path) -> Result<PathBuf, DevError> {
    std::path::absolute(directory).map_err(|source| DevError::Folder {
        path: directory.to_owned(),
        source,
    })
}

/// Checks the options against the folder and the machine's ports, and changes nothing.
fn plan(
    directory: &Path,
    options: &Options,
    is_fresh: bool,
) -> Result<(Settings, Vec<DevNode>), DevError> {
    let requested = Requested {
        nodes: options.nodes,
        hub: options.hub.clone(),
        partitions: options.partitions,
        first_address: options.first_address,
        hostname: options.hostname.clone(),
        listens_on_all: options
            .listen
            .is_some_and(|address| address.is_unspecified()),
    };
    let settings = if is_fresh {
        Settings::new(requested)?
    } else {
        Settings::load_or_default(directory, requested)?
    };
    let mut nodes = nodes::plan(directory, &settings, options.listen)?;
    ports::check_no_node_runs(directory)?;
    let dashboard_port = ports::first_free(&nodes, DashboardConfig::USUAL_PORT);
    let kafka_port = ports::first_free(&nodes, KafkaConfig::USUAL_PORT);
    for node in &mut nodes {
        node.dashboard_port = dashboard_port;
        node.kafka_port = kafka_port;
        node.accepts_plaintext = options.plaintext;
    }
    ports::check(&nodes)?;
    Ok((settings, nodes))
}

async fn wait_and_populate<T>(
    supervisor: &mut Supervisor,
    directory: &Path,
    settings: &Settings,
    prepared: &Prepared,
    populate: impl AsyncFnOnce(&Manifest) -> Result<T, DevError>,
) -> Result<(Manifest, T), DevError> {
    supervisor.wait_until_ready().await?;
    let manifest = Manifest::new(directory, settings, prepared, supervisor.processes())?;
    let clients = populate(&manifest).await?;
    Ok((manifest, clients))
}
