//! A device's login for plain MQTT: `roost device set-profile`, `roost device password`, and the options of `create`.

use std::path::Path;

use anyhow::Context as _;
use clap::Args;
use rand::RngExt as _;
use rand::distr::{Alphanumeric, SampleString as _};
use reqwest::Method;
use roost::files;
use roost::output::{self, Paint, outln};
use roost_broker::{Rights, hash_password};
use roost_model::plain::PasswordHash;
use roost_model::{DeviceId, Identity};
use serde_json::{Value, json};

use super::show::mqtt_login;
use crate::cli::input::device_id;
use crate::cli::profile;
use crate::service::{KeyKind, ServiceClient, TargetArgs};

/// The length of a generated password, chosen to fit the fields of common firmware.
const DEFAULT_LENGTH: u8 = 24;

/// The options of `roost device create`.
#[derive(Debug, Args)]
pub(super) struct LoginArgs {
    /// Let the devices use plain MQTT, with the topics of this profile (`roost profile list`)
    #[arg(long, value_name = "NAME")]
    profile: Option<String>,

    /// A file with their MQTT password; `-` is standard input. Without it, each device that has no certificate gets a
    /// random password, which is printed once
    #[arg(long, value_name = "@FILE", requires = "profile")]
    password: Option<String>,
}

/// The login that new devices get.
pub(super) struct NewLogin {
    profile: String,
    supplied_password: Option<String>,
    generates_password: bool,
}

/// Set or remove a device's profile for plain MQTT; its connections are closed
#[derive(Debug, Args)]
pub(super) struct SetProfileArgs {
    /// The device
    #[arg(value_name = "DEVICE", value_parser = device_id)]
    device: DeviceId,

    /// The profile, or `none`
    #[arg(value_name = "NAME")]
    profile: String,

    #[command(flatten)]
    target: TargetArgs,
}

/// Replace one of a device's two MQTT passwords; connections that used it are closed
#[derive(Debug, Args)]
pub(super) struct PasswordArgs {
    /// The device
    #[arg(value_name = "DEVICE", value_parser = device_id)]
    device: DeviceId,

    /// The password to replace
    #[arg(long, value_enum, default_value = "primary")]
    key: KeyKind,

    /// A file with the password; `-` is standard input. Without it a random one is printed once
    #[arg(long, value_name = "@FILE")]
    set: Option<String>,

    /// Length of the random password, 15 to 64
    #[arg(long, value_name = "N", default_value_t = DEFAULT_LENGTH, conflicts_with = "set",
        value_parser = clap::value_parser!(u8).range(15..=64))]
    length: u8,

    /// Print the login as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

impl LoginArgs {
    /// Checks the options before any device is created. Returns `None` without `--profile`.
    pub(super) async fn prepare(
        &self,
        client: &ServiceClient,
        devices: &[DeviceId],
        has_certificate: bool,
    ) -> anyhow::Result<Option<NewLogin>> {
        let Some(name) = &self.profile else {
            return Ok(None);
        };
        let supplied_password = self
            .password
            .as_deref()
            .map(|file| read_password("--password", file))
            .transpose()?;
        let profile = profile::read(client, name).await.context("--profile")?;
        for device in devices {
            Rights::new(&profile, device)?;
        }
        Ok(Some(NewLogin {
            profile: name.clone(),
            generates_password: supplied_password.is_none() && !has_certificate,
            supplied_password,
        }))
    }
}

impl NewLogin {
    /// Gives a new device its login, and prints both. `identity` is the device as the hub has returned it.
    pub(super) async fn finish(
        &self,
        client: &ServiceClient,
        device: &DeviceId,
        mut identity: Value,
        json: bool,
    ) -> anyhow::Result<()> {
        let (generated, hash) = self
            .generates_password
            .then(|| generate(DEFAULT_LENGTH))
            .unzip();
        let supplied_password = self
            .supplied_password
            .as_deref()
            .map(hash_password)
            .transpose()?;
        let hash = hash.or(supplied_password).map(|hash| hash.to_string());
        let change = json!({"profile": self.profile, "primaryPasswordHash": hash});
        let stored = put(client, device, &change).await;
        stored.with_context(|| format!("{device} was created, but has no MQTT login yet"))?;
        if json {
            identity["profile"] = self.profile.as_str().into();
            identity["password"] = generated.into();
            outln!("{}", output::json(&identity)?);
            return Ok(());
        }
        let paint = Paint::stdout();
        outln!("{} {}", paint.good("created"), paint.name(device));
        outln!("  profile    {}", self.profile);
        outln!("  user name  {device}");
        if let Some(password) = generated {
            outln!("  password   {password}");
        }
        Ok(())
    }
}

impl SetProfileArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let profile = Some(&self.profile).filter(|name| *name != "none");
        let login = put(&client, &self.device, &json!({"profile": profile})).await?;
        let device = Paint::stdout().name(&self.device);
        match profile {
            Some(name) => outln!("{device} has the profile {name}"),
            None => outln!("{device} has no profile, and cannot connect with plain MQTT"),
        }
        if profile.is_some()
            && login["primaryPassword"] == false
            && login["secondaryPassword"] == false
        {
            outln!(
                "  it has no password: use a certificate, or run roost device password {}",
                self.device
            );
        }
        Ok(())
    }
}

impl PasswordArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let (generated, hash) = match &self.set {
            Some(file) => (None, hash_password(&read_password("--set", file)?)?),
            None => {
                let (password, hash) = generate(self.length);
                (Some(password), hash)
            }
        };
        let slot = match self.key {
            KeyKind::Primary => "primary",
            KeyKind::Secondary => "secondary",
        };
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let field = format!("{slot}PasswordHash");
        let mut login = put(&client, &self.device, &json!({field: hash.to_string()})).await?;
        if self.json {
            login["password"] = generated.into();
            outln!("{}", output::json(&login)?);
            return Ok(());
        }
        let paint = Paint::stdout();
        outln!(
            "{} the {slot} password of {}",
            paint.good("replaced"),
            paint.name(&self.device)
        );
        if let Some(password) = generated {
            outln!("  {password}");
        }
        if login["profile"].is_null() {
            outln!(
                "  it cannot connect without a profile: roost device set-profile {} NAME",
                self.device
            );
        }
        Ok(())
    }
}

/// Removes a device's MQTT passwords, if it has any.
pub(super) async fn remove_passwords(
    client: &ServiceClient,
    device: &DeviceId,
) -> anyhow::Result<()> {
    let remove = async {
        let login = mqtt_login(client, &Identity::device(device.clone())).await?;
        if login.is_some_and(|login| login.primary_password || login.secondary_password) {
            let change = json!({"primaryPassword": null, "secondaryPassword": null});
            put(client, device, &change).await?;
            eprintln!(
                "removed the MQTT passwords of {device}; `roost device password` generates a new one"
            );
        }
        anyhow::Ok(())
    };
    let context = || format!("the MQTT passwords of {device} may still work");
    remove.await.with_context(context)
}

async fn put(client: &ServiceClient, device: &DeviceId, change: &Value) -> anyhow::Result<Value> {
    let path = ["devices", device.as_str(), "mqtt"];
    Ok(client
        .send_json(Method::PUT, &path, change)
        .await?
        .json()
        .await?)
}

fn generate(length: u8) -> (String, PasswordHash) {
    let mut random = rand::rng();
    let password = Alphanumeric.sample_string(&mut random, length.into());
    let hash = PasswordHash::of_generated(password.as_bytes(), random.random());
    (password, hash)
}

/// Reads a password from a file, without its line break. An error does not repeat the argument, which may be a
/// password.
fn read_password(option: &str, argument: &str) -> anyhow::Result<String> {
    let file = Path::new(argument.strip_prefix('@').unwrap_or(argument));
    anyhow::ensure!(
        argument.starts_with('@') || files::is_standard(file) || file.exists(),
        "{option} takes @FILE, or - for standard input: other users of this machine can read a command line"
    );
    let text = files::read(file).with_context(|| option.to_owned())?;
    let password = text.trim_end_matches(['\r', '\n']).to_owned();
    hash_password(&password).with_context(|| format!("{option}: invalid password"))?;
    Ok(password)
}
