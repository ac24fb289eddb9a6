//! `roost import --mosquitto-passwords`: a device with a login for each user of a password file.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, anyhow, bail};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reqwest::Method;
use roost::files;
use roost::output::{Paint, say};
use roost_broker::Rights;
use roost_model::plain::PasswordHash;
use roost_model::{DeviceId, Identity};
use serde_json::json;

use crate::cli::profile;
use crate::service::{DeviceDraft, ServiceClient};

const CONCURRENCY: usize = 16;
/// The maximum number of invalid lines that an error lists.
const MAX_LISTED: usize = 20;

/// Imports all users, or none if a line is faulty. Devices that exist keep all but their profile and primary password.
pub(super) async fn import(
    client: &ServiceClient,
    file: &Path,
    profile_name: &str,
) -> anyhow::Result<()> {
    let profile = profile::read(client, profile_name)
        .await
        .context("--profile")?;
    let check = |device: &DeviceId| {
        Rights::new(&profile, device)
            .map(drop)
            .map_err(anyhow::Error::from)
    };
    let users = parse(&files::read(file)?, check);
    let users = users
        .with_context(|| format!("nothing was imported from {}", files::shown(file, "input")))?;
    let count = users.len();
    let imports = users.into_iter().map(|(device, hash)| async move {
        let imported = import_user(client, &device, &hash, profile_name).await;
        imported.with_context(|| format!("cannot import {device}; the command can be run again"))
    });
    stream::iter(imports)
        .buffer_unordered(CONCURRENCY)
        .try_collect::<()>()
        .await?;
    let users = if count == 1 { "user" } else { "users" };
    say!(
        "{} {count} {users} with the profile {profile_name}",
        Paint::stdout().good("imported")
    );
    Ok(())
}

async fn import_user(
    client: &ServiceClient,
    device: &DeviceId,
    hash: &PasswordHash,
    profile: &str,
) -> anyhow::Result<()> {
    let draft = DeviceDraft {
        device_id: device.to_string(),
        status: "enabled",
        ..DeviceDraft::default()
    };
    match client.create_device(&draft).await {
        Err(error) if !error.is_conflict() => return Err(error.into()),
        _ => {}
    }
    let login = json!({"profile": profile, "primaryPasswordHash": hash.to_string()});
    client
        .send_json(Method::PUT, &["devices", device.as_str(), "mqtt"], &login)
        .await?;
    Ok(())
}

fn parse(
    text: &str,
    check: impl Fn(&DeviceId) -> anyhow::Result<()>,
) -> anyhow::Result<BTreeMap<DeviceId, PasswordHash>> {
    let mut users = BTreeMap::new();
    let mut faults = Vec::new();
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let added = parse_line(line).and_then(|(device, hash)| {
            check(&device)?;
            match users.insert(device.clone(), hash) {
                Some(_) => Err(anyhow!("the user {device} is listed twice")),
                None => Ok(()),
            }
        });
        faults.extend(
            added
                .err()
                .map(|error| format!("\n  line {number}: {error:#}")),
        );
    }
    if !faults.is_empty() {
        let count = faults.len();
        faults.truncate(MAX_LISTED);
        bail!("faulty lines: {count}{}", faults.concat());
    }
    anyhow::ensure!(!users.is_empty(), "the file has no users");
    Ok(users)
}

fn parse_line(line: &str) -> anyhow::Result<(DeviceId, PasswordHash)> {
    let (user, hash) = line.split_once(':').context("expected USER:HASH")?;
    let invalid = || {
        format!(
            "the user {:?} is not a valid device id",
            user.chars().take(130).collect::<String>()
        )
    };
    let device = DeviceId::parse(user.trim_end()).with_context(invalid)?;
    Identity::device(device.clone())
        .check_new()
        .with_context(invalid)?;
    let hint = "for passwords in clear text, run mosquitto_passwd -U FILE first";
    let hash = hash
        .trim_start()
        .parse()
        .map_err(|error| anyhow!("{error}; {hint}"))?;
    Ok((device, hash))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_faulty_line_is_named_and_no_password_is_repeated() {
        let hash = PasswordHash::of_generated(b"x", [1; 12]);
        let text = format!("# users\na:{hash}\nb:hunter2\nc d:{hash}\na:{hash}\n");
        let error = parse(&text, |_| Ok(())).unwrap_err().to_string();
        for expected in [
            "line 3: a password's hash",
            "line 4: the user \"c d\"",
            "line 5: the user a is listed twice",
        ] {
            assert!(error.contains(expected), "{error}");
        }
        assert!(!error.contains("hunter2"), "{error}");
    }
}
