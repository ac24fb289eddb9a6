//! Listeners and threads.

mod connect;
mod front;
mod listener;
mod socket;
mod worker_thread;

use std::net::SocketAddr;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use ntex::SharedCfg;
use ntex::io::IoConfig;
use ntex::server::TlsConfig;
use ntex::time::Seconds;
use ntex::util::BytePageSize;
use roost_broker::Broker;
use roost_edge::tunnel::TunnelError;
use roost_edge::{Edge, ZeroSetting, none_is_zero};
use thiserror::Error;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use self::listener::Listeners;
use self::worker_thread::WorkerThread;
use crate::MqttConfig;
use crate::connection::WRITE_TIMEOUT;
use crate::transport::Transport;

/// An error starting the MQTT server.
#[derive(Debug, Error)]
pub enum ServeError {
    #[error("mqtt has nothing to listen on: set `listen` or `tunnel_socket`")]
    NothingToListenOn,
    #[error("mqtt {0}")]
    Zero(#[from] ZeroSetting),
    #[error("mqtt can't listen on {address}: {source}; {hint}", hint = roost_edge::bind_hint(.source))]
    Bind {
        address: SocketAddr,
        source: io::Error,
    },
    #[error("mqtt {0}")]
    Tunnel(#[from] TunnelError),
    #[error("mqtt can't start its thread: {0}")]
    Thread(io::Error),
}

/// The server's thread ended unexpectedly.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
#[error("the mqtt server has stopped unexpectedly")]
pub struct Stopped;

/// A running server. Dropping it does not stop the server; the token given to [`serve`] does.
#[derive(Debug)]
pub struct ServerHandle {
    addresses: Vec<SocketAddr>,
    plaintext_addresses: Vec<SocketAddr>,
    /// The outcome of each worker thread.
    done: mpsc::Receiver<Result<(), Stopped>>,
}

impl ServerHandle {
    /// Returns the bound TLS addresses in configuration order, with port 0 resolved.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Returns the bound plaintext addresses.
    pub fn plaintext_addresses(&self) -> &[SocketAddr] {
        &self.plaintext_addresses
    }

    /// Resolves when the server has stopped and its sessions are detached.
    pub async fn stopped(mut self) -> Result<(), Stopped> {
        while let Some(outcome) = self.done.recv().await {
            outcome?;
        }
        Ok(())
    }
}

/// Starts the MQTT server on its own threads. The server is listening by the time this function returns.
///
/// When `shutdown` is cancelled, the listeners close. Sessions then close at staggered times and pass their received
/// messages to the hub. The server waits at most `shutdown_timeout` beyond the last of them.
pub fn serve(
    config: MqttConfig,
    tls: Arc<rustls::ServerConfig>,
    edge: Edge,
    shutdown: CancellationToken,
) -> Result<ServerHandle, ServeError> {
    check(&config)?;
    let listeners = Listeners::bind(&config)?;
    let plaintext_addresses = listeners.plaintext_addresses.clone();
    ntex_tls::max_concurrent_ssl_accept(config.max_handshakes);
    let (finished, done) = mpsc::channel(config.workers);
    let addresses = listeners.addresses.clone();
    let worker = WorkerThread {
        broker: Broker::start(edge.clone(), shutdown.clone()),
        config,
        tls,
        edge,
        shutdown,
    };
    for number in 0..worker.config.workers {
        let worker = worker.clone();
        let listeners = listeners.clone();
        let finished = finished.clone();
        let run = move || {
            let outcome = catch_unwind(AssertUnwindSafe(|| worker.run(listeners)));
            // The channel has room for every worker, but its receiver may be gone.
            let _ = finished.try_send(outcome.unwrap_or(Err(Stopped)));
        };
        thread::Builder::new()
            .name(format!("mqtt:worker:{number}"))
            .spawn(run)
            .map_err(ServeError::Thread)?;
    }
    Ok(ServerHandle {
        addresses,
        plaintext_addresses,
        done,
    })
}

fn check(config: &MqttConfig) -> Result<(), ServeError> {
    if config.listen.is_empty()
        && config.plaintext_listen.is_empty()
        && config.tunnel_socket.is_none()
    {
        return Err(ServeError::NothingToListenOn);
    }
    none_is_zero([
        ("workers", config.workers == 0),
        ("max_receive", config.max_receive == 0),
        ("max_connections", config.max_connections == 0),
        ("max_handshakes", config.max_handshakes == 0),
        ("handshake_timeout", config.handshake_timeout.as_secs() == 0),
    ])?;
    Ok(())
}

/// Returns the buffer sizes and limits of a connection. Buffer pages are small, because most hold only one
/// acknowledgement.
fn settings(transport: Transport, config: &MqttConfig) -> SharedCfg {
    let seconds = |time: Duration| Seconds(u16::try_from(time.as_secs()).unwrap_or(u16::MAX));
    let io = IoConfig::new()
        .set_read_size(BytePageSize::Size4, BytePageSize::Size64)
        .set_write_size(BytePageSize::Size4)
        .set_write_timeout(seconds(WRITE_TIMEOUT));
    let tls = TlsConfig::new().set_handshake_timeout(seconds(config.handshake_timeout));
    SharedCfg::new(transport.label()).add(io).add(tls).into()
}
