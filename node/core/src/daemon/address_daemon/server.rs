//! The address daemon's main loop, which executes the node's requests in order.

use std::fs::{self, Permissions};
use std::net::IpAddr;
use std::os::unix::fs::{FileTypeExt as _, PermissionsExt as _, chown};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use bincode::Encode;
use nix::unistd::User;
use roost_cluster::{KeeperError, MAX_LISTED_CONNECTIONS};
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use tokio::net::unix::pipe;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::holdings::HeldAddresses;
use super::link::Link;
use super::order::{self, AddressedCommand, Command};
use super::session::{self, Request};
use super::{sockets, tickle};
use crate::daemon::config::AddressesConfig;
use crate::output::reasons;
use crate::signals::Signals;

const ACCEPT_BACKOFF: Duration = Duration::from_millis(250);
/// How long another user's connection stays open, so that its first request gets the reason for the refusal.
const REFUSAL_TIMEOUT: Duration = Duration::from_millis(250);

struct Daemon {
    config: AddressesConfig,
    uid: u32,
    holdings: HeldAddresses,
    /// The process that holds the addresses. Its descriptor is readable once the kernel has closed all its sockets, so
    /// the devices see their connections close before the addresses are removed.
    node: Option<(Pid, pipe::Receiver)>,
}

/// Runs until it is signalled to stop. Connections to a released address are reset within `drain`.
///
/// # Errors
/// No network is allowed, the user is unknown, a capability is missing, or the socket cannot be created.
pub async fn serve(config: AddressesConfig, drain: Duration) -> anyhow::Result<()> {
    ensure!(
        !config.networks.is_empty(),
        "`addresses.networks` allows no address: list the networks of the floating IPs there"
    );
    let user = User::from_name(&config.user).context("cannot read the list of users")?;
    let user = user
        .with_context(|| format!("`addresses.user`: this machine has no user {}", config.user))?;
    let mut signals = Signals::listen()?;
    let holdings = HeldAddresses::open(drain)
        .await
        .context("`roost addresses` needs CAP_NET_ADMIN and CAP_NET_RAW")?;
    let socket = session::socket_path(&config.socket);
    let listener = listen(&socket, user.gid.as_raw())
        .with_context(|| format!("cannot listen at {}", socket.display()))?;
    let (request_tx, mut request_rx) = mpsc::channel::<(Pid, Request)>(1);
    let networks: Vec<String> = config.networks.iter().map(ToString::to_string).collect();
    tracing::info!(socket = %socket.display(), networks = networks.join(", "), "waiting for requests");
    let mut daemon = Daemon {
        config,
        uid: user.uid.as_raw(),
        holdings,
        node: None,
    };
    loop {
        let next_expiry = daemon.holdings.next_expiry();
        tokio::select! {
            biased;
            () = signals.stop() => break,
            () = wait_for_exit(daemon.node.as_ref()) => {
                daemon.node = None;
                daemon.holdings.release_all("the node has exited").await;
            }
            () = sleep(next_expiry) => daemon.holdings.release_expired().await,
            Some((pid, request)) = request_rx.recv() => daemon.execute(pid, request).await,
            stream = accept(&listener) => daemon.start_session(stream, request_tx.clone()),
        }
    }
    daemon
        .holdings
        .release_all("the address daemon is stopping")
        .await;
    daemon.holdings.drained().await;
    tracing::info!("stopped");
    Ok(())
}

fn listen(path: &Path, group: u32) -> anyhow::Result<UnixListener> {
    if path
        .symlink_metadata()
        .is_ok_and(|file| file.file_type().is_socket())
    {
        let is_served = std::os::unix::net::UnixStream::connect(path).is_ok();
        ensure!(!is_served, "another `roost addresses` runs there");
        fs::remove_file(path)?;
    }
    fs::create_dir_all(path.parent().unwrap_or(path))?;
    let listener = UnixListener::bind(path)?;
    // Restrict access, because other users could fill the listen backlog.
    chown(path, None, Some(group))
        .context("the address daemon must be in the group of the node's user")?;
    fs::set_permissions(path, Permissions::from_mode(0o660))?;
    Ok(listener)
}

async fn accept(listener: &UnixListener) -> UnixStream {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => return stream,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection from the node");
                sleep(ACCEPT_BACKOFF).await;
            }
        }
    }
}

async fn wait_for_exit(node: Option<&(Pid, pipe::Receiver)>) {
    match node {
        Some((_, process)) => drop(process.readable().await),
        None => std::future::pending().await,
    }
}

impl Daemon {
    /// Starts a session. Another user's requests are refused.
    fn start_session(&self, stream: UnixStream, request_tx: mpsc::Sender<(Pid, Request)>) {
        let pid = match self.authorize(&stream) {
            Ok(pid) => pid,
            Err(error) => {
                let refusal = order::encode(&Err::<(), _>(KeeperError(reasons(&error))));
                let refusing = session::serve(stream, move |(_, reply): Request| {
                    let _ = reply.send(refusal.clone());
                    std::future::ready(())
                });
                tokio::spawn(timeout(REFUSAL_TIMEOUT, refusing));
                return;
            }
        };
        tokio::spawn(session::serve(stream, move |request| {
            let request_tx = request_tx.clone();
            async move { drop(request_tx.send((pid, request)).await) }
        }));
    }

    /// Executes a request. Address changes finish before the next request is read; other work runs concurrently.
    async fn execute(&mut self, pid: Pid, (bytes, reply): Request) {
        let Ok((ip, command)) = order::decode::<AddressedCommand>(&bytes) else {
            return;
        };
        if !self
            .config
            .networks
            .iter()
            .any(|network| network.contains(ip))
        {
            let refusal = async { bail!("the address is outside of its `addresses.networks`") };
            return respond::<()>(reply, refusal);
        }
        match command {
            Command::Hold { until } => {
                let held = self.hold(ip, until, pid).await;
                respond(reply, async { held });
            }
            Command::Release => {
                let released = self.holdings.release(ip, "released by the node").await;
                respond(reply, async { released });
            }
            Command::Check => {
                let checked = self.holdings.check(ip).map(drop);
                respond(reply, async { checked });
            }
            Command::Probe => {
                let neighbours = self.holdings.neighbours();
                let probe = move || {
                    neighbours
                        .probe(&Link::for_address(ip)?, ip)
                        .context("cannot probe")
                };
                respond(reply, async { spawn_blocking(probe).await? });
            }
            Command::Connections => respond(reply, async move {
                let sockets = spawn_blocking(move || sockets::list(ip)).await??;
                Ok(sockets
                    .iter()
                    .take(MAX_LISTED_CONNECTIONS)
                    .map(sockets::TcpSocket::connection)
                    .collect::<Vec<_>>())
            }),
            Command::Tickle(connections) => {
                let is_held = self.holdings.is_held(ip);
                respond(reply, async move {
                    ensure!(is_held, "the address is not held");
                    Ok(tickle::start(ip, connections)?)
                });
            }
        }
    }

    fn authorize(&self, stream: &UnixStream) -> anyhow::Result<Pid> {
        let caller = stream.peer_cred()?;
        let uid = caller.uid();
        let user = &self.config.user;
        ensure!(
            uid == self.uid,
            "`roost addresses` accepts requests only from user {user} (`addresses.user`), not user {uid}"
        );
        caller
            .pid()
            .and_then(Pid::from_raw)
            .context("`roost addresses` cannot see the node's process")
    }

    async fn hold(&mut self, ip: IpAddr, until: Duration, pid: Pid) -> anyhow::Result<()> {
        if self.node.as_ref().is_none_or(|(known, _)| *known != pid) {
            let process =
                pidfd_open(pid, PidfdFlags::empty()).context("cannot watch the node's process")?;
            // The pidfd is only polled, never read, so it can stand in for a pipe.
            self.node = Some((pid, pipe::Receiver::from_owned_fd_unchecked(process)?));
        }
        self.holdings.hold(ip, until).await
    }
}

fn respond<T: Encode + Send + Sync>(
    reply: oneshot::Sender<Vec<u8>>,
    work: impl Future<Output = anyhow::Result<T>> + Send + 'static,
) {
    tokio::spawn(async move {
        let result = work.await.map_err(|error| KeeperError(reasons(&error)));
        // A node that has stopped waiting will retry.
        let _ = reply.send(order::encode(&result));
    });
}
