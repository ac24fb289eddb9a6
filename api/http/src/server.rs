//! Starts the listeners, each on its own threads with the runtime that actix-web requires.

mod front;
mod launch;
mod worker_thread;

use std::net::SocketAddr;
use std::sync::Arc;

use actix_web::web;
use roost_edge::ZeroSetting;
use rustls::ServerConfig;
use tokio_util::sync::CancellationToken;

pub use launch::ServerHandle;
pub(crate) use launch::{ListenerSettings, launch};

use crate::dispatch::dispatch;
use crate::readiness;
use crate::state::Shared;
use crate::{HttpConfig, HttpState};

/// Why a listener did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// An address could not be bound; the message suggests a fix.
    #[error("cannot listen on {address}: {source}; {advice}")]
    Bind {
        address: SocketAddr,
        #[source]
        source: std::io::Error,
        advice: &'static str,
    },
    /// The configuration has no listen address.
    #[error("`listen` must contain at least one address")]
    NoAddress,
    /// A setting that must be positive is zero.
    #[error("https {0}")]
    Zero(#[from] ZeroSetting),
    /// The thread of the listener could not be started.
    #[error("cannot start the thread of the listener: {0}")]
    Thread(std::io::Error),
}

/// Starts the HTTPS listener. It is running when this function returns, and serves until `shutdown` fires.
///
/// The TLS configuration is used as it is, except that ALPN offers only HTTP/1.1.
///
/// Errors: [`StartError`], before anything is served.
pub fn serve(
    config: &HttpConfig,
    tls: &Arc<ServerConfig>,
    state: HttpState,
    shutdown: CancellationToken,
) -> Result<ServerHandle, StartError> {
    // WebSockets stay open until their protocols have drained them.
    let drain = config.drain + state.edge.longest_drain_delay();
    let proxies = state.edge.proxies().clone();
    let files = state.edge.files().clone();
    let edge = Some(state.edge.clone());
    let shared = web::Data::new(Shared::new(state, config, shutdown.clone()));
    let settings = ListenerSettings {
        name: "https",
        listen: config.listen.clone(),
        tls: Some(Arc::clone(tls)),
        edge,
        config: HttpConfig {
            drain,
            proxies,
            ..config.clone()
        },
        files,
        shutdown,
    };
    launch(settings, move |service| {
        service
            .app_data(shared.clone())
            .route(readiness::PATH, web::get().to(readiness::respond))
            .route(
                readiness::PRIMARY_PATH,
                web::get().to(readiness::respond_primary),
            )
            .default_service(web::to(dispatch));
    })
}

#[cfg(test)]
mod tests;
