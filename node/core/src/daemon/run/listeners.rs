//! The layers above the cluster: the hubs' actors, the edge, their background tasks, and the listeners.

use std::sync::Arc;

use anyhow::{Context, bail};
use roost_actors::Hubs;
use roost_cluster::Cluster;
use roost_edge::Edge;
use roost_http::{HttpState, WebSocketTunnels};
use roost_sinks::{AllocationWebhook, OtlpExporter, Sinks};
use tokio_util::sync::CancellationToken;

use super::admin::NodeAdmin;
use super::certificates::{self, Certificates};
use super::client_listeners::ClientListeners;
use super::files::FileLimit;
use crate::daemon::address_daemon::AddressDaemonClient;
use crate::daemon::config::NodeConfig;
use crate::daemon::owner_socket;

/// The listeners of a node; each resolves when it has ended.
pub(super) struct Listeners {
    clients: ClientListeners,
    dashboard: Option<roost_http::ServerHandle>,
}

impl Listeners {
    /// Starts the listeners. They accept devices immediately, and ask them to retry until the hub is ready.
    pub(super) fn start(
        config: &NodeConfig,
        cluster: &Cluster,
        files: FileLimit,
        shutdown: &CancellationToken,
    ) -> anyhow::Result<Self> {
        let tls = config.tls.load()?;
        let certificates = Certificates::new(cluster.clone(), tls.clone());
        tokio::spawn(certificates.clone().follow(shutdown.child_token()));
        tokio::spawn(certificates::measure_hub_certificates(cluster.clone()));
        let (hubs, edge) = start_hubs(config, cluster, files);
        let edge = roost_monitor::with_cluster_history(edge.presenting(tls.clone()));
        let dir = &config.storage.dir;
        owner_socket::serve(dir, cluster, edge.clone(), shutdown.child_token());
        start_background_tasks(config, &hubs, &edge, shutdown)?;

        let admin = NodeAdmin::new(cluster.clone(), certificates, config);
        let state = HttpState {
            edge,
            admin: Arc::new(admin),
            tunnels: tunnels(config),
        };
        let clients =
            ClientListeners::start(config, cluster, tls.config(), state.clone(), shutdown)?;
        let dashboard = roost_http::serve_dashboard(
            &config.dashboard,
            &config.https,
            tls.config(),
            state,
            shutdown.child_token(),
        );
        let listeners = Self {
            clients,
            dashboard: dashboard.context("dashboard")?,
        };
        listeners.announce(config, cluster);
        Ok(listeners)
    }

    /// Logs the addresses, and lets the cluster give this node floating IPs for them.
    fn announce(&self, config: &NodeConfig, cluster: &Cluster) {
        let plaintext = self.clients.mqtt().plaintext_addresses();
        let kafka = self.clients.kafka().addresses();
        let dashboard = self.dashboard.as_ref().map(|handle| handle.addresses());
        tracing::info!(
            mqtt = ?self.clients.mqtt().addresses(),
            amqp = ?self.clients.amqp().addresses(),
            https = ?self.clients.https().addresses(),
            kafka = (!kafka.is_empty()).then(|| tracing::field::debug(kafka)),
            mqtt_plaintext = (!plaintext.is_empty()).then(|| tracing::field::debug(plaintext)),
            dashboard = dashboard.map(tracing::field::debug),
            "listening"
        );
        let bound = [
            self.clients.mqtt().addresses(),
            self.clients.amqp().addresses(),
            self.clients.https().addresses(),
            kafka,
        ];
        let daemon = AddressDaemonClient::new(&config.addresses, &bound);
        cluster.hold_addresses(Arc::new(daemon));
    }

    /// Resolves when all listeners have shut down, or one has failed.
    pub(super) async fn ended(self) -> anyhow::Result<()> {
        let dashboard = async {
            match self.dashboard {
                Some(dashboard) => dashboard.finished().await.context("dashboard"),
                None => Ok(()),
            }
        };
        match tokio::try_join!(self.clients.run(), dashboard) {
            Ok(((), ())) => Ok(()),
            Err(error) => bail!("a listener has failed: {error:#}"),
        }
    }
}

fn start_hubs(config: &NodeConfig, cluster: &Cluster, files: FileLimit) -> (Hubs, Edge) {
    let sinks = Arc::new(Sinks::new(config.routing.clone()));
    let hubs = Hubs::start(
        cluster.clone(),
        config.sessions.clone(),
        Some(sinks.clone()),
        Some(config.file_storage()),
        Some(roost_broker::find_unread),
    );
    sinks.attach(&hubs);
    let edge = Edge::for_hubs(&hubs, config.hub.name.clone())
        .within(files.budget())
        .behind(config.proxy.clone());
    let edge = roost_provisioning::with_configured_aliases(edge, config.hub.aliases.clone());
    let webhook = Arc::new(AllocationWebhook::new(&config.routing));
    (hubs, roost_provisioning::with_webhook(edge, webhook))
}

fn start_background_tasks(
    config: &NodeConfig,
    hubs: &Hubs,
    edge: &Edge,
    shutdown: &CancellationToken,
) -> anyhow::Result<()> {
    let transfer_jobs = roost_http::run_transfer_jobs(hubs.clone(), edge.clone());
    tokio::spawn(shutdown.clone().run_until_cancelled_owned(transfer_jobs));
    let monitor = Box::pin(roost_monitor::run(edge.clone()));
    tokio::spawn(shutdown.clone().run_until_cancelled_owned(monitor));
    tokio::spawn(roost_provisioning::resume_registrations(
        edge.clone(),
        shutdown.child_token(),
    ));
    let sweep = Box::pin(roost_provisioning::sweep_certificates(edge.clone()));
    tokio::spawn(shutdown.clone().run_until_cancelled_owned(sweep));
    if let Some(exporter) = OtlpExporter::new(&config.otlp)? {
        tokio::spawn(exporter.run(edge.clone(), shutdown.child_token()));
    }
    Ok(())
}

/// Returns the sockets to which HTTPS hands WebSockets, by their subprotocols.
fn tunnels(config: &NodeConfig) -> WebSocketTunnels {
    let sockets = [
        ("mqtt", &config.mqtt.tunnel_socket),
        ("AMQPWSB10", &config.amqp.tunnel_socket),
        // Clients of Event Hubs for .NET and Go.
        ("amqp", &config.amqp.tunnel_socket),
    ];
    sockets
        .into_iter()
        .filter_map(|(protocol, socket)| Some((protocol, socket.as_ref()?)))
        .fold(WebSocketTunnels::new(), |tunnels, (protocol, socket)| {
            tunnels.with(protocol, socket)
        })
}
