//! `roost agent` and `roost tunnel` as processes, and a server behind them.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;
use std::sync::{Arc, Mutex};

use roost_harness::{roost_binary, until};
use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader,
};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::fixture::WAIT_TIMEOUT;

/// A process that runs until it is dropped.
pub(crate) struct Running {
    _child: Child,
    /// Its standard output and error.
    lines: Arc<Mutex<Vec<String>>>,
}

/// Builds a `roost` command from the space-separated `line`, for the development cluster in `data`.
pub(crate) fn roost(data: &Path, line: &str) -> Command {
    let mut command = Command::new(roost_binary().unwrap());
    command
        .args(line.split(' '))
        .env("ROOST_DATA", data)
        .kill_on_drop(true);
    for variable in [
        "ROOST_CONNECTION_STRING",
        "ROOST_CA",
        "RUST_LOG",
        "NO_PROXY",
        "no_proxy",
    ] {
        command.env_remove(variable);
    }
    command
}

impl Running {
    pub(crate) fn start(command: &mut Command) -> Running {
        let piped = command.stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = piped.kill_on_drop(true).spawn().unwrap();
        let lines = Arc::default();
        tokio::spawn(collect(child.stdout.take().unwrap(), Arc::clone(&lines)));
        tokio::spawn(collect(child.stderr.take().unwrap(), Arc::clone(&lines)));
        Running {
            _child: child,
            lines,
        }
    }

    /// Starts an agent, and waits until it is connected.
    pub(crate) async fn agent(command: &mut Command) -> Running {
        let agent = Running::start(command);
        agent.line_with(" connected ").await;
        agent
    }

    /// The first line that contains `text`, once there is one.
    pub(crate) async fn line_with(&self, text: &str) -> String {
        let found = until(text, WAIT_TIMEOUT, async || {
            let lines = self.lines.lock().unwrap();
            let line = lines.iter().find(|line| line.contains(text));
            line.cloned().ok_or_else(|| lines.join("\n"))
        });
        found.await.unwrap()
    }

    /// The local address that `roost tunnel` forwards to a target.
    pub(crate) async fn port_to(&self, target: &str) -> SocketAddr {
        let line = self.line_with(&format!(" to {target} of ")).await;
        line.split(' ').nth(1).unwrap().parse().unwrap()
    }
}

async fn collect(output: impl AsyncRead + Unpin, all: Arc<Mutex<Vec<String>>>) {
    let mut lines = BufReader::new(output).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        all.lock().unwrap().push(line);
    }
}

/// Starts a server that echoes its input, and writes `.` after the client's half-close.
pub(crate) async fn echo_server() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            tokio::spawn(async move {
                let (mut reader, mut writer) = socket.split();
                tokio::io::copy(&mut reader, &mut writer).await?;
                writer.write_all(b".").await
            });
        }
    });
    address
}

/// Connects and verifies one echo.
pub(crate) async fn connect_to_echo(address: SocketAddr) -> TcpStream {
    let mut socket = TcpStream::connect(address).await.unwrap();
    assert_echoes(&mut socket).await;
    socket
}

pub(crate) async fn assert_echoes(socket: &mut TcpStream) {
    socket.write_u32(0x1234_5678).await.unwrap();
    let echoed = timeout(WAIT_TIMEOUT.limit, socket.read_u32())
        .await
        .unwrap();
    assert_eq!(echoed.unwrap(), 0x1234_5678);
}

/// Asserts a connection reset, which cannot be mistaken for a complete transfer.
pub(crate) async fn assert_reset(socket: &mut TcpStream) {
    let error = timeout(WAIT_TIMEOUT.limit, socket.read_u8())
        .await
        .unwrap()
        .unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
}
