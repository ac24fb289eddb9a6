//! `roost import --mosquitto-passwords` and `--mosquitto-acl`: creates a device with a login for each user of a
//! mosquitto installation.
//!
//! The files and the hub's state are read first, and give a [`Plan`]. Only [`apply`] writes to the hub.

mod acl;
mod apply;
mod lines;
mod passwords;
mod permissions;
mod plan;
mod registry;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::Context as _;
use roost::files;
use roost::output::{Paint, one_line, outln};
use roost_broker::{Rights, device_of_user};
use roost_model::DeviceId;
use serde_json::{Value, json};

use self::acl::Acl;
use self::passwords::User;
use self::plan::Plan;
use self::registry::Registry;
use crate::cli::profile;
use crate::service::ServiceClient;
use crate::transfer::{Import, Preview};

/// Imports the users of a password file, and gives them all one profile. For an existing device, only the profile and
/// the primary password change.
pub(super) async fn import(
    client: &ServiceClient,
    file: &Path,
    profile_name: &str,
    is_dry_run: bool,
    is_forced: bool,
) -> anyhow::Result<()> {
    let profile = profile::read(client, profile_name)
        .await
        .context("--profile")?;
    let users = read_passwords(file, |device| {
        Rights::new(&profile, device)?;
        Ok(())
    })?;
    let registry = Registry::read(client).await?;
    registry.check_identities(&users)?;
    if !is_forced {
        registry.check_passwords(&users)?;
    }
    registry.warn_of_absent(&users, |profile, has_password| {
        registry.is_imported(profile) || (profile == profile_name && has_password)
    });
    let plan = Plan::with_profile(profile_name, users);
    if is_dry_run {
        return preview(client, &plan, &registry, Some(file), None).await;
    }
    apply::apply(client, &plan, &registry).await?;
    report(&plan);
    Ok(())
}

/// Like [`import`], with profiles that are made from an ACL file. Users that only the ACL file names get no password.
pub(super) async fn import_with_acl(
    client: &ServiceClient,
    password_file: Option<&Path>,
    acl_file: &Path,
    is_dry_run: bool,
    is_forced: bool,
) -> anyhow::Result<()> {
    let mut users = match password_file {
        Some(file) => read_passwords(file, |_| Ok(()))?,
        None => Vec::new(),
    };
    let mut acl =
        Acl::parse(&files::read(acl_file)?).with_context(|| nothing_imported(acl_file))?;
    add_certificate_users(&mut users, &mut acl, password_file.is_some());
    let permissions = users.iter().map(|user| acl.permissions_of(user));
    let permissions = permissions.collect::<anyhow::Result<Vec<_>>>();
    let permissions = permissions.with_context(|| nothing_imported(acl_file))?;
    let common = acl.common_profile();
    warn(acl_file, &acl.into_warnings());
    anyhow::ensure!(
        !users.is_empty() || common.is_some(),
        "{}: it has no `user`, and no `pattern` that grants a topic",
        nothing_imported(acl_file)
    );

    let registry = Registry::read(client).await?;
    registry.check_identities(&users)?;
    if !is_forced {
        registry.check_passwords(&users)?;
    }
    registry.warn_of_absent(&users, |profile, has_password| {
        // Patterns also apply to users that the given files need not name.
        let is_common = common.is_some() && registry.profiles.get(profile) == common.as_ref();
        registry.is_imported(profile) && (!is_common || (has_password && password_file.is_some()))
    });
    if password_file.is_some() {
        registry.warn_of_kept_passwords(&users);
    }
    let mut plan = Plan::with_permissions(&users, &permissions, &registry);
    if let Some(common) = common.as_ref().filter(|_| password_file.is_none()) {
        plan.common_profile = Some(plan.find_or_add(common, &registry));
    }
    plan.make_room(&registry, common.as_ref())?;
    if is_dry_run {
        return preview(client, &plan, &registry, password_file, Some(acl_file)).await;
    }
    apply::apply(client, &plan, &registry).await?;
    report(&plan);
    Ok(())
}

fn read_passwords(
    file: &Path,
    check: impl Fn(&DeviceId) -> anyhow::Result<()>,
) -> anyhow::Result<Vec<User>> {
    let parsed = passwords::parse(&files::read(file)?, check);
    let (users, warnings) = parsed.with_context(|| nothing_imported(file))?;
    warn(file, &warnings);
    Ok(users)
}

/// Adds the users that have rules but no password. mosquitto takes their names from their certificates.
fn add_certificate_users(users: &mut Vec<User>, acl: &mut Acl, has_password_file: bool) {
    let names = BTreeSet::from_iter(users.iter().map(|user| user.name.clone()));
    let mut devices = BTreeSet::from_iter(users.iter().map(|user| user.device.clone()));
    for (line, name) in acl.users() {
        if names.contains(&name) {
            continue;
        }
        let device = device_of_user(&name).ok();
        let Some(device) = device.filter(|device| devices.insert(device.clone())) else {
            let problem = "is skipped: its device id would be too long, or that of another user";
            acl.warn_at(line, format!("the user {name:?} {problem}"));
            continue;
        };
        if has_password_file {
            let problem = "is not in the password file, so it needs a certificate to log in";
            acl.warn_at(line, format!("the user {name:?} {problem}"));
        }
        users.push(User {
            line,
            name,
            device,
            hash: None,
        });
    }
}

fn warn(file: &Path, warnings: &[String]) {
    for warning in warnings {
        let file = files::shown(file, "input");
        eprintln!("warning: {file}: {}", one_line(warning));
    }
}

fn nothing_imported(file: &Path) -> String {
    format!("nothing was imported from {}", files::shown(file, "input"))
}

fn report(plan: &Plan) {
    for name in plan.unused_profiles.keys() {
        eprintln!("deleted the unused profile {name} of an earlier import, to make room");
    }
    for (profile, users) in &plan.users {
        for user in users {
            if user.name != user.device.as_str() {
                eprintln!("the user {:?} is the device {}", user.name, user.device);
            }
        }
        let count = users.len();
        let noun = if count == 1 { "user" } else { "users" };
        let imported = Paint::stdout().good("imported");
        outln!("{imported} {count} {noun} with the profile {profile}");
    }
    if let Some(profile) = &plan.common_profile {
        outln!(
            "the profile {profile} has the patterns; add each user that the file does not name with \
             `roost device create ID --x509-ca --profile {profile}`"
        );
    }
}

/// Prints what a plan would change. Users with a password are listed by their lines in `password_file`, and the others
/// by their lines in `acl_file`.
async fn preview(
    client: &ServiceClient,
    plan: &Plan,
    registry: &Registry,
    password_file: Option<&Path>,
    acl_file: Option<&Path>,
) -> anyhow::Result<()> {
    for name in plan.unused_profiles.keys() {
        outln!("delete the unused profile {name}");
    }
    for name in plan.new_profiles.keys() {
        outln!("create the profile {name}");
    }
    for (file, has_password) in [(password_file, true), (acl_file, false)] {
        let Some(file) = file else { continue };
        let mut preview = Preview::default();
        let mut documents = BTreeMap::new();
        for (profile, user) in plan.assignments() {
            if user.hash.is_some() != has_password {
                continue;
            }
            let is_new = plan.new_profiles.contains_key(profile);
            if is_new {
                let device = user.device.to_string();
                preview.add_new_profile(user.line as u64, device, profile.to_owned());
            }
            let profile = (!is_new).then_some(profile);
            documents.insert(user.line, import_document(user, profile, registry));
        }
        if !has_password && password_file.is_some() {
            if documents.is_empty() {
                continue;
            }
            outln!("the users that only {} names:", files::shown(file, "input"));
        }
        // Each document is on its user's line, so that the output has the file's line numbers.
        let mut lines = Vec::new();
        for (line, document) in documents {
            lines.resize(line - 1, String::new());
            lines.push(document.to_string());
        }
        let lines = lines.join("\n").into_bytes();
        let import =
            Import::dry_run_of_lines(client.clone(), lines, file, preview).with_force(true);
        let imported = import.run().await?;
        imported.dry_run.unwrap_or_default().report()?;
    }
    Ok(())
}

/// Returns a user as a line of `roost import FILE`.
fn import_document(user: &User, profile: Option<&str>, registry: &Registry) -> Value {
    let mut document = json!({"id": user.device.as_str()});
    if let Some(profile) = profile {
        document["mqtt"]["profile"] = profile.into();
    }
    match &user.hash {
        Some(hash) => document["mqtt"]["primaryPasswordHash"] = hash.to_string().into(),
        None if registry.device(&user.device).is_none() => {
            document["authentication"] = apply::certificate_authentication();
        }
        None => {}
    }
    document
}
