//! `roost pki revoke`

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use roost::files::{self, Access};
use roost::output::outln;

use crate::pki::{Authority, Revoked};
use crate::style;

/// Revoke certificates of devices, and sign the list for `roost ca crl`
#[derive(Debug, Args)]
pub(super) struct RevokeArgs {
    /// Certificates to revoke; without any, the list is only signed again
    #[arg(value_name = "FILE")]
    certificates: Vec<PathBuf>,

    /// Folder of the CA
    #[arg(long, value_name = "DIR", default_value = "device-pki")]
    pki: PathBuf,

    /// Time until the list's next update is due; it remains in effect after that
    #[arg(long, value_name = "DURATION", default_value = "30days", value_parser = super::super::duration)]
    lifetime: Duration,
}

impl RevokeArgs {
    pub(super) fn execute(self) -> anyhow::Result<()> {
        let authority = Authority::load(&self.pki)?;
        let mut revoked = Revoked::load(&self.pki)?;
        for certificate in &self.certificates {
            let outcome = if revoked.add(certificate, &authority)? {
                "revoked"
            } else {
                "revoked before"
            };
            outln!("{outcome}  {}", certificate.display());
        }
        let (number, serials) = revoked.next()?;
        let list = authority.revocation_list(number, &serials, self.lifetime)?;
        // Save the counter first, so that two lists are never signed with the same number.
        revoked.save(&self.pki)?;
        let path = self.pki.join("crl.pem");
        files::write(&path, &list, Access::Everyone)?;
        outln!(
            "list {number} with {}  {}",
            style::count(serials.len(), "entry", "entries"),
            path.display()
        );
        Ok(())
    }
}
