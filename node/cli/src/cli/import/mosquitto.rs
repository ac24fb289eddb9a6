//! `roost import --mosquitto-passwords`: creates a device with a login for each user of a password file.

mod acl;
mod lines;
mod passwords;

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Context as _;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use reqwest::Method;
use roost::files;
use roost::output::{Paint, one_line, outln};
use roost_broker::Rights;
use roost_model::DeviceId;
use roost_model::plain::PasswordHash;
use serde_json::{Value, json};

use self::acl::Acl;
use self::passwords::User;
use crate::cli::profile;
use crate::service::{DeviceDraft, ServiceClient};
use crate::transfer::{Import, Preview};

const CONCURRENCY: usize = 16;

/// Imports all users, or none if a line is invalid. For an existing device, only the profile and primary password
/// change.
pub(super) async fn import(
    client: &ServiceClient,
    file: &Path,
    profile_name: &str,
    is_dry_run: bool,
) -> anyhow::Result<()> {
    let profile = profile::read(client, profile_name)
        .await
        .context("--profile")?;
    let check = |device: &DeviceId| {
        Rights::new(&profile, device)
            .map(drop)
            .map_err(anyhow::Error::from)
    };
    let users =
        passwords::parse(&files::read(file)?, check).with_context(|| nothing_imported(file))?;
    if is_dry_run {
        let groups = vec![(profile_name.to_owned(), users)];
        return preview(client, file, groups, &[]).await;
    }
    import_users(client, users, profile_name).await
}

/// Like [`import`], with a profile for each distinct set of rules in an ACL file.
pub(super) async fn import_with_acl(
    client: &ServiceClient,
    file: &Path,
    acl_file: &Path,
    is_dry_run: bool,
) -> anyhow::Result<()> {
    let users = passwords::parse(&files::read(file)?, |_| Ok(()))
        .with_context(|| nothing_imported(file))?;
    let mut acl =
        Acl::parse(&files::read(acl_file)?).with_context(|| nothing_imported(acl_file))?;
    let mut groups: BTreeMap<String, (Value, Vec<User>)> = BTreeMap::new();
    for user in users {
        let profile = acl
            .take_profile(&user.name)
            .with_context(|| nothing_imported(acl_file))?;
        let (_, members) = groups
            .entry(profile.to_string())
            .or_insert((profile, Vec::new()));
        members.push(user);
    }
    for warning in acl.into_warnings() {
        eprintln!(
            "warning: {}: {}",
            files::shown(acl_file, "input"),
            one_line(&warning)
        );
    }
    // Store all profiles first, so that no device changes if the hub refuses one.
    let mut stored: Vec<Value> = client
        .get(&["admin", "profiles"], &[])
        .await?
        .json()
        .await?;
    let known = stored.len();
    let count = groups.len();
    let mut named_groups = Vec::new();
    for (profile, members) in groups.into_values() {
        let name = find_or_create_profile(client, &mut stored, &profile, is_dry_run).await;
        let name =
            name.with_context(|| format!("no user was imported (profiles needed: {count})"))?;
        named_groups.push((name, members));
    }
    if is_dry_run {
        let new_profiles = stored[known..]
            .iter()
            .filter_map(|new| new["name"].as_str());
        return preview(client, file, named_groups, &Vec::from_iter(new_profiles)).await;
    }
    for (name, members) in named_groups {
        import_users(client, members, &name).await?;
    }
    Ok(())
}

/// Prints what importing the users of each profile would change.
async fn preview(
    client: &ServiceClient,
    file: &Path,
    groups: Vec<(String, Vec<User>)>,
    new_profiles: &[&str],
) -> anyhow::Result<()> {
    for name in new_profiles {
        outln!("create the profile {name}");
    }
    let mut preview = Preview::default();
    let mut lines = Vec::new();
    for (profile, users) in groups {
        for User {
            line, device, hash, ..
        } in users
        {
            let mut login = json!({"primaryPasswordHash": hash.to_string()});
            if new_profiles.contains(&profile.as_str()) {
                preview.add_new_profile(line as u64, device.to_string(), profile.clone());
            } else {
                login["profile"] = profile.as_str().into();
            }
            // Each document is on its user's line, so that the output has the file's line numbers.
            lines.resize(lines.len().max(line), String::new());
            lines[line - 1] = json!({"id": device.as_str(), "mqtt": login}).to_string();
        }
    }
    let lines = lines.join("\n").into_bytes();
    let import = Import::dry_run_of_lines(client.clone(), lines, file, preview);
    let imported = Box::pin(import.run()).await?;
    imported.dry_run.unwrap_or_default().report()
}

fn nothing_imported(file: &Path) -> String {
    format!("nothing was imported from {}", files::shown(file, "input"))
}

/// Returns the name of a profile with this content. Never replaces a profile, since other devices may have it.
async fn find_or_create_profile(
    client: &ServiceClient,
    stored: &mut Vec<Value>,
    content: &Value,
    is_dry_run: bool,
) -> anyhow::Result<String> {
    let existing = stored
        .iter()
        .find(|other| profile::writable_fields((*other).clone()) == *content);
    if let Some(name) = existing.and_then(|other| other["name"].as_str()) {
        return Ok(name.to_owned());
    }
    let name = (1..=stored.len() + 1)
        .map(|number| format!("acl-{number}"))
        .find(|name| stored.iter().all(|other| other["name"] != name.as_str()))
        .context("no profile name is free")?;
    if is_dry_run {
        stored.push(json!({"name": name}));
        return Ok(name);
    }
    let created = client
        .send_json(Method::PUT, &["admin", "profiles", name.as_str()], content)
        .await?;
    stored.push(created.json().await?);
    Ok(name)
}

async fn import_users(
    client: &ServiceClient,
    users: Vec<User>,
    profile_name: &str,
) -> anyhow::Result<()> {
    for user in &users {
        if user.name != user.device.as_str() {
            eprintln!("the user {:?} is the device {}", user.name, user.device);
        }
    }
    let count = users.len();
    let imports = users
        .into_iter()
        .map(|User { device, hash, .. }| async move {
            let imported = import_user(client, &device, &hash, profile_name).await;
            imported
                .with_context(|| format!("cannot import {device}; the command can be run again"))
        });
    stream::iter(imports)
        .buffer_unordered(CONCURRENCY)
        .try_collect::<()>()
        .await?;
    let users = if count == 1 { "user" } else { "users" };
    outln!(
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
