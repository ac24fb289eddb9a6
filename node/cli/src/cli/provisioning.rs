//! `roost provisioning …`

use anyhow::Context as _;
use clap::{Args, Subcommand, ValueEnum};
use reqwest::Method;
use roost::files;
use roost::output::{Paint, Table, one_line, out, outln, pretty_json};
use roost_admin::provisioning::{
    GroupAuthentication, NewLink, ProvisioningChange, ProvisioningReport,
};

use crate::service::{ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost provisioning show                           the host and id scope that devices need
  roost provisioning set --id-scope 0ne0099C5CB     keep the id scope that devices used in Azure
  roost provisioning link north.example.com --target-connection-string @north.txt
  roost provisioning unlink north.example.com

`roost enrollment` says which devices may register, and `roost registration` which have.";

/// Show and change the service with which devices enroll themselves
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ProvisioningArgs {
    #[command(subcommand)]
    command: ProvisioningCommand,
}

#[derive(Debug, Subcommand)]
enum ProvisioningCommand {
    /// Show the id scope, the linked hubs and the counts
    Show(CommonArgs),
    /// Change the id scope, how registrations create and update devices, or how enrollments are replaced
    #[command(group = clap::ArgGroup::new("change").required(true).multiple(true))]
    Set {
        /// The new id scope: a digit, then letters and digits. Devices with the former scope can no longer register
        #[arg(long, value_name = "SCOPE", group = "change")]
        id_scope: Option<String>,
        /// Let a registration replace the credential of a device that was created in another way
        #[arg(long, value_name = "true|false", group = "change", num_args = 0..=1, default_missing_value = "true")]
        overwrite: Option<bool>,
        /// How devices of X.509 groups authenticate, from their next registration on
        #[arg(
            long,
            value_enum,
            value_name = "TYPE",
            group = "change",
            ignore_case = true
        )]
        group_authentication: Option<AuthenticationType>,
        /// Refuse a PUT without If-Match for an enrollment or group that exists; always true once the upgrade to 0.8 is finished
        #[arg(long, value_name = "true|false", group = "change", num_args = 0..=1, default_missing_value = "true")]
        require_if_match: Option<bool>,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Let devices be assigned to another hub of the cluster; enrollments without --hubs then spread over all hubs
    Link {
        /// The other hub
        #[arg(value_name = "HUB")]
        name: String,
        /// A connection string of that hub with RegistryWrite and ServiceConnect, or a file with it
        #[arg(long, value_name = "STRING")]
        target_connection_string: String,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Remove the link to a hub; its devices stay, and are reassigned when they next register
    Unlink {
        /// The other hub
        #[arg(value_name = "HUB")]
        name: String,
        #[command(flatten)]
        common: CommonArgs,
    },
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum AuthenticationType {
    /// By their CA, whose revocation list then applies to connections
    #[value(name = "certificateAuthority", alias = "certificate-authority")]
    CertificateAuthority,
    /// By their thumbprint, as in Azure; a revocation list stops only registrations
    #[value(name = "selfSigned", alias = "self-signed")]
    SelfSigned,
}

/// The options shared by all provisioning commands.
#[derive(Debug, Args)]
pub(super) struct CommonArgs {
    /// Print JSON
    #[arg(long)]
    pub(super) json: bool,
    #[command(flatten)]
    pub(super) target: TargetArgs,
}

impl CommonArgs {
    pub(super) fn connect(&self) -> anyhow::Result<ServiceClient> {
        Ok(ServiceClient::new(&self.target.resolve()?)?)
    }

    /// Prints `document` as JSON, or else `verb` and `name` as text.
    pub(super) fn report(
        &self,
        verb: &str,
        name: &str,
        document: &impl serde::Serialize,
    ) -> anyhow::Result<()> {
        let paint = Paint::stdout();
        if self.json {
            outln!("{}", pretty_json(document)?)
        } else {
            outln!("{} {}", paint.good(verb), paint.name(one_line(name)))
        }
        Ok(())
    }
}

impl ProvisioningArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            ProvisioningCommand::Show(common) => {
                show(&common.connect()?.provisioning().await?, common.json)
            }
            ProvisioningCommand::Set {
                id_scope,
                overwrite,
                group_authentication,
                require_if_match,
                common,
            } => {
                let id_scope = id_scope.map(|scope| roost_model::text::tidy(&scope).to_owned());
                let group_authentication = group_authentication.map(|kind| match kind {
                    AuthenticationType::CertificateAuthority => {
                        GroupAuthentication::CertificateAuthority
                    }
                    AuthenticationType::SelfSigned => GroupAuthentication::SelfSigned,
                });
                let change = ProvisioningChange {
                    id_scope,
                    overwrite,
                    group_authentication,
                    require_if_match,
                };
                let client = common.connect()?;
                let response = client
                    .send_json(Method::PATCH, &["admin", "provisioning"], &change)
                    .await?;
                show(&response.json().await?, common.json)
            }
            ProvisioningCommand::Link {
                name,
                target_connection_string,
                common,
            } => {
                let secret = files::secret(&target_connection_string)
                    .context("--target-connection-string")?;
                let link = NewLink {
                    connection_string: Some(secret.into_owned()),
                };
                let client = common.connect()?;
                let path = ["admin", "provisioning", "links", &name];
                let status: ProvisioningReport = client
                    .send_json(Method::PUT, &path, &link)
                    .await?
                    .json()
                    .await?;
                common.report("linked", &name, &status)
            }
            ProvisioningCommand::Unlink { name, common } => {
                let client = common.connect()?;
                client
                    .delete(&["admin", "provisioning", "links", &name])
                    .await?;
                common.report("unlinked", &name, &client.provisioning().await?)
            }
        }
    }
}

fn show(report: &ProvisioningReport, as_json: bool) -> anyhow::Result<()> {
    if as_json {
        outln!("{}", pretty_json(report)?);
        return Ok(());
    }
    let status = &report.status;
    outln!("host               {}", one_line(&status.host_name));
    outln!("id scope           {}", one_line(&status.id_scope));
    outln!("overwrite          {}", status.overwrite);
    outln!("enrollments        {}", status.enrollments);
    outln!("enrollment groups  {}", status.enrollment_groups);
    outln!("registrations      {}", status.registrations);
    if report.group_authentication == GroupAuthentication::SelfSigned {
        outln!("X.509 groups       selfSigned");
    }
    if !status.linked_hubs.is_empty() {
        let mut table = Table::new(["linked hub", "policy", "link"]);
        for link in &status.linked_hubs {
            let state = if link.is_valid {
                "valid"
            } else {
                "ended: link it again"
            };
            table.row([link.name.clone(), link.policy.clone(), state.to_owned()]);
        }
        out!("\n{table}");
    }
    if let Some(other) = &status.shadowed_by {
        let other = one_line(other);
        eprintln!(
            "warning: the hub {other} has the same id scope and gets its devices; change one with `roost provisioning set --id-scope`"
        );
    }
    Ok(())
}
