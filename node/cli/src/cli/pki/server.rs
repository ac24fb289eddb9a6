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
use crate::pki::{Authority, KeyKind, ServerName};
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
