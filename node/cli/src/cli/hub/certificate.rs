//! `roost hub certificate …`

use std::path::PathBuf;

use clap::{Args, Subcommand};
use reqwest::Method;
use roost::files;
use roost::output::{Paint, one_line, outln, pretty_json};
use roost_admin::{HubCertificate, NewHubCertificate};

use super::sites::{check_sites, has_other_site};
use crate::cli::confirm::Confirm;
use crate::service::{Received, ServiceClient, TargetArgs};
use crate::style;

const PATH: [&str; 3] = ["admin", "hub", "certificate"];

/// Manage the hub's own server certificate
///
/// Clients that connect by one of the hub's names (SNI) get this certificate instead of the node's. Clients that
/// connect by IP address always get the node's. If no certificate covers the hub's name yet, give --via with a name
/// that is covered.
#[derive(Debug, Args)]
pub(super) struct CertificateArgs {
    #[command(subcommand)]
    command: CertificateCommand,
}

#[derive(Debug, Subcommand)]
enum CertificateCommand {
    Show(ShowArgs),
    Set(SetArgs),
    /// Remove the certificate; clients see the node's again
    Remove {
        #[command(flatten)]
        confirm: Confirm,
        #[command(flatten)]
        target: TargetArgs,
    },
}

/// Show the names that the certificate covers, and when it expires
#[derive(Debug, Args)]
struct ShowArgs {
    /// Print them as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

/// Set or replace the certificate on all nodes; open connections stay
///
/// Warns if the hub has a standby, and the two sites would refuse the certificate.
#[derive(Debug, Args)]
struct SetArgs {
    /// The certificate, followed by those of intermediate CAs (PEM)
    #[arg(value_name = "FILE")]
    certificate: PathBuf,

    /// Its private key (PEM); `-` is standard input
    #[arg(long, value_name = "FILE")]
    key: PathBuf,

    #[command(flatten)]
    target: TargetArgs,
}

impl CertificateArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            CertificateCommand::Show(args) => args.execute().await,
            CertificateCommand::Set(args) => args.execute().await,
            CertificateCommand::Remove { confirm, target } => {
                remove_certificate(confirm, &target).await
            }
        }
    }
}

impl ShowArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let summary: Received<HubCertificate> = client.get(&PATH, &[]).await?.json().await?;
        if self.json {
            outln!("{}", pretty_json(&summary)?)
        } else {
            print(&summary)
        }
        Ok(())
    }
}

impl SetArgs {
    async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let certificate = files::read(&self.certificate)?;
        let key = files::read(&self.key)?;
        let body = NewHubCertificate {
            certificate: Some(certificate),
            key: Some(key),
        };
        let has_other_site = has_other_site(&client).await;
        let response = client.send_json(Method::PUT, &PATH, &body).await?;
        let summary: HubCertificate = response.json().await?;
        outln!(
            "{} the certificate of {}",
            Paint::stdout().good("set"),
            client.host()
        );
        print(&summary);
        if has_other_site {
            check_sites(&client).await;
        }
        Ok(())
    }
}

async fn remove_certificate(confirm: Confirm, target: &TargetArgs) -> anyhow::Result<()> {
    let client = ServiceClient::new(&target.resolve()?)?;
    confirm.ask(&format!(
        "Delete the certificate of {} and its key?",
        client.host()
    ))?;
    let has_other_site = has_other_site(&client).await;
    client.delete(&PATH).await?;
    outln!(
        "{} has no certificate of its own now; clients see the node's",
        client.host()
    );
    if has_other_site {
        check_sites(&client).await;
    }
    Ok(())
}

fn print(certificate: &HubCertificate) {
    outln!("names        {}", one_line(&certificate.names.join(", ")));
    outln!("valid until  {}", style::time(&certificate.not_after));
}
