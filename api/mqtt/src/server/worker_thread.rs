//! A thread that accepts MQTT connections and serves them until they close.

use std::convert::Infallible;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;

use ntex::SharedCfg;
use ntex::io::Io;
use ntex::rt::{DefaultRuntime, System, from_unix_stream, spawn_detached};
use ntex::service::Pipeline;
use ntex::util::join_all;
use roost_broker::Broker;
use roost_edge::{Acceptor, Edge};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use super::front::{PlaintextFront, TlsFront, TunnelFront};
use super::listener::Listeners;
use super::socket::open_tcp;
use super::{Stopped, settings};
use crate::MqttConfig;
use crate::connection::Worker;
use crate::transport::Transport;

/// The parts from which each thread builds its services.
#[derive(Clone)]
pub(super) struct WorkerThread {
    pub(super) config: MqttConfig,
    pub(super) tls: Arc<rustls::ServerConfig>,
    pub(super) edge: Edge,
    pub(super) broker: Broker,
    pub(super) shutdown: CancellationToken,
}

/// The service behind one listener.
struct Front {
    service: Pipeline<Io, (), Infallible>,
    open: fn(OwnedFd, SharedCfg) -> io::Result<Io>,
    settings: SharedCfg,
}

impl WorkerThread {
    /// Serves on the calling thread until shutdown, and until its sessions are detached.
    pub(super) fn run(self, listeners: Listeners) -> Result<(), Stopped> {
        let system = System::build().name("mqtt").disable_signals();
        let served = system.build(DefaultRuntime).block_on(self.serve(listeners));
        served.map_err(|error| {
            tracing::error!("the mqtt server can't run: {error}");
            Stopped
        })
    }

    async fn serve(self, listeners: Listeners) -> io::Result<()> {
        let edge = &self.edge;
        let config = &self.config;
        let worker =
            |transport| Worker::start(edge.clone(), self.broker.clone(), transport, config);
        let mut fronts = Vec::new();
        for listener in listeners.tls {
            let front = TlsFront::new(Arc::clone(&self.tls), worker(Transport::Tls));
            let front = Front {
                service: Pipeline::new((), front),
                open: open_tcp,
                settings: settings("mqtt-tls", config),
            };
            fronts.push((listener.register()?, front));
        }
        for listener in listeners.plaintext {
            let front = Front {
                service: Pipeline::new((), PlaintextFront::new(worker(Transport::Plaintext))),
                open: open_tcp,
                settings: settings("mqtt-plaintext", config),
            };
            fronts.push((listener.register()?, front));
        }
        if let Some(listener) = listeners.tunnel {
            let front = Front {
                service: Pipeline::new((), TunnelFront::new(worker(Transport::Tunnel))),
                open: |socket, settings| from_unix_stream(socket.into(), settings),
                settings: settings("mqtt-tunnel", config),
            };
            fronts.push((listener.register()?, front));
        }
        let slots = Arc::new(Semaphore::new(
            config.max_connections.min(Semaphore::MAX_PERMITS),
        ));
        let drain_timeout = edge.longest_drain_delay() + config.shutdown_timeout;
        let serve = async |(acceptor, front): (Acceptor, Front)| {
            let accepting = self.accept(acceptor, &front, &slots);
            self.shutdown.run_until_cancelled(accepting).await;
            if tokio::time::timeout(drain_timeout, front.service.shutdown())
                .await
                .is_err()
            {
                tracing::warn!("mqtt connections did not end in time");
            }
        };
        join_all(fronts.into_iter().map(serve)).await;
        Ok(())
    }

    /// Accepts connections while the thread has room for them and for their handshakes.
    async fn accept(&self, acceptor: Acceptor, front: &Front, slots: &Arc<Semaphore>) {
        loop {
            // The slot is not kept while waiting: another listener may need the last one.
            drop(slots.acquire().await);
            let Ok(()) = front.service.ready().await;
            let (socket, file) = acceptor.accept(|| self.edge.files().acquire("mqtt")).await;
            let slot = Arc::clone(slots).acquire_owned().await;
            let io = match (front.open)(socket, front.settings.clone()) {
                Ok(io) => io,
                Err(error) => {
                    tracing::debug!(%error, "connection closed before it was served");
                    continue;
                }
            };
            let closed = io.on_disconnect();
            let served = front.service.call_static(io);
            spawn_detached(async move {
                let Ok(()) = served.await;
                // ntex closes the socket in a task of its own.
                closed.await;
                drop((slot, file));
            });
        }
    }
}
