//! The arguments that name a device or module.

use clap::Args;
use roost_model::{DeviceId, Identity, ModuleId};

use super::input::{device_id, module_id};

/// One device, or one module of it.
#[derive(Debug, Clone, Args)]
pub(super) struct IdentityArgs {
    /// The device
    #[arg(value_name = "DEVICE", value_parser = device_id)]
    pub(super) device: DeviceId,

    /// One of its modules
    #[arg(long, value_name = "ID", value_parser = module_id)]
    pub(super) module: Option<ModuleId>,
}

impl IdentityArgs {
    pub(super) fn identity(&self) -> Identity {
        Identity {
            device: self.device.clone(),
            module: self.module.clone(),
        }
    }

    /// Returns the API path of the identity's twin, followed by `suffix`.
    pub(super) fn twin_path<'a>(&'a self, suffix: &[&'a str]) -> Vec<&'a str> {
        let mut path = vec!["twins", self.device.as_str()];
        if let Some(module) = &self.module {
            path.extend(["modules", module.as_str()]);
        }
        path.extend(suffix);
        path
    }
}
