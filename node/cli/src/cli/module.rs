//! `roost module …`

use anyhow::{Context as _, ensure};
use clap::{Args, Subcommand};
use reqwest::Method;
use roost::output::{self, Paint, Table, out, outln};
use roost_model::{DeviceId, Identity, ModuleId};
use serde_json::json;

use super::confirm::Confirm;
use super::device::credentials::{CredentialArgs, CredentialChangeArgs};
use super::device::show::ShowOptions;
use super::input::{device_id, module_id};
use super::keys::KeyFilter;
use crate::service::{Device, KeyKind, ServiceClient, TargetArgs};
use crate::style;

const EXAMPLES: &str = "\
Examples:
  roost module create thermostat-1 camera        prints the module's connection string
  roost module list thermostat-1
  roost module show thermostat-1 camera --keys
  roost module update thermostat-1 camera --x509-ca
  roost twin show thermostat-1 --module camera
  roost module delete thermostat-1 camera";

/// Manage the modules of a device, each with its own credentials and twin
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct ModuleArgs {
    #[command(subcommand)]
    command: ModuleCommand,
}

#[derive(Debug, Subcommand)]
enum ModuleCommand {
    /// Create a module; the hub generates its keys unless they are given
    #[command(mut_arg("secondary_thumbprint", |arg| arg.requires("thumbprint")))]
    Create {
        #[command(flatten)]
        name: ModuleRef,
        #[command(flatten)]
        credentials: CredentialArgs,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Change a module's credentials
    Update {
        #[command(flatten)]
        name: ModuleRef,
        #[command(flatten)]
        credentials: CredentialChangeArgs,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// List a device's modules
    List {
        /// The device
        #[arg(value_parser = device_id)]
        device: DeviceId,
        #[command(flatten)]
        keys: KeyFilter,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Show a module, with its recent errors and its last connections
    Show {
        #[command(flatten)]
        name: ModuleRef,
        #[command(flatten)]
        options: ShowOptions,
    },
    /// Delete modules with their twins; live connections are closed
    Delete {
        /// The device
        #[arg(value_parser = device_id)]
        device: DeviceId,
        /// Its modules
        #[arg(value_name = "MODULE", required = true, value_parser = module_id)]
        modules: Vec<ModuleId>,
        #[command(flatten)]
        confirm: Confirm,
        #[command(flatten)]
        target: TargetArgs,
    },
}

#[derive(Debug, Args)]
struct ModuleRef {
    /// The device
    #[arg(value_parser = device_id)]
    device: DeviceId,
    /// The module
    #[arg(value_parser = module_id)]
    module: ModuleId,
}

#[derive(Debug, Args)]
struct CommonArgs {
    /// Print each identity as one line of JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

impl ModuleArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        match self.command {
            ModuleCommand::Create {
                name,
                credentials,
                common,
            } => create(&name, &credentials, &common).await,
            ModuleCommand::Update {
                name,
                credentials,
                common,
            } => update(&name.identity(), &credentials, &common).await,
            ModuleCommand::List {
                device,
                keys,
                common,
            } => list(&device, keys, &common).await,
            ModuleCommand::Show { name, options } => options.show(name.identity()).await,
            ModuleCommand::Delete {
                device,
                modules,
                confirm,
                target,
            } => delete(&device, modules, confirm, &target).await,
        }
    }
}

impl ModuleRef {
    fn identity(&self) -> Identity {
        Identity::module(self.device.clone(), self.module.clone())
    }
}

async fn create(
    name: &ModuleRef,
    credentials: &CredentialArgs,
    common: &CommonArgs,
) -> anyhow::Result<()> {
    let body = json!({"authentication": credentials.authentication()?});
    let client = ServiceClient::new(&common.target.resolve()?)?;
    credentials.warn_without_ca(&client).await;
    let path = [
        "devices",
        name.device.as_str(),
        "modules",
        name.module.as_str(),
    ];
    let module: Device = client
        .send_json(Method::PUT, &path, &body)
        .await?
        .json()
        .await?;
    if common.json {
        outln!("{}", output::json(&module.document)?);
        return Ok(());
    }
    let identity = name.identity();
    report("created", &identity);
    if let Some(connection_string) =
        module.connection_string(client.host(), &identity, KeyKind::Primary)?
    {
        outln!("  {connection_string}");
    }
    Ok(())
}

async fn update(
    identity: &Identity,
    credentials: &CredentialChangeArgs,
    common: &CommonArgs,
) -> anyhow::Result<()> {
    let change = credentials.read()?;
    ensure!(
        !change.is_empty(),
        "nothing to change: `roost module update --help` lists the options"
    );
    let client = ServiceClient::new(&common.target.resolve()?)?;
    credentials.warn_without_ca(&client).await;
    let mut module = client.identity(identity).await?;
    change
        .apply(&mut module.document)
        .with_context(|| format!("cannot update {identity}"))?;
    let updated = client.update_identity(identity, &module).await?;
    if common.json {
        outln!("{}", output::json(&updated.document)?);
    } else {
        report("updated", identity);
    }
    Ok(())
}

async fn list(device: &DeviceId, keys: KeyFilter, common: &CommonArgs) -> anyhow::Result<()> {
    let client = ServiceClient::new(&common.target.resolve()?)?;
    let modules = client.modules(device).await?;
    if common.json {
        for mut module in modules {
            keys.apply(&mut module.document);
            outln!("{}", output::json(&module.document)?);
        }
    } else if modules.is_empty() {
        outln!("{device} has no modules; `roost module create` makes one");
    } else {
        let mut table = Table::new(["module", "connection", "authentication", "last activity"]);
        for module in &modules {
            table.row([
                module.text("moduleId").to_owned(),
                module.text("connectionState").to_owned(),
                module.authentication().to_owned(),
                style::time(module.text("lastActivityTime")),
            ]);
        }
        out!("{table}");
    }
    Ok(())
}

async fn delete(
    device: &DeviceId,
    modules: Vec<ModuleId>,
    confirm: Confirm,
    target: &TargetArgs,
) -> anyhow::Result<()> {
    let client = ServiceClient::new(&target.resolve()?)?;
    let names = Vec::from_iter(modules.iter().map(|module| format!("{device}/{module}")));
    confirm.ask_to_delete(&client, "module", &names)?;
    for module in modules {
        client
            .delete(&["devices", device.as_str(), "modules", module.as_str()])
            .await?;
        report("deleted", &Identity::module(device.clone(), module));
    }
    Ok(())
}

fn report(verb: &str, identity: &Identity) {
    let paint = Paint::stdout();
    outln!("{} {}", paint.good(verb), paint.name(identity));
}
