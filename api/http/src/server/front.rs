//! The service stack between accepted sockets and the routes.
//!
//! It is assembled here because the framework's own server does not report connections that end before a request.

use std::sync::Arc;
use std::time::Duration;

use actix_http::{HttpService, Protocol, Request};
use actix_service::boxed::{self, BoxServiceFactory};
use actix_service::{
    IntoServiceFactory as _, Service as _, ServiceFactory, ServiceFactoryExt as _,
    apply_fn_factory, fn_service, map_config,
};
use actix_tls::accept::TlsError;
use actix_tls::accept::rustls_0_23::{Acceptor, TlsStream};
use actix_web::body::{BoxBody, EitherBody};
use actix_web::dev::{AppConfig, ServiceResponse};
use actix_web::middleware::from_fn;
use actix_web::rt::net::TcpStream;
use actix_web::web::ServiceConfig;
use actix_web::{App, HttpResponse};
use roost_edge::{Edge, FileBudget};
use rustls::ServerConfig;
use tokio_util::sync::CancellationToken;

use crate::observe::observe;
use crate::transport::TlsConnection;
use crate::transport::connection::{self, Accepted, ConnectionError};
use crate::{HttpConfig, certificate};

/// How long a client may take to close its side after a response that ends the connection.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(1);

type Body = EitherBody<BoxBody>;
type Routes = BoxServiceFactory<(), Request, ServiceResponse<Body>, HttpResponse, ()>;

/// The parts from which each worker builds its service.
#[derive(Clone)]
pub(super) struct ServiceStack<R> {
    pub(super) config: HttpConfig,
    pub(super) routes: R,
    pub(super) edge: Option<Edge>,
    pub(super) files: FileBudget,
    pub(super) shutdown: CancellationToken,
}

impl<R> ServiceStack<R>
where
    R: Fn(&mut ServiceConfig) + Clone + 'static,
{
    /// Builds the plain HTTP service.
    pub(super) fn plain(
        &self,
    ) -> impl ServiceFactory<Accepted, Config = (), Response = (), InitError = ()> + use<R> {
        let proxies = Arc::new(self.config.proxies.clone());
        let limit = self.config.handshake_timeout;
        let proxy_stage = fn_service(move |mut socket: TcpStream| {
            let proxies = Arc::clone(&proxies);
            async move {
                if !proxies.from.is_empty() {
                    socket = connection::read_proxy_header(socket, &proxies, limit).await?;
                }
                // This fails only if the connection is closing
                let _ = socket.set_nodelay(true);
                let peer = connection::client().or_else(|| socket.peer_addr().ok());
                Ok::<_, ConnectionError>((socket, Protocol::Http1, peer))
            }
        });
        self.with_refusal_logging(proxy_stage.and_then(self.http().map_err(TlsError::Service)))
    }

    /// Builds the HTTPS service.
    pub(super) fn secure(
        &self,
        tls: &ServerConfig,
    ) -> impl ServiceFactory<Accepted, Config = (), Response = (), InitError = ()> + use<R> {
        let mut tls = tls.clone();
        tls.alpn_protocols = vec![b"http/1.1".to_vec()];
        let mut acceptor = Acceptor::new(tls);
        acceptor.set_handshake_timeout(self.config.handshake_timeout);
        let accepted =
            acceptor
                .map_err(TlsError::into_service_error)
                .map(|stream: TlsStream<TcpStream>| {
                    let (socket, _) = stream.get_ref();
                    // This fails only if the connection is closing
                    let _ = socket.set_nodelay(true);
                    let peer = connection::client().or_else(|| socket.peer_addr().ok());
                    (TlsConnection::new(stream), Protocol::Http1, peer)
                });
        let proxies = self.config.proxies.clone();
        let limit = self.config.handshake_timeout;
        let proxies = Arc::new(proxies);
        let edge = self.edge.clone();
        let proxy_stage = fn_service(move |socket: TcpStream| {
            let proxies = Arc::clone(&proxies);
            let edge = edge.clone();
            async move {
                let mut socket = connection::read_proxy_header(socket, &proxies, limit).await?;
                if let (Some(edge), Some(arrival)) = (&edge, connection::arrival()) {
                    edge.record_outdated_tls(&arrival);
                }
                if let Some(lists) = edge.as_ref().and_then(Edge::server_tls) {
                    connection::serve_revocation_list(&mut socket, lists, limit).await?;
                }
                Ok::<_, ConnectionError>(socket)
            }
        });
        self.with_refusal_logging(
            proxy_stage
                .and_then(accepted)
                .and_then(self.http().map_err(TlsError::Service)),
        )
    }

    fn http<T: 'static>(&self) -> HttpService<T, Routes, Body> {
        let app = App::new()
            .configure(self.routes.clone())
            .wrap(from_fn(observe))
            .into_factory()
            .map_err(|error: actix_web::Error| error.error_response());
        let shutdown = self.shutdown.clone();
        HttpService::<T, Routes, Body>::build()
            .keep_alive(self.config.keep_alive)
            .tcp_nodelay(true)
            .client_request_timeout(self.config.request_timeout)
            .client_disconnect_timeout(DISCONNECT_TIMEOUT)
            // A long poll ends when its client goes away.
            .h1_allow_half_closed(false)
            .graceful_shutdown_signal(move || shutdown.clone().cancelled_owned())
            .on_connect_ext(|connection: &T, data| {
                certificate::store_connection_data(connection, data)
            })
            .finish(boxed::factory(map_config(app, |()| AppConfig::default())))
    }

    fn with_refusal_logging<S>(
        &self,
        service: S,
    ) -> impl ServiceFactory<Accepted, Config = (), Response = (), InitError = ()> + use<R, S>
    where
        S: ServiceFactory<
                TcpStream,
                Config = (),
                Response = (),
                Error = ConnectionError,
                InitError = (),
            >,
    {
        let request_timeout = self.config.request_timeout;
        apply_fn_factory(service, move |accepted: Accepted, service: &S::Service| {
            let Accepted { socket, is_spare } = accepted;
            let peer = socket.peer_addr();
            connection::watch(peer, is_spare, request_timeout, service.call(socket))
        })
    }
}
