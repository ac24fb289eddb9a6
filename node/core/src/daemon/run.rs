//! The lifecycle of a node, from startup to shutdown.
//!
//! ```text
//! claim data folder ─► probes ─► cluster ─► actors ─► edge ─► MQTT, AMQP, HTTPS, Kafka
//!                                                                │  until a signal, a failure of the
//!                                                                ▼  cluster layer or of a listener
//!                  cluster hands over and flushes ◄─ actors ◄─ addresses move and listeners drain, unless it failed
//! ```

mod admin;
mod certificates;
mod client_listeners;
mod deleted_hubs;
mod files;
mod folders;
mod full_disk;
mod hub;
mod listeners;
mod metrics;
mod probes;
mod restore;
mod standby;

use std::mem::ManuallyDrop;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, ensure};
use roost_cluster::transport::tcp::{CertificatePaths, TcpTransport};
use roost_cluster::{Cluster, ConsensusRuntime, LaunchOptions, Storage, SystemClock};
use roost_model::NodeId;
use rustix::fs::Mode;
use tokio_util::sync::CancellationToken;

use crate::daemon::config::NodeConfig;
use crate::daemon::instance::Instance;
use crate::daemon::{memory, scheduling, telemetry};
use crate::signals::Signals;

use crate::daemon::stop_timeouts::{DRAIN_GRACE, HANDOVER_TIMEOUT};
use files::FileLimit;
use listeners::Listeners;
use probes::State;

/// Runs a node until it receives a stop signal. `file` is the source of `config`.
///
/// # Errors
/// The node cannot start, or the cluster layer or a listener has failed.
pub async fn run(config: NodeConfig, file: &Path) -> anyhow::Result<()> {
    let folder = config.storage.dir.clone();
    let outcome = run_until_stopped(config, file.to_owned()).await;
    outcome.map_err(|error| full_disk::explain(error, &folder))
}

async fn run_until_stopped(config: NodeConfig, file: PathBuf) -> anyhow::Result<()> {
    let mut signals = Signals::listen()
        .context("cannot listen for signals")?
        .without_hang_up();
    // The node's files contain keys, and an existing folder may be readable by other users.
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
    folders::check(&config)?;
    // The locks last until the process exits: it holds its ports and databases for a moment after this has returned.
    let instance = ManuallyDrop::new(Instance::claim(&config.storage.dir).await?);
    let _files_instance = ManuallyDrop::new(claim_files(&config).await?);
    let files = FileLimit::raise();
    let recorder = telemetry::start_metrics()?;
    metrics::describe();
    let version = env!("CARGO_PKG_VERSION");
    tracing::info!(node = config.cluster.node_id, hub = %config.hub.name, version, "starting");
    scheduling::apply(&config.node);

    let shutdown = CancellationToken::new();
    let state = State::new(recorder);
    probes::serve(&config.https, &state, files.probes(), &shutdown)?;

    let last_used = config.storage.last_used();
    let cluster = start_cluster(&config).await?;
    enable_restart_check(&cluster, file).await;
    let sampling = memory::sample_periodically();
    tokio::spawn(shutdown.clone().run_until_cancelled_owned(sampling));
    hub::warn_of_ignored_settings(&cluster, config.hub_configuration());
    let started = folders::protect_files(&config, &cluster, last_used)
        .and_then(|()| Listeners::start(&config, &cluster, files, &shutdown));
    let listeners = match started {
        Ok(listeners) => listeners,
        Err(error) => {
            cluster.shutdown().await;
            if !cluster.has_taken_part() {
                instance.remove_created_files();
            }
            return Err(error);
        }
    };
    state.started(cluster.clone());
    let mut ended = tokio::spawn(listeners.ended());

    let outcome = tokio::select! {
        () = signals.stop() => Ok(()),
        () = state.log_readiness() => Ok(()),
        error = wait_for_failure(&cluster) => Err(error),
        ended = &mut ended => match ended {
            Ok(Ok(())) => Err(anyhow::anyhow!("the listeners have stopped")),
            Ok(Err(error)) => Err(error),
            Err(error) => Err(error.into()),
        },
    };
    tracing::info!("stopping");
    state.stopping();
    if outcome.is_ok() {
        cluster.hand_over_addresses().await;
    }
    shutdown.cancel();
    // A failed node cannot forward received messages, so skip draining: the sooner its sockets close, the sooner its
    // devices reconnect elsewhere.
    if outcome.is_ok()
        && !ended.is_finished()
        && tokio::time::timeout(config.sessions.drain + DRAIN_GRACE, &mut ended)
            .await
            .is_err()
    {
        tracing::warn!("the listeners did not drain in time");
    }
    if tokio::time::timeout(HANDOVER_TIMEOUT, cluster.shutdown())
        .await
        .is_err()
    {
        tracing::warn!("the cluster layer did not stop in time; its log will be replayed");
    }
    if outcome.is_err() && !cluster.has_taken_part() {
        instance.remove_created_files();
    }
    tracing::info!("stopped");
    outcome
}

async fn enable_restart_check(cluster: &Cluster, file: PathBuf) {
    // A pipe cannot be read again.
    if file.is_file() {
        let me = cluster.me();
        let check = move || check_restart(&file, me).map_err(|error| format!("{error:#}"));
        cluster.set_restart_check(check).await;
    }
}

/// Repeats the checks of a start that change nothing. Returns the paths of the certificates for links to other nodes.
fn check_restart(file: &Path, me: NodeId) -> anyhow::Result<CertificatePaths> {
    let config = NodeConfig::load(file)?;
    let id = config.cluster.me();
    ensure!(id == me, "cluster.node_id is now {id}");
    ensure!(
        config.has_data(),
        "storage.dir {} holds no data",
        config.storage.dir.display()
    );
    folders::check(&config)?;
    config.founding_policies()?;
    config.tls.check()?;
    Ok(config.cluster.certificates)
}

/// Waits until the cluster layer fails, and returns the reason.
async fn wait_for_failure(cluster: &Cluster) -> anyhow::Error {
    let mut failed = cluster.failed();
    let reason = failed
        .wait_for(Option::is_some)
        .await
        .ok()
        .and_then(|reason| reason.clone());
    anyhow::anyhow!(reason.unwrap_or_else(|| "the cluster layer has stopped".to_owned()))
}

/// Locks a separate files folder. Two nodes sharing one would count as two replicas and delete each other's data.
pub async fn claim_files(config: &NodeConfig) -> anyhow::Result<Option<Instance>> {
    Ok(match &config.files.dir {
        Some(dir) if *dir != config.storage.dir => Some(Instance::claim(dir).await?),
        _ => None,
    })
}

async fn start_cluster(config: &NodeConfig) -> anyhow::Result<Cluster> {
    let (policies, warnings) = config.founding_policies()?;
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    let runtime = ConsensusRuntime::start(config.node.consensus_threads)
        .context("cannot start the consensus threads")?;
    let transport = runtime
        .within(|| TcpTransport::bind(config.cluster.listen, &config.cluster.certificates))
        .with_context(|| format!("cannot listen for other nodes on {}", config.cluster.listen))?;
    let cluster = Cluster::launch(
        Storage::open(&config.storage, config.cluster.me())?,
        config.cluster.clone(),
        Arc::new(transport),
        Arc::new(SystemClock),
        config.new_hub(policies),
        LaunchOptions::default()
            .runtime(runtime)
            .disk_timeouts(&config.node)
            .background_yield_latency(config.node.background_yield_latency)
            .standby_check_timeout(config.node.standby_check_timeout)
            .zone(config.node.zone.clone())
            .disk_reserve_bytes(config.node.disk_reserve_bytes)
            .placement_reserve_bytes(config.node.placement_reserve_bytes),
    );
    Ok(cluster.await?)
}
