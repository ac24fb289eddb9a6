//! A TLS relay for brokers that present a CA certificate as their own, which the Kafka client cannot be made to trust.
//!
//! ```text
//!  client ── SOCKS 5 (RFC 1928, 1929) on the loopback ──► relay ── TLS, verified as for other kinds ──► broker
//! ```
//!
//! The client accepts no custom verifier or stream, only a proxy. A random password keeps other local programs out.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use krafka::ProxyConfig;
use ring::digest::{SHA256, digest};
use ring::rand::{SystemRandom, generate};
use roost_model::routing::{Failure, FailureKind};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::dial::{Dialer, Server};
use crate::failure::transient;
use crate::tls::{self, Tls};

/// The combined timeout for the SOCKS and TLS handshakes.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of relayed connections. The client opens one per broker.
const MAX_CONNECTIONS: usize = 256;
const SOCKS: u8 = 5;
const PASSWORD_AUTH: u8 = 2;
const CONNECT: u8 = 1;

/// A running relay. Dropping it closes the listener and all connections.
pub(super) struct Relay {
    pub(super) proxy: ProxyConfig,
    failure: watch::Receiver<Option<Failure>>,
    _listener: JoinSet<()>,
}

struct Shared {
    password: String,
    dialer: Dialer,
    tls: Tls,
    failure: watch::Sender<Option<Failure>>,
}

impl Relay {
    pub(super) async fn start(dialer: Dialer, tls: Tls) -> Result<Self, Failure> {
        let random = generate::<[u8; 24]>(&SystemRandom::new()).map_err(|_| {
            Failure::new(FailureKind::InternalError, "cannot generate random bytes")
        })?;
        let password = URL_SAFE_NO_PAD.encode(random.expose());
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
        let listener = listener.map_err(transient)?;
        let address = listener.local_addr().map_err(transient)?;
        let proxy = ProxyConfig::with_credentials(address.to_string(), "roost", &password);
        let shared = Arc::new(Shared {
            password,
            dialer,
            tls,
            failure: watch::Sender::new(None),
        });
        let failure = shared.failure.subscribe();
        // An accept error stops the relay. The Kafka client then fails, and the route worker connects again.
        let serve = async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                while connections.try_join_next().is_some() {}
                if connections.len() < MAX_CONNECTIONS {
                    connections.spawn(Arc::clone(&shared).forward(client));
                }
            }
        };
        Ok(Self {
            proxy,
            failure,
            _listener: JoinSet::from_iter([serve]),
        })
    }

    /// Returns the last error in connecting to a broker, whose cause the Kafka client does not see.
    pub(super) fn last_failure(&self) -> Option<Failure> {
        self.failure.borrow().clone()
    }
}

impl Shared {
    async fn forward(self: Arc<Self>, mut client: TcpStream) -> io::Result<()> {
        client.set_nodelay(true)?;
        let handshakes = async {
            let server = self.read_request(&mut client).await?;
            let opened = tls::open(&self.dialer, &server, Some(&self.tls)).await;
            opened.map_err(|failure| {
                self.failure.send_replace(Some(failure));
                io::Error::from(ErrorKind::ConnectionRefused)
            })
        };
        let mut broker = timeout(HANDSHAKE_TIMEOUT, Box::pin(handshakes)).await??;
        // Reply with success and a dummy bound address.
        client
            .write_all(&[SOCKS, 0, 0, 1, 0, 0, 0, 0, 0, 0])
            .await?;
        copy_bidirectional(&mut client, &mut broker).await.map(drop)
    }

    /// Authenticates the SOCKS client and returns the broker that it requests.
    async fn read_request(&self, client: &mut TcpStream) -> io::Result<Server> {
        require(client.read_u8().await? == SOCKS)?;
        require(read_length_prefixed(client).await?.contains(&PASSWORD_AUTH))?;
        client.write_all(&[SOCKS, PASSWORD_AUTH]).await?;
        let version = client.read_u8().await?;
        let _name = read_length_prefixed(client).await?;
        // Compare digests, so that timing does not leak the password.
        let received = digest(&SHA256, &read_length_prefixed(client).await?);
        require(received.as_ref() == digest(&SHA256, self.password.as_bytes()).as_ref())?;
        client.write_all(&[version, 0]).await?;
        let host = match client.read_u32().await?.to_be_bytes() {
            [SOCKS, CONNECT, _, 1] => Ipv4Addr::from(client.read_u32().await?).to_string(),
            [SOCKS, CONNECT, _, 3] => {
                String::from_utf8_lossy(&read_length_prefixed(client).await?).into_owned()
            }
            [SOCKS, CONNECT, _, 4] => Ipv6Addr::from(client.read_u128().await?).to_string(),
            _ => return Err(ErrorKind::InvalidData.into()),
        };
        let port = client.read_u16().await?;
        Ok(Server { host, port })
    }
}

/// Reads a byte string with a one-byte length prefix.
async fn read_length_prefixed(client: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; client.read_u8().await?.into()];
    client.read_exact(&mut bytes).await?;
    Ok(bytes)
}

fn require(is_valid: bool) -> io::Result<()> {
    is_valid.then_some(()).ok_or(ErrorKind::InvalidData.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RoutingConfig;

    #[tokio::test]
    async fn a_wrong_password_ends_the_connection() {
        let dialer = Dialer::new(&RoutingConfig::default(), None).await;
        let tls = Tls::parse(&Default::default()).unwrap();
        let relay = Relay::start(dialer, tls).await.unwrap();
        let mut client = TcpStream::connect(relay.proxy.address()).await.unwrap();
        client
            .write_all(b"\x05\x01\x02\x01\x05roost\x05wrong")
            .await
            .unwrap();
        let mut response = Vec::new();
        client.read_to_end(&mut response).await.unwrap();
        assert_eq!(response, [SOCKS, PASSWORD_AUTH]);
    }
}
