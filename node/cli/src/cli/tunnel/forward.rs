//! `roost tunnel DEVICE`: forwards local ports, or standard input and output.

use std::io::{self, Write as _};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;
use roost::output::{note, reasons};
use roost::signals::Signals;
use roost_model::device_stream::AGENT_MODULE;
use roost_model::{DeviceId, ErrorCode, Identity, ModuleId};
use roost_tunnel::{Connection, DeviceStream, Forwarder};
use tokio::fs::File;
use tokio::net::TcpListener;

use super::port::PortForward;
use crate::cli::duration;
use crate::service::{ServiceClient, TargetArgs};

/// The backoff when a connection cannot be accepted, as when the process is out of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(200);

#[derive(Debug, Args)]
pub(super) struct ForwardArgs {
    /// The device's id
    #[arg(required = true)]
    device: Option<DeviceId>,

    /// Forward a local port to a target that the agent allows; port 0 picks a free one. May be repeated
    #[arg(
        long,
        short,
        value_name = "[IP:]PORT:TARGET",
        required_unless_present = "stdio"
    )]
    port: Vec<PortForward>,

    /// Forward standard input and output to a target, as for ssh's ProxyCommand
    #[arg(long, value_name = "TARGET", conflicts_with = "port", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    stdio: Option<String>,

    /// Connect to this module [default: roost-agent, else the device itself]
    #[arg(long, value_name = "ID")]
    module: Option<ModuleId>,

    /// How long to wait for a device that is not online, up to 5m
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = duration)]
    connect_timeout: Duration,

    #[command(flatten)]
    target: TargetArgs,
}

/// The device to which connections are forwarded.
struct Device {
    client: ServiceClient,
    id: DeviceId,
    module: Option<ModuleId>,
    connect_timeout: Duration,
    forwarder: Forwarder,
}

impl ForwardArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let device = Arc::new(Device {
            client: ServiceClient::new(&self.target.resolve()?)?,
            id: self.device.context("the device's id is missing")?,
            module: self.module,
            connect_timeout: self.connect_timeout,
            forwarder: Forwarder::default(),
        });
        if let Some(target) = self.stdio {
            let input = unbuffered(io::stdin())?;
            let output = unbuffered(io::stdout())?;
            let connection = device.connect(&target).await?;
            return Ok(connection.carry_stdio(input, output).await?);
        }
        let mut signals = Signals::listen()?;
        for PortForward { listen, target } in self.port {
            let listener = TcpListener::bind(listen).await;
            let listener = listener.with_context(|| format!("cannot listen on {listen}"))?;
            note!(
                "forwarding {} to {target} of {}\n",
                listener.local_addr()?,
                device.id
            );
            tokio::spawn(forward_port(listener, target, Arc::clone(&device)));
        }
        signals.stop().await;
        Ok(())
    }
}

/// Forwards each connection. One that fails is reported, and the port stays open.
async fn forward_port(listener: TcpListener, target: String, device: Arc<Device>) {
    loop {
        let socket = match listener.accept().await {
            Ok((socket, _)) => socket,
            Err(error) => {
                warn(&target, &error.into());
                tokio::time::sleep(ACCEPT_BACKOFF).await;
                continue;
            }
        };
        roost_tunnel::reset_on_close(&socket);
        let device = Arc::clone(&device);
        let target = target.clone();
        tokio::spawn(async move {
            let result = match device.connect(&target).await {
                Ok(connection) => connection.carry(socket).await.map_err(Into::into),
                Err(error) => Err(error),
            };
            result.unwrap_or_else(|error| warn(&target, &error));
        });
    }
}

fn warn(target: &str, error: &anyhow::Error) {
    let _ = writeln!(io::stderr(), "connection to {target}: {}", reasons(error));
}

/// Duplicates a standard stream, to bypass the standard library's buffering.
fn unbuffered(stream: impl AsFd) -> io::Result<File> {
    Ok(File::from_std(stream.as_fd().try_clone_to_owned()?.into()))
}

impl Device {
    async fn connect(&self, target: &str) -> anyhow::Result<Connection> {
        let request = || Box::pin(self.request_stream(target));
        self.forwarder.connect(target, request).await
    }

    /// Requests a stream from the given module. By default tries the agent, then the device if no agent is online.
    async fn request_stream(&self, name: &str) -> anyhow::Result<DeviceStream> {
        let module = self
            .module
            .clone()
            .map_or_else(|| AGENT_MODULE.parse(), Ok)?;
        let module = Identity::module(self.id.clone(), module);
        let device = Identity::device(self.id.clone());
        let open = |target, timeout| self.client.open_stream(target, name, timeout);
        let response = match open(&module, self.connect_timeout).await {
            response if self.module.is_some() => response,
            Err(error) if error.is(ErrorCode::ModuleNotFound) => {
                match open(&device, self.connect_timeout).await {
                    // The agent may have connected for the first time meanwhile.
                    Err(offline) if offline.is(ErrorCode::DeviceNotOnline) => {
                        open(&module, Duration::ZERO).await.or(Err(offline))
                    }
                    response => response,
                }
            }
            Err(error) if error.is(ErrorCode::DeviceNotOnline) => {
                open(&device, Duration::ZERO).await.or(Err(error))
            }
            response => response,
        };
        match response {
            Ok(Some(stream)) => Ok(stream),
            Ok(None) => bail!("{} has rejected the stream", self.id),
            Err(error) if error.is(ErrorCode::DeviceNotOnline) => {
                bail!("{error}; is `roost agent` running at the device?")
            }
            Err(error) => Err(error.into()),
        }
    }
}
