//! `roost pki issue server`

use std::path::Path;

use anyhow::Context as _;
use clap::Args;
use roost::files;
use roost::output::{one_line, outln};
use roost_model::CertificateFacts;
use roost_model::x509::certificates_from;

use super::authority::KeyArgs;
use super::{IssueOptions, print_files};
use crate::pki::{Authority, DistributionPoint, KeyKind, Revoked, ServerName};
use crate::style;

/// The certificate that devices and back ends see; one may serve all nodes
#[derive(Debug, Args)]
pub(super) struct ServerArgs {
    /// A DNS name that clients connect to; may be repeated
    #[arg(long, value_name = "NAME", required_unless_present = "ip")]
    dns: Vec<ServerName>,

    /// An IP address that clients connect to; may be repeated
    #[arg(long, value_name = "ADDRESS")]
    ip: Vec<std::net::IpAddr>,

    /// Reuse the key of the previous certificate, for devices that pin the server's key
    #[arg(long)]
    keep_key: bool,

    /// The http:// URL at which clients download the CA's revocation list [default: at port 443 of the first name]
    #[arg(long, value_name = "URL")]
    crl_url: Option<DistributionPoint>,

    /// Name no revocation list and append none to the certificate; clients that check revocation will refuse it
    #[arg(long, conflicts_with = "crl_url")]
    no_crl: bool,

    #[command(flatten)]
    key: KeyArgs,

    #[command(flatten)]
    options: IssueOptions,
}

impl ServerArgs {
    pub(super) fn execute(self) -> anyhow::Result<()> {
        let kind = self.key.kind();
        let authority = Authority::load(&self.options.pki)?.with_keys(kind);
        let addresses = self.ip.iter().copied().map(ServerName::Address);
        let names: Vec<ServerName> = self.dns.iter().cloned().chain(addresses).collect();
        let point = self
            .crl_url
            .clone()
            .or_else(|| authority.distribution_point(&names));
        let point = point.filter(|_| !self.no_crl);
        let revoked = Revoked::load(&self.options.pki)?.serials()?;
        let authority = authority.with_revocation_list(point.clone(), revoked);
        let name = match kind {
            KeyKind::P256 => "server",
            // A separate file, because a node keeps both and presents the one that each client supports.
            KeyKind::Rsa(_) => "server-rsa",
        };
        let issued = if self.keep_key {
            let key = self.options.out().join(format!("{name}-key.pem"));
            let issued = authority.issue_server_for(&key, &names, self.options.lifetime());
            issued.context("--keep-key requires the key of an earlier certificate")?
        } else {
            authority.issue_server(&names, self.options.lifetime())?
        };
        let previous = read_certificate(&self.options.out().join(format!("{name}.pem")));
        let files = issued.write(self.options.out(), name)?;
        print_files(&files);
        let names: Vec<String> = names.iter().map(ToString::to_string).collect();
        outln!("names        {}", names.join(", "));
        if let Some(facts) = read_certificate(&files.certificate) {
            outln!("valid until  {}", style::time(facts.not_after));
        }
        if let Some(point) = point {
            outln!("revocation   {}", point.as_str());
        } else if !self.no_crl {
            eprintln!(
                "warning: the certificate names no revocation list, so clients that check revocation will refuse it; \
                 a list needs a CA that may sign one, and --crl-url or a name that is not a wildcard"
            );
        }
        if let Some(previous) = previous {
            let subject = one_line(&previous.subject);
            let expiry = style::time(previous.not_after);
            outln!(
                "replaced     the certificate of {subject}, valid until {expiry}; the new one has only these names"
            );
        }
        if kind != KeyKind::P256 {
            outln!();
            outln!(
                "For RSA-only clients, add this next to the main certificate in each node's configuration:"
            );
            outln!("  [[tls.additional]]");
            outln!("  certificate = \"{name}.pem\"");
            outln!("  key = \"{name}-key.pem\"");
        }
        Ok(())
    }
}

/// Reads the first certificate in a file, if there is one.
fn read_certificate(file: &Path) -> Option<CertificateFacts> {
    let chain = certificates_from(&files::read_bytes(file).ok()?).ok()?;
    CertificateFacts::read(chain.first()?).ok()
}
