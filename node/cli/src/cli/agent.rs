//! `roost agent`

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, bail};
use clap::Args;
use roost::daemon::config::LogConfig;
use roost::daemon::log::Log;
use roost::signals::Signals;
use roost::{clock, files};
use roost_edge::private_key_from;
use roost_model::device_stream::AGENT_MODULE;
use roost_model::x509::{certificates_from, tls_client_builder};
use roost_model::{ConnectionSubject, DeviceId, HubName, Identity, SymmetricKey};
use roost_tunnel::{Agent, Allowed};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore};

use crate::dev::DEFAULT_DATA;
use crate::service::{TargetArgs, failover_client, load_tls_config};

const EXAMPLES: &str = "\
Examples:
  roost agent --connection-string device.txt --ca ca.pem --allow 22
  roost agent --connection-string device.txt --allow web=80 --allow cam=192.168.1.20:554
  roost agent --hostname hub.example.com --device lamp-1 --certificate lamp.pem --key key.pem --allow 22

It connects as the module roost-agent, so the device's application stays connected. It needs
outbound HTTPS only, and honours HTTPS_PROXY. The package's systemd unit roost-agent runs it.";

/// Run on a device, and let `roost tunnel` reach the allowed ports
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct AgentArgs {
    /// Allow tunnels to this port, on this machine or another host. May be repeated; no other target can be reached
    #[arg(
        long,
        value_name = "[NAME=][HOST:]PORT",
        env = "ROOST_ALLOW",
        value_delimiter = ',',
        required = true
    )]
    allow: Vec<Allowed>,

    /// Connection string of the device, or a file with it; `-` is standard input
    #[arg(
        long,
        value_name = "STRING",
        env = "ROOST_CONNECTION_STRING",
        hide_env_values = true,
        required_unless_present = "certificate"
    )]
    connection_string: Option<String>,

    /// File of the device's certificate and its intermediate CAs, in place of a connection string
    #[arg(long, value_name = "FILE", env = "ROOST_CERTIFICATE", requires_all = ["key", "hostname", "device"])]
    certificate: Option<PathBuf>,

    /// File of the certificate's private key
    #[arg(long, value_name = "FILE", env = "ROOST_KEY", requires = "certificate")]
    key: Option<PathBuf>,

    /// The hub's name, when authenticating with a certificate
    #[arg(
        long,
        value_name = "NAME",
        env = "ROOST_HOSTNAME",
        requires = "certificate"
    )]
    hostname: Option<HubName>,

    /// The device's id, when authenticating with a certificate
    #[arg(
        long,
        value_name = "ID",
        env = "ROOST_DEVICE",
        requires = "certificate"
    )]
    device: Option<DeviceId>,

    /// File of the CA to trust, or of the server's own certificate [default: the development cluster's, else the
    /// system's]
    #[arg(long, value_name = "FILE", env = "ROOST_CA")]
    ca: Option<PathBuf>,

    /// Connect to this address instead of the hub's name. Several are tried in turn
    #[arg(
        long,
        value_name = "HOST[:PORT]",
        env = "ROOST_VIA",
        value_delimiter = ','
    )]
    via: Vec<String>,

    /// Folder of a development cluster, whose CA and nodes are used if the connection string names it
    #[arg(long, value_name = "DIR", env = "ROOST_DATA", default_value = DEFAULT_DATA)]
    data: PathBuf,
}

/// The agent's identity and connection settings.
struct ConnectionSettings {
    hub: HubName,
    addresses: Vec<String>,
    identity: Identity,
    key: Option<SymmetricKey>,
    tls: Option<ClientConfig>,
}

impl AgentArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        for (index, target) in self.allow.iter().enumerate() {
            if self.allow[..index]
                .iter()
                .any(|other| other.name == target.name)
            {
                bail!(
                    "--allow names {} twice: each target needs its own name",
                    target.name
                );
            }
        }
        let mut settings = match (&self.certificate, &self.key, &self.hostname, &self.device) {
            (Some(certificate), Some(key), Some(hub), Some(device)) => ConnectionSettings {
                hub: hub.clone(),
                addresses: vec![hub.to_string()],
                identity: Identity::device(device.clone()),
                key: None,
                tls: Some(self.tls_with_certificate(certificate, key)?),
            },
            _ => self.settings_from_connection_string()?,
        };
        settings
            .identity
            .module
            .get_or_insert(AGENT_MODULE.parse()?);
        let addresses = if self.via.is_empty() {
            settings.addresses
        } else {
            self.via
        };
        let agent = Agent {
            hub: settings.hub,
            http: failover_client(settings.tls, &addresses)?,
            addresses,
            identity: settings.identity,
            key: settings.key,
            allowed: self.allow,
            clock: clock::after,
        };
        let mut signals = Signals::listen()?;
        let _log = Log::start(&LogConfig::default())?;
        let allowed = Vec::from_iter(agent.allowed.iter().map(Allowed::to_string));
        tracing::info!(allowed = allowed.join(","), "starting");
        tokio::select! {
            () = Box::pin(agent.run()) => {}
            () = signals.stop() => tracing::info!("stopping"),
        }
        Ok(())
    }

    fn settings_from_connection_string(&self) -> anyhow::Result<ConnectionSettings> {
        let target = TargetArgs {
            context: None,
            connection_string: self.connection_string.clone(),
            ca: self.ca.clone(),
            data: self.data.clone(),
            access_token: None,
            hub: None,
            via: None,
        };
        let target = target.resolve()?;
        let tls = target.ca().map(load_tls_config).transpose()?;
        let connection_string = target.credential.key()?.clone();
        let ConnectionSubject::Identity(identity) = connection_string.subject else {
            bail!(
                "this connection string belongs to a policy; a device connection string is required (…;DeviceId=…)"
            );
        };
        Ok(ConnectionSettings {
            hub: connection_string.host,
            addresses: target.hosts,
            identity,
            key: Some(connection_string.key),
            tls,
        })
    }

    fn tls_with_certificate(&self, certificate: &Path, key: &Path) -> anyhow::Result<ClientConfig> {
        let mut tls = match &self.ca {
            Some(ca) => load_tls_config(ca)?,
            None => {
                let mut roots = RootCertStore::empty();
                roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
                tls_client_builder()
                    .with_root_certificates(roots)
                    .with_no_client_auth()
            }
        };
        let error_context = |file: &Path| format!("cannot use {}", file.display());
        let chain = certificates_from(&files::read_bytes(certificate)?);
        let chain = chain.with_context(|| error_context(certificate))?;
        let private_key =
            private_key_from(&files::read_bytes(key)?).with_context(|| error_context(key))?;
        // `CertifiedKey::from_der` would reject the X.509 v1 certificates that the hub accepts.
        let signer = tls
            .crypto_provider()
            .key_provider
            .load_private_key(private_key);
        let certified = CertifiedKey::new(
            chain.into_iter().map(Into::into).collect(),
            signer.with_context(|| error_context(key))?,
        );
        if let Err(rustls::Error::InconsistentKeys(rustls::InconsistentKeys::KeyMismatch)) =
            certified.keys_match()
        {
            bail!(
                "{} is not the key of {}",
                key.display(),
                certificate.display()
            );
        }
        tls.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(certified));
        Ok(tls)
    }
}
