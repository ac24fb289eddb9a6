//! `roost ca verify`

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use clap::Args;
use reqwest::Method;
use roost::files;
use roost::output::{Paint, one_line, outln};
use roost_admin::CertificateAuthority;

use crate::pki::Authority;
use crate::service::{ServiceClient, TargetArgs};

/// The proof certificate's lifetime. It is short because a proof is used immediately.
const PROOF_LIFETIME: Duration = Duration::from_secs(24 * 3600);

/// Prove possession of a CA's key; without --pki or --proof, print the verification code
#[derive(Debug, Args)]
pub(super) struct VerifyArgs {
    /// The CA
    name: String,

    /// Folder of the CA and its key, to sign the proof locally
    #[arg(long, value_name = "DIR", conflicts_with = "proof")]
    pki: Option<PathBuf>,

    /// A certificate for the code, signed by the CA; PEM or DER
    #[arg(long, value_name = "FILE")]
    proof: Option<PathBuf>,

    #[command(flatten)]
    target: TargetArgs,
}

impl VerifyArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let proof = match (&self.pki, &self.proof) {
            (Some(folder), _) => {
                let code = self.request_code(&client).await?;
                let issued = Authority::load(folder)?.issue_client(&code, PROOF_LIFETIME)?;
                issued.certificate_pem().as_bytes().to_vec()
            }
            (None, Some(file)) => files::read_bytes(file)?,
            (None, None) => {
                let code = self.request_code(&client).await?;
                outln!("{}", one_line(&code));
                return Ok(());
            }
        };
        let path = ["admin", "certificates", &self.name, "verify"];
        client.send_bytes(Method::POST, &path, proof).await?;
        outln!("{} {}", Paint::stdout().good("verified"), self.name);
        Ok(())
    }

    async fn request_code(&self, client: &ServiceClient) -> anyhow::Result<String> {
        let path = ["admin", "certificates", &self.name, "verification-code"];
        let response = client.send_bytes(Method::POST, &path, Vec::new()).await?;
        let authority: CertificateAuthority = response.json().await?;
        authority
            .verification_code
            .context("the hub returned no verification code")
    }
}
