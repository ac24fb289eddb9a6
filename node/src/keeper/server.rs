//! The keeper's process: takes the node's orders, one after the other.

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
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::holdings::Holdings;
use super::link::Link;
use super::order::{self, Addressed, Order};
use super::{sockets, tickle};
use crate::config::AddressesConfig;
use crate::output::reasons;
use crate::signals::Signals;

/// A node that stands still in the middle of an order holds up nothing for longer.
const READ: Duration = Duration::from_millis(250);

struct Keeper {
    config: AddressesConfig,
    uid: u32,
    holdings: Holdings,
    /// The process that holds the addresses. Its descriptor is readable once the kernel has closed all its sockets, so
    /// the devices have been told before the addresses go.
    node: Option<(Pid, pipe::Receiver)>,
}

/// Runs until it is told to stop. Connections to an address that leaves are ended within `drain`.
///
/// # Errors
/// No network is allowed, the user is unknown, a right is missing, or the socket cannot be made.
pub(crate) async fn serve(config: AddressesConfig, drain: Duration) -> anyhow::Result<()> {
    ensure!(
        !config.networks.is_empty(),
        "`addresses.networks` allows no address: list the networks of the hubs' addresses there"
    );
    let user = User::from_name(&config.user).context("cannot read the list of users")?;
    let user = user
        .with_context(|| format!("`addresses.user`: this machine has no user {}", config.user))?;
    let mut signals = Signals::listen()?;
    let holdings = Holdings::open(drain)
        .await
        .context("`roost addresses` needs CAP_NET_ADMIN and CAP_NET_RAW")?;
    let listener = listen(&config.socket, user.gid.as_raw())
        .with_context(|| format!("cannot listen at {}", config.socket.display()))?;
    let networks: Vec<String> = config.networks.iter().map(ToString::to_string).collect();
    tracing::info!(socket = %config.socket.display(), networks = networks.join(", "), "waiting for the node's orders");
    let mut keeper = Keeper {
        config,
        uid: user.uid.as_raw(),
        holdings,
        node: None,
    };
    loop {
        let next_expiry = keeper.holdings.next_expiry();
        tokio::select! {
            biased;
            () = signals.stop() => break,
            () = ended(keeper.node.as_ref()) => {
                keeper.node = None;
                keeper.holdings.release_all("the node has ended").await;
            }
            () = sleep(next_expiry) => keeper.holdings.release_expired().await,
            accepted = listener.accept() => match accepted {
                Ok((stream, _)) => keeper.obey(stream).await,
                Err(error) => {
                    tracing::warn!(%error, "an order was not accepted");
                    sleep(READ).await;
                }
            },
        }
    }
    keeper.holdings.release_all("the keeper is stopping").await;
    keeper.holdings.drained().await;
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
    // Other users could fill its backlog.
    chown(path, None, Some(group)).context("the keeper must be in the group of the node's user")?;
    fs::set_permissions(path, Permissions::from_mode(0o660))?;
    Ok(listener)
}

async fn ended(node: Option<&(Pid, pipe::Receiver)>) {
    match node {
        Some((_, process)) => drop(process.readable().await),
        None => std::future::pending().await,
    }
}

impl Keeper {
    /// Changes of addresses are made before the next order is read; all else runs beside them.
    async fn obey(&mut self, mut stream: UnixStream) {
        let pid = match self.authorize(&stream) {
            Ok(pid) => pid,
            Err(error) => return answer(stream, async { Err::<(), _>(error) }),
        };
        let Ok(Ok((ip, order))) = timeout(READ, order::receive::<Addressed>(&mut stream)).await
        else {
            return;
        };
        if !self
            .config
            .networks
            .iter()
            .any(|network| network.contains(ip))
        {
            let refusal = async { bail!("the address is outside of its `addresses.networks`") };
            return answer::<()>(stream, refusal);
        }
        match order {
            Order::Hold { until } => {
                let held = self.hold(ip, until, pid).await;
                answer(stream, async { held });
            }
            Order::Release => {
                let released = self.holdings.release(ip, "the node lets it go").await;
                answer(stream, async { released });
            }
            Order::Check => {
                let checked = self.holdings.check(ip).map(drop);
                answer(stream, async { checked });
            }
            Order::Probe => {
                let neighbours = self.holdings.neighbours();
                let probe = move || {
                    neighbours
                        .probe(&Link::for_address(ip)?, ip)
                        .context("cannot probe")
                };
                answer(stream, async { spawn_blocking(probe).await? });
            }
            Order::Connections => answer(stream, async move {
                let sockets = spawn_blocking(move || sockets::list(ip)).await??;
                Ok(sockets
                    .iter()
                    .take(MAX_LISTED_CONNECTIONS)
                    .map(sockets::TcpSocket::connection)
                    .collect::<Vec<_>>())
            }),
            Order::Tickle(connections) => {
                let is_held = self.holdings.is_held(ip);
                answer(stream, async move {
                    ensure!(is_held, "the address is not held");
                    Ok(tickle::start(ip, connections)?)
                });
            }
        }
    }

    fn authorize(&self, stream: &UnixStream) -> anyhow::Result<Pid> {
        let caller = stream.peer_cred()?;
        let (uid, user) = (caller.uid(), &self.config.user);
        ensure!(
            uid == self.uid,
            "`roost addresses` obeys the user {user} only (`addresses.user`), not user {uid}"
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
            // It is only polled, never read, so it can stand in for a pipe.
            self.node = Some((pid, pipe::Receiver::from_owned_fd_unchecked(process)?));
        }
        self.holdings.hold(ip, until).await
    }
}

fn answer<T: Encode + Send + Sync>(
    mut stream: UnixStream,
    work: impl Future<Output = anyhow::Result<T>> + Send + 'static,
) {
    tokio::spawn(async move {
        let result = work.await.map_err(|error| KeeperError(reasons(&error)));
        // A node that no longer waits asks again.
        let _ = order::send(&mut stream, &result).await;
    });
}
