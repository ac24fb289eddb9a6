//! `roost sas`

use std::time::Duration;

use anyhow::bail;
use clap::Args;
use roost::clock;
use roost::output::outln;
use roost_model::sas::encode_resource;
use roost_model::{ConnectionSubject, DeviceId, ModuleId, sign};

use super::input::{device_id, module_id};
use crate::service::TargetArgs;

const EXAMPLES: &str = "\
Examples:
  roost sas                                    for the service side, in the policy's name
  roost sas --device thermostat-1 --ttl 1day   for a device, in the policy's name
  roost sas --connection-string @device.key    for a device, with its own key from a file

  curl --cacert roost-data/ca.pem -H \"Authorization: $(roost sas)\" https://127.0.0.1/devices";

/// Print a shared access signature
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct SasArgs {
    /// Limit the token to this device
    #[arg(long, value_name = "ID", value_parser = device_id)]
    device: Option<DeviceId>,

    /// Limit the token to this module of the device
    #[arg(long, value_name = "ID", requires = "device", value_parser = module_id)]
    module: Option<ModuleId>,

    /// How long the token is valid
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = super::duration)]
    ttl: Duration,

    #[command(flatten)]
    target: TargetArgs,
}

impl SasArgs {
    pub(super) fn execute(self) -> anyhow::Result<()> {
        outln!("{}", self.token()?);
        Ok(())
    }

    fn token(&self) -> anyhow::Result<String> {
        let connection = self.target.resolve()?.credential.key()?.clone();
        let (policy, device, module) = match &connection.subject {
            ConnectionSubject::Policy(policy) => (
                Some(policy.as_str()),
                self.device.as_ref(),
                self.module.as_ref(),
            ),
            ConnectionSubject::Identity(identity) => {
                if self
                    .device
                    .as_ref()
                    .is_some_and(|device| *device != identity.device)
                {
                    bail!(
                        "the key of device {} cannot sign for another device",
                        identity.device
                    );
                }
                (None, Some(&identity.device), identity.module.as_ref())
            }
        };
        let mut resource = Vec::new();
        if let Some(device) = device {
            resource.extend(["devices", device.as_str()]);
        }
        if let Some(module) = module {
            resource.extend(["modules", module.as_str()]);
        }
        let uri = encode_resource(&connection.host, &resource);
        Ok(sign(&uri, &connection.key, clock::after(self.ttl), policy))
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use roost_model::{HubName, SasToken, SymmetricKey};

    use super::*;

    const KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";

    #[derive(Parser)]
    struct TestCli {
        #[command(flatten)]
        sas: SasArgs,
    }

    fn token(arguments: &[&str]) -> anyhow::Result<SasToken> {
        let line = TestCli::parse_from(["sas"].iter().chain(arguments));
        Ok(SasToken::parse(&line.sas.token()?).unwrap())
    }

    #[test]
    fn a_token_covers_the_requested_resource_and_is_signed_with_the_key() {
        let hub = HubName::parse("h.example").unwrap();
        let key = SymmetricKey::from_base64(KEY).unwrap();
        let policy =
            format!("HostName=h.example;SharedAccessKeyName=service;SharedAccessKey={KEY}");
        let hub_token = token(&["--connection-string", &policy]).unwrap();
        assert!(hub_token.verify(&key) && hub_token.covers(&hub, &["devices", "d"]));
        assert_eq!(hub_token.policy(), Some("service"));
        let device_token = token(&["--connection-string", &policy, "--device", "a:b"]).unwrap();
        assert!(
            device_token.covers(&hub, &["devices", "a:b"])
                && !device_token.covers(&hub, &["devices", "c"])
        );
        let module = token(&[
            "--connection-string",
            &policy,
            "--device",
            "d",
            "--module",
            "m",
        ])
        .unwrap();
        assert!(module.covers(&hub, &["devices", "d", "modules", "m"]));
        assert!(!module.covers(&hub, &["devices", "d"]));
    }

    #[test]
    fn a_device_key_signs_for_its_own_device_only() {
        let device_key = format!("HostName=h.example;DeviceId=d;SharedAccessKey={KEY}");
        let signed = token(&["--connection-string", &device_key]).unwrap();
        assert_eq!(signed.policy(), None);
        assert!(token(&["--connection-string", &device_key, "--device", "e"]).is_err());
    }
}
