//! A node from its first log line to its last.
//!
//! ```text
//! claim data folder ─► probes ─► cluster ─► actors ─► edge ─► MQTT, AMQP, HTTPS
//!                                                                │  until a signal, a failure of the
//!                                                                ▼  cluster layer or of a listener
//!                  cluster hands over and flushes ◄─ actors ◄─ addresses move and listeners drain, unless it failed
//! ```

mod admin;
mod certificates;
mod deleted_hubs;
mod files;
mod full_disk;
mod hub;
mod metrics;
mod probes;
mod restore;

use std::sync::Arc;

use anyhow::{Context, bail};
use roost_actors::Hubs;
use roost_cluster::transport::tcp::TcpTransport;
use roost_cluster::{Cluster, SystemClock};
use roost_edge::Edge;
use roost_http::{HttpState, WebSocketTunnels};
use rustix::fs::Mode;
use tokio_util::sync::CancellationToken;

use crate::daemon::address_daemon::AddressDaemonClient;
use crate::daemon::config::NodeConfig;
use crate::daemon::instance::Instance;
use crate::daemon::{owner_socket, telemetry};
use crate::policies::Policies;
use crate::signals::Signals;

use crate::daemon::stop_timeouts::{DRAIN_GRACE, HAND_OVER};
use certificates::Certificates;
use files::FileLimit;
use probes::State;

/// The listeners of a node; each resolves when it has ended.
struct Listeners {
    mqtt: roost_mqtt::ServerHandle,
    amqp: roost_amqp::ServerHandle,
    https: roost_http::ServerHandle,
}

/// Runs a node until it is told to stop.
///
/// # Errors
/// The node cannot start, or the cluster layer or a listener has failed.
pub(crate) async fn run(config: NodeConfig) -> anyhow::Result<()> {
    let folder = config.storage.dir.clone();
    let outcome = run_until_stopped(config).await;
    outcome.map_err(|error| full_disk::explain(error, &folder))
}

async fn run_until_stopped(config: NodeConfig) -> anyhow::Result<()> {
    let mut signals = Signals::listen()
        .context("cannot listen for signals")?
        .without_hang_up();
    // All keys will be in the node's files, and the folder may have been made by somebody else.
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
    let instance = Instance::claim(&config.storage.dir).await?;
    let _files_instance = claim_files(&config).await?;
    let files = FileLimit::raise();
    let recorder = telemetry::start_metrics()?;
    metrics::describe();
    let version = env!("CARGO_PKG_VERSION");
    tracing::info!(node = config.cluster.node_id, hub = %config.hub.name, version, "starting");

    let shutdown = CancellationToken::new();
    let state = State::new(recorder);
    probes::serve(&config.https, &state, files.probes(), &shutdown)?;

    let cluster = start_cluster(&config).await?;
    state.started(cluster.clone());
    hub::warn_of_ignored_settings(&cluster, config.hub_configuration());
    let mut failed = cluster.failed();
    let listeners = match listen(&config, &cluster, files, &shutdown) {
        Ok(listeners) => listeners,
        Err(error) => {
            cluster.shutdown().await;
            if !cluster.has_taken_part() {
                instance.leave_no_trace();
            }
            return Err(error);
        }
    };
    let mut ended = tokio::spawn(ended(listeners));

    let outcome = tokio::select! {
        () = signals.stop() => Ok(()),
        () = state.log_readiness() => Ok(()),
        reason = failed.wait_for(Option::is_some) => {
            let reason = reason.ok().and_then(|reason| reason.clone());
            Err(anyhow::anyhow!(reason.unwrap_or_else(|| "the cluster layer has stopped".to_owned())))
        }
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
    // A node that has failed has nowhere to hand over what it has read; the sooner its sockets break,
    // the sooner its devices are at another one.
    if outcome.is_ok()
        && !ended.is_finished()
        && tokio::time::timeout(config.sessions.drain + DRAIN_GRACE, &mut ended)
            .await
            .is_err()
    {
        tracing::warn!("the listeners did not drain in time");
    }
    if tokio::time::timeout(HAND_OVER, cluster.shutdown())
        .await
        .is_err()
    {
        tracing::warn!("the cluster layer did not stop in time; its log will be replayed");
    }
    if outcome.is_err() && !cluster.has_taken_part() {
        instance.leave_no_trace();
    }
    tracing::info!("stopped");
    outcome
}

/// Two nodes with one folder of files would count as two replicas, and free each other's bytes.
async fn claim_files(config: &NodeConfig) -> anyhow::Result<Option<Instance>> {
    Ok(match &config.files.dir {
        Some(dir) if *dir != config.storage.dir => Some(Instance::claim(dir).await?),
        _ => None,
    })
}

async fn start_cluster(config: &NodeConfig) -> anyhow::Result<Cluster> {
    let policies = match &config.hub.policies_file {
        // A node that joins a cluster needs none, so it does not matter whether the file is there.
        _ if !config.is_among_peers() => Policies::none(),
        Some(file) if file.exists() || !config.has_data() => Policies::load(file)?,
        // Should the cluster not be formed yet after all, `roost policy recover` prints the owner's key.
        Some(_) | None => Policies::generate(),
    };
    let transport = TcpTransport::bind(config.cluster.listen, &config.cluster.certificates)
        .with_context(|| format!("cannot listen for other nodes on {}", config.cluster.listen))?;
    let cluster = Cluster::launch(
        config.cluster.clone(),
        &config.storage,
        Arc::new(transport),
        Arc::new(SystemClock),
        config.new_unit(policies),
    );
    Ok(cluster.await?)
}

/// Brings up the layers above the cluster. Devices are let in at once: until the hub serves they
/// are told to try again.
fn listen(
    config: &NodeConfig,
    cluster: &Cluster,
    files: FileLimit,
    shutdown: &CancellationToken,
) -> anyhow::Result<Listeners> {
    let tls = config.tls.load()?;
    let certificates = Certificates::new(cluster.clone(), tls.clone());
    tokio::spawn(certificates.clone().follow(shutdown.child_token()));
    tokio::spawn(certificates::measure_hub_certificates(cluster.clone()));
    owner_socket::serve(&config.storage.dir, cluster, shutdown.child_token());
    let sinks = Arc::new(roost_sinks::Sinks::new(config.routing.clone()));
    let (timings, storage) = (config.sessions.clone(), config.file_storage());
    let hubs = Hubs::start_with_files(
        cluster.clone(),
        timings,
        Some(sinks.clone()),
        Some(storage.clone()),
    );
    sinks.attach(&hubs);
    let transfer_jobs = roost_http::run_transfer_jobs(hubs.clone());
    tokio::spawn(shutdown.clone().run_until_cancelled_owned(transfer_jobs));
    let edge = Edge::for_hubs(&hubs, config.hub.name.clone())
        .within(files.budget())
        .behind(config.proxy.clone())
        .presenting(tls.clone());
    let mqtt = roost_mqtt::serve(
        config.mqtt.clone(),
        Arc::clone(tls.config()),
        edge.clone(),
        shutdown.child_token(),
    )?;
    let amqp = roost_amqp::serve(
        config.amqp.clone(),
        Arc::clone(tls.config()),
        edge.clone(),
        hubs.first().hub(),
        shutdown.child_token(),
    )?;
    let sockets = [
        ("mqtt", &config.mqtt.tunnel_socket),
        ("AMQPWSB10", &config.amqp.tunnel_socket),
        // Clients of Event Hubs for .NET and Go.
        ("amqp", &config.amqp.tunnel_socket),
    ];
    let tunnels = sockets
        .into_iter()
        .filter_map(|(protocol, socket)| Some((protocol, socket.as_ref()?)))
        .fold(WebSocketTunnels::new(), |tunnels, (protocol, socket)| {
            tunnels.with(protocol, socket)
        });
    let state = HttpState {
        edge,
        hub: hubs.first().hub(),
        admin: Arc::new(admin::NodeAdmin::new(
            cluster.clone(),
            certificates,
            storage,
        )),
        tunnels,
    };
    let https = roost_http::serve(&config.https, tls.config(), state, shutdown.child_token())?;
    tracing::info!(
        mqtt = ?mqtt.addresses(),
        amqp = ?amqp.addresses(),
        https = ?https.addresses(),
        "listening"
    );
    let bound = [mqtt.addresses(), amqp.addresses(), https.addresses()];
    cluster.hold_addresses(Arc::new(AddressDaemonClient::new(
        &config.addresses,
        &bound,
    )));
    Ok(Listeners { mqtt, amqp, https })
}

/// Resolves when all listeners have ended as they were told to, or one has failed.
async fn ended(listeners: Listeners) -> anyhow::Result<()> {
    let mqtt = async { listeners.mqtt.stopped().await.context("MQTT") };
    let amqp = async { listeners.amqp.stopped().await.context("AMQP") };
    let https = async { listeners.https.finished().await.context("HTTPS") };
    match tokio::try_join!(mqtt, amqp, https) {
        Ok(((), (), ())) => Ok(()),
        Err(error) => bail!("a listener has failed: {error:#}"),
    }
}
