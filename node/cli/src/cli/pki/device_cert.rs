//! `roost pki device-cert`

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use roost_model::{DeviceId, Identity, ModuleId};

use super::authority::{AuthorityArgs, KeyArgs};
use super::{print_files, thumbprint};
use crate::pki::self_signed;

/// Create a certificate for a device or module
#[derive(Debug, Args)]
pub(super) struct DeviceCertArgs {
    /// The device
    #[arg(value_name = "DEVICE", value_parser = DeviceId::parse)]
    device: DeviceId,

    /// One of its modules
    #[arg(long, value_name = "ID", value_parser = ModuleId::parse)]
    module: Option<ModuleId>,

    /// Self-sign it; the hub then identifies it by its thumbprint
    #[arg(long)]
    self_signed: bool,

    #[command(flatten)]
    authority: AuthorityArgs,

    #[command(flatten)]
    key: KeyArgs,

    /// Folder for the new files [default: the CA's]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,

    /// How long the certificate is valid
    #[arg(long, value_name = "DURATION", default_value = "365days", value_parser = super::super::duration)]
    lifetime: Duration,
}

impl DeviceCertArgs {
    pub(super) fn execute(self) -> anyhow::Result<()> {
        let identity = Identity {
            device: self.device,
            module: self.module,
        };
        let common_name = identity.to_string();
        let issued = if self.self_signed {
            self_signed(&common_name, self.lifetime, self.key.kind())?
        } else {
            let authority = self.authority.load()?.with_keys(self.key.kind());
            authority.issue_client(&common_name, self.lifetime)?
        };
        let folder = self.out.as_deref();
        let folder = folder.unwrap_or_else(|| self.authority.folder());
        // A module's name is `device/module`, and a file name cannot contain the slash.
        print_files(&issued.write_for_subject(folder, &common_name.replace('/', "-"))?);
        if self.self_signed {
            thumbprint::print(&issued.thumbprints()?);
        }
        Ok(())
    }
}
