//! `roost pki …`

mod authority;
mod device_cert;
mod revoke;
mod server;
mod thumbprint;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use roost::output::outln;
use roost::policies::Policies;
use roost_model::HubName;

use crate::pki::{Authority, IssuedFiles};

use authority::{AuthorityArgs, KeyArgs};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);

const EXAMPLES: &str = "\
Examples:
  roost pki init --pki ./pki --hub hub.example.com
  roost pki issue node --pki ./pki --id 1
  roost pki issue server --pki ./pki --dns hub.example.com --ip 10.0.0.1 --ip 10.0.0.2
  roost pki issue server --pki ./pki --dns hub.example.com --rsa    for clients that support only RSA

For devices with certificates:
  roost pki device-cert thermostat-1 --self-signed        known by its thumbprint
  roost pki thumbprint device.pem                         the thumbprint of an existing certificate
  roost pki device-ca --pki ./device-pki --name Factory
  roost pki device-cert thermostat-1 --pki ./device-pki
  roost pki proof CODE --ca ca.pem --ca-key ca-key.pem    for a CA that other tools made
  roost pki revoke device-pki/thermostat-1.pem --pki ./device-pki
(then `roost ca add`, `roost ca verify` and `roost ca crl`)

Every node gets ca.pem, its own node-N.pem and node-N-key.pem, server.pem, server-key.pem and
policies.toml. ca-key.pem stays with you: whoever has it can join the cluster.";

/// Create the certificates of a bare-metal cluster, and of devices
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct PkiArgs {
    #[command(subcommand)]
    command: PkiCommand,
}

#[derive(Debug, Subcommand)]
enum PkiCommand {
    Init(InitArgs),
    /// Sign a certificate
    #[command(subcommand)]
    Issue(IssueCommand),
    DeviceCa(DeviceCaArgs),
    DeviceCert(device_cert::DeviceCertArgs),
    Proof(ProofArgs),
    Revoke(revoke::RevokeArgs),
    Thumbprint(thumbprint::ThumbprintArgs),
}

/// Create a CA for devices, separate from the cluster's CA
#[derive(Debug, Args)]
struct DeviceCaArgs {
    /// Folder for the files
    #[arg(long, value_name = "DIR", default_value = "device-pki")]
    pki: PathBuf,

    /// The CA's common name
    #[arg(long, value_name = "TEXT", default_value = "Device authority")]
    name: String,

    #[command(flatten)]
    key: KeyArgs,
}

/// Sign a proof of possession of a CA's key
#[derive(Debug, Args)]
struct ProofArgs {
    /// The verification code that the hub gave
    #[arg(value_name = "CODE")]
    code: String,

    #[command(flatten)]
    authority: AuthorityArgs,
}

/// Create the certificate authority and the policies of a new cluster
#[derive(Debug, Args)]
struct InitArgs {
    /// Folder for the files
    #[arg(long, value_name = "DIR", default_value = "pki")]
    pki: PathBuf,

    /// Host name of the hub, as it will appear in connection strings
    #[arg(long, value_name = "NAME", value_parser = HubName::parse)]
    hub: HubName,

    #[command(flatten)]
    key: KeyArgs,
}

#[derive(Debug, Subcommand)]
enum IssueCommand {
    Node(NodeArgs),
    Server(server::ServerArgs),
}

#[derive(Debug, Args)]
struct IssueOptions {
    /// Folder of the CA
    #[arg(long, value_name = "DIR", default_value = "pki")]
    pki: PathBuf,

    /// Folder for the new files [default: the CA's]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,

    /// Days until the certificate expires
    #[arg(long, default_value_t = 825, value_parser = clap::value_parser!(u32).range(1..=3650))]
    days: u32,
}

/// The certificate with which a node authenticates to other nodes
#[derive(Debug, Args)]
struct NodeArgs {
    /// The node's id
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    id: u64,

    #[command(flatten)]
    options: IssueOptions,
}

impl PkiArgs {
    pub(super) fn execute(self) -> anyhow::Result<()> {
        match self.command {
            PkiCommand::Init(args) => args.execute(),
            PkiCommand::DeviceCa(args) => args.execute(),
            PkiCommand::DeviceCert(args) => args.execute(),
            PkiCommand::Revoke(args) => args.execute(),
            PkiCommand::Proof(args) => {
                let issued = args.authority.load()?.issue_client(&args.code, DAY)?;
                print_files(&issued.write(args.authority.folder(), "proof")?);
                Ok(())
            }
            PkiCommand::Issue(IssueCommand::Node(args)) => {
                let authority = Authority::load(&args.options.pki)?;
                let issued = authority.issue_node(args.id, args.options.lifetime())?;
                let files = issued.write(args.options.out(), &format!("node-{}", args.id))?;
                print_files(&files);
                Ok(())
            }
            PkiCommand::Issue(IssueCommand::Server(args)) => args.execute(),
            PkiCommand::Thumbprint(args) => args.execute(),
        }
    }
}

fn print_certificate_file(authority: &Authority) {
    let label = crate::style::label("CA", "authority");
    outln!("{label:<11}{}", authority.certificate_file().display());
}

impl DeviceCaArgs {
    fn execute(self) -> anyhow::Result<()> {
        let authority = Authority::create_for_devices(&self.pki, &self.name, self.key.kind())?;
        print_certificate_file(&authority);
        outln!("its key    {}", self.pki.join("ca-key.pem").display());
        Ok(())
    }
}

impl InitArgs {
    fn execute(self) -> anyhow::Result<()> {
        let name = format!("Roost authority of {}", self.hub);
        let authority = Authority::create(&self.pki, &name, self.key.kind())?;
        let policies_file = self.pki.join("policies.toml");
        let policies = Policies::load_or_generate(&policies_file)?;
        print_certificate_file(&authority);
        outln!("its key    {}", self.pki.join("ca-key.pem").display());
        outln!("policies   {}", policies_file.display());
        outln!();
        outln!(
            "owner      {}",
            policies.connection_string(&self.hub, "iothubowner")?
        );
        outln!(
            "service    {}",
            policies.connection_string(&self.hub, "service")?
        );
        Ok(())
    }
}

impl IssueOptions {
    fn lifetime(&self) -> Duration {
        DAY * self.days
    }

    fn out(&self) -> &std::path::Path {
        self.out.as_deref().unwrap_or(&self.pki)
    }
}

fn print_files(files: &IssuedFiles) {
    outln!("certificate  {}", files.certificate.display());
    outln!("key          {}", files.key.display());
}
