//! A TCP forwarder: an address of the hub's name, or of the link between the sites.

use std::net::SocketAddr;

use anyhow::Context as _;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// What a forwarder does with connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// Forwards new connections to this address, and closes those that lead elsewhere.
    To(SocketAddr),
    /// Forwards new connections to this address, and keeps the others, as a change in DNS does.
    NewTo(SocketAddr),
    /// Closes all connections.
    Closed,
    /// Keeps connections open, but forwards nothing. They are closed when the mode changes.
    Silent,
}

/// Stops listening, and closes its connections, when it is dropped.
#[derive(Debug)]
pub(super) struct Forwarder {
    mode: watch::Sender<Mode>,
    _listener: JoinSet<()>,
}

impl Forwarder {
    pub(super) async fn start(listen: SocketAddr, target: SocketAddr) -> anyhow::Result<Self> {
        let listener = TcpListener::bind(listen).await;
        let listener = listener.with_context(|| format!("cannot listen on {listen}"))?;
        let (mode, current) = watch::channel(Mode::To(target));
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            let mut relays = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                relays.spawn(relay(client, current.clone()));
                while relays.try_join_next().is_some() {}
            }
        });
        Ok(Self {
            mode,
            _listener: tasks,
        })
    }

    pub(super) fn set(&self, mode: Mode) {
        self.mode.send_replace(mode);
    }
}

async fn relay(mut client: TcpStream, mut mode: watch::Receiver<Mode>) {
    // Declared here, so that both ends stay open while the forwarder is silent.
    let mut server = None;
    let initial = *mode.borrow();
    if let Mode::To(target) | Mode::NewTo(target) = initial {
        let forward = async {
            let server = server.insert(TcpStream::connect(target).await?);
            server.set_nodelay(true)?;
            client.set_nodelay(true)?;
            copy_bidirectional(&mut client, server).await
        };
        let is_ended = |mode: &Mode| *mode != Mode::To(target) && !matches!(mode, Mode::NewTo(_));
        tokio::select! {
            _ = forward => return,
            () = wait_for(&mut mode, is_ended) => {}
        }
    }
    wait_for(&mut mode, |mode| *mode != Mode::Silent).await;
}

async fn wait_for(mode: &mut watch::Receiver<Mode>, condition: impl FnMut(&Mode) -> bool) {
    let _ = mode.wait_for(condition).await;
}
