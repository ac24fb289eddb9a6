//! `roost pki thumbprint`

use std::path::PathBuf;

use clap::Args;
use roost::files;
use roost::output::{one_line, outln};
use roost_model::CertificateFacts;
use roost_model::x509::{certificates_from, thumbprints};

use crate::style;

/// Print the thumbprints of certificates, as `roost device create --thumbprint` takes them
#[derive(Debug, Args)]
pub(super) struct ThumbprintArgs {
    /// Certificates, PEM or DER
    #[arg(value_name = "FILE", required = true)]
    certificates: Vec<PathBuf>,
}

impl ThumbprintArgs {
    pub(super) fn execute(self) -> anyhow::Result<()> {
        for (number, file) in self.certificates.iter().enumerate() {
            let chain = certificates_from(&files::read_bytes(file)?)
                .map_err(|error| anyhow::anyhow!("{}: {error}", file.display()))?;
            // The certificates after the first are its CAs.
            let leaf = chain.first().map_or(&[][..], Vec::as_slice);
            let facts = CertificateFacts::read(leaf)
                .map_err(|error| anyhow::anyhow!("{}: {error}", file.display()))?;
            if number > 0 {
                outln!();
            }
            outln!("certificate  {}", one_line(&facts.subject));
            outln!("valid until  {}", style::time(facts.not_after));
            print(&thumbprints(leaf));
        }
        Ok(())
    }
}

pub(super) fn print([sha1, sha256]: &[String; 2]) {
    outln!("SHA-256      {sha256}");
    outln!("SHA-1        {sha1}");
}
