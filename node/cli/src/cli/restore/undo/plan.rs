//! Compares the export lines of a device in the backup and in the hub, and builds the lines to import.
//!
//! The hub stores a device, its login and its modules in separate writes. A device that needs several writes is created
//! disabled, with the reason [`UNFINISHED`], and gets its status last. A later run can thus tell a credential that was
//! never restored from one that was revoked.

use roost_model::EdgeScope;
use serde_json::{Value, json};

use super::gateways::{has_other_generation, was_created_again};

const UNFINISHED: &str = "roost restore has not finished";
const STAYS_DISABLED: &str = "stays disabled; --force enables it";
const KEEPS_CREDENTIALS: &str = "keeps its new credentials; --force restores the old ones";

/// The fields copied from the current identity into every update: its ids, the ETags that make the update conditional,
/// and fields that the hub would reset if they were omitted.
const REPEATED_FIELDS: [&str; 10] = [
    "id",
    "moduleId",
    "eTag",
    "twinETag",
    "status",
    "statusReason",
    "capabilities",
    "deviceScope",
    "parentScopes",
    "managedBy",
];

#[derive(Debug, Clone, Copy)]
pub(super) struct Policy {
    pub(super) scope: Scope,
    /// Whether to also restore replaced credentials, and disabled or deleted devices.
    pub(super) force: bool,
    pub(super) is_dry_run: bool,
}

impl Policy {
    /// Returns whether deleted devices and modules are restored.
    pub(super) fn may_create(self) -> bool {
        self.force || matches!(self.scope, Scope::Missing | Scope::Everything)
    }
}

/// The data to restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// Deleted devices and modules.
    Missing,
    /// Tags and desired properties.
    Twins,
    /// Everything but reported properties.
    Settings,
    Everything,
}

/// The steps of a restore, in order. Each sees the result of the previous one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Devices,
    Modules,
    /// Restores the status of the devices that are now complete.
    Finish,
}

/// The plan for one device or module.
#[derive(Debug, Default)]
pub(super) struct Change {
    pub(super) name: String,
    /// The line to import, if anything changes.
    pub(super) line: Option<Value>,
    /// Whether the hub's module must be deleted before `line` is imported.
    pub(super) is_replacement: bool,
    /// The parts that change in an existing identity.
    pub(super) parts: Vec<&'static str>,
    /// The warnings, each of which is printed after `name`.
    pub(super) warnings: Vec<&'static str>,
}

/// Returns the changes of one step. `saved` begins with the device, and continues with its modules.
pub(super) fn plan(step: Step, policy: Policy, saved: &[Value], current: &[Value]) -> Vec<Change> {
    let Some((device, modules)) = saved.split_first() else {
        return Vec::new();
    };
    let find = |line: &Value| {
        current
            .iter()
            .find(|candidate| candidate["moduleId"] == line["moduleId"])
    };
    let may_create = policy.may_create();
    let Some(existing) = find(device) else {
        return match step {
            Step::Devices if may_create => vec![create_device(device, !modules.is_empty())],
            Step::Devices => vec![Change::deleted(device)],
            Step::Modules if may_create && policy.is_dry_run => {
                modules.iter().map(Change::create).collect()
            }
            _ => Vec::new(),
        };
    };
    let is_unfinished =
        may_create && existing["status"] == "disabled" && existing["statusReason"] == UNFINISHED;
    let replaces_modules =
        policy.force && policy.scope != Scope::Missing && was_created_again(device, existing);
    let plan_module = |module: &Value| match find(module) {
        in_hub if is_unfinished => finish_module(policy, module, in_hub),
        Some(in_hub) if replaces_modules && has_other_generation(module, in_hub) => {
            Change::replace(module)
        }
        Some(in_hub) => update(policy, module, in_hub),
        None if !may_create => Change::deleted(module),
        None if policy.force || credentials_match(device, existing) => Change::create(module),
        None => Change::revoked_module(module),
    };
    match step {
        Step::Devices if is_unfinished && login_matches(device, existing) => Vec::new(),
        Step::Devices if is_unfinished => vec![Change::copy(device, existing, "login", &["mqtt"])],
        Step::Devices => vec![update(policy, device, existing)],
        Step::Modules => modules.iter().map(plan_module).collect(),
        Step::Finish if is_unfinished => {
            let is_restored = |module: &Value| {
                find(module).is_some_and(|in_hub| credentials_match(module, in_hub))
            };
            if policy.is_dry_run
                || (login_matches(device, existing) && modules.iter().all(is_restored))
            {
                vec![Change::copy(
                    device,
                    existing,
                    "status",
                    &["status", "statusReason"],
                )]
            } else {
                vec![Change::skip(
                    device,
                    "stays disabled until its login and modules are restored",
                )]
            }
        }
        Step::Finish => Vec::new(),
    }
}

/// Returns the change that overwrites an existing identity, except for what could undo a revocation: it gets neither
/// the saved credentials nor the status `enabled`. `current` is its registry document.
pub(super) fn overwrite_without_access(saved: &Value, current: &Value) -> Change {
    let mut change = Change::new(saved);
    let mut line = saved.clone();
    line["importMode"] = "update".into();
    let mut omitted = vec!["authentication", "mqtt"];
    if saved["status"] == "enabled" && current["moduleId"].is_null() {
        omitted.push("status");
        if current["status"] == "disabled" {
            omitted.push("statusReason");
            change.warnings.push(STAYS_DISABLED);
        }
    }
    if !credentials_match(saved, current) {
        change.warnings.push(KEEPS_CREDENTIALS);
    } else if !saved["mqtt"].is_null() {
        change
            .warnings
            .push("keeps its current MQTT login; --force restores that of the backup");
    }
    if let Some(fields) = line.as_object_mut() {
        fields.retain(|name, _| !omitted.contains(&name.as_str()));
    }
    change.line = Some(line);
    change
}

/// Plans a module of a device that the restore has created. The hub creates the modules of the Edge runtime and of
/// deployments itself, and may do so at any moment, so the line is unconditional.
fn finish_module(policy: Policy, saved: &Value, current: Option<&Value>) -> Change {
    let mut change = Change::new(saved);
    if let Some(current) = current {
        let policy = Policy {
            scope: Scope::Everything,
            force: true,
            ..policy
        };
        change.parts = update(policy, saved, current).parts;
        if change.parts.is_empty() && saved["generationId"] == current["generationId"] {
            return change;
        }
    }
    change.line = Some(saved.clone());
    change
}

fn create_device(saved: &Value, has_modules: bool) -> Change {
    let mut line = saved.clone();
    if has_modules || !saved["mqtt"].is_null() {
        line["status"] = "disabled".into();
        line["statusReason"] = UNFINISHED.into();
    }
    Change::create(&line)
}

fn update(policy: Policy, saved: &Value, current: &Value) -> Change {
    let mut change = Change::new(saved);
    if policy.scope == Scope::Missing {
        return change;
    }
    if saved["tags"] != current["tags"] {
        change.copy_fields(saved, current, "tags", &["tags"]);
    }
    let is_exact = policy.scope == Scope::Everything;
    let sections: &[&'static str] = if is_exact {
        &["desired", "reported"]
    } else {
        &["desired"]
    };
    for &section in sections {
        let exported = &saved["properties"][section];
        let values = without_metadata(exported);
        if values != without_metadata(&current["properties"][section]) {
            change.edit(current, section)["properties"][section] =
                if is_exact { exported.clone() } else { values };
        }
    }
    if policy.scope != Scope::Twins {
        change.restore_hierarchy(saved, current);
        change.restore_access(policy.force, saved, current);
    }
    change
}

impl Change {
    pub(super) fn new(saved: &Value) -> Self {
        let ids = [&saved["id"], &saved["moduleId"]];
        let name = Vec::from_iter(ids.into_iter().filter_map(Value::as_str)).join("/");
        Self {
            name,
            ..Self::default()
        }
    }

    fn create(saved: &Value) -> Self {
        let mut line = saved.clone();
        line["importMode"] = "create".into();
        Self {
            line: Some(line),
            ..Self::new(saved)
        }
    }

    /// Replaces a module of a gateway that was created again. Only a new module can take its saved generation id.
    pub(super) fn replace(saved: &Value) -> Self {
        Self {
            line: Some(saved.clone()),
            is_replacement: true,
            ..Self::skip(saved, "was created again with its gateway, and is replaced")
        }
    }

    /// Skips a deleted module of a device that has new credentials, because a thief may have created or read it.
    pub(super) fn revoked_module(saved: &Value) -> Self {
        Self::skip(
            saved,
            "stays deleted, because its device has new credentials; --force restores it",
        )
    }

    /// Returns whether the line's scopes come from the backup rather than from the hub.
    pub(super) fn restores_scopes(&self) -> bool {
        let is_hierarchy = |part: &&str| ["parent", "capabilities"].contains(part);
        self.parts.is_empty() || self.parts.iter().any(is_hierarchy)
    }

    fn skip(saved: &Value, warning: &'static str) -> Self {
        Self {
            warnings: vec![warning],
            ..Self::new(saved)
        }
    }

    fn deleted(saved: &Value) -> Self {
        Self::skip(saved, "stays deleted; --missing restores it")
    }

    fn copy(saved: &Value, current: &Value, part: &'static str, fields: &[&str]) -> Self {
        let mut change = Self::new(saved);
        change.copy_fields(saved, current, part, fields);
        change
    }

    /// Records that `part` changes, and returns the line, which starts as a conditional update that changes nothing.
    fn edit(&mut self, current: &Value, part: &'static str) -> &mut Value {
        self.parts.push(part);
        self.line.get_or_insert_with(|| {
            let mut line = json!({"importMode": "updateIfMatchETag"});
            for field in REPEATED_FIELDS {
                line[field] = current[field].clone();
            }
            line
        })
    }

    fn copy_fields(&mut self, saved: &Value, current: &Value, part: &'static str, fields: &[&str]) {
        let line = self.edit(current, part);
        for &field in fields {
            line[field] = saved[field].clone();
        }
    }

    fn restore_hierarchy(&mut self, saved: &Value, current: &Value) {
        let is_edge = |line: &Value| line["capabilities"]["iotEdge"] == true;
        if is_edge(saved) != is_edge(current) {
            // With a generation, the runtime modules that this creates can still take their saved ones.
            let fields = [
                "capabilities",
                "deviceScope",
                "parentScopes",
                "generationId",
            ];
            self.copy_fields(saved, current, "capabilities", &fields);
        } else if parent(saved) != parent(current) {
            // An Edge device's own scope cannot change.
            let fields: &[&str] = if is_edge(saved) {
                &["parentScopes"]
            } else {
                &["deviceScope", "parentScopes"]
            };
            self.copy_fields(saved, current, "parent", fields);
        }
        if saved["managedBy"] != current["managedBy"] {
            self.copy_fields(saved, current, "manager", &["managedBy"]);
        }
    }

    fn restore_access(&mut self, force: bool, saved: &Value, current: &Value) {
        let status = ["status", "statusReason"];
        let enables = current["status"] == "disabled" && saved["status"] == "enabled";
        if enables && !force {
            self.warnings.push(STAYS_DISABLED);
        }
        if (force || !enables) && status.iter().any(|&field| saved[field] != current[field]) {
            self.copy_fields(saved, current, "status", &status);
        }
        if credentials_match(saved, current) && login_matches(saved, current) {
            return;
        }
        if force {
            // The hub uses the generation only for a module that it has itself created during this restore.
            let fields = ["authentication", "mqtt", "generationId"];
            self.copy_fields(saved, current, "credentials", &fields);
        } else {
            self.warnings.push(KEEPS_CREDENTIALS);
        }
    }
}

pub(super) fn credentials_match(saved: &Value, current: &Value) -> bool {
    saved["authentication"] == current["authentication"]
}

/// Returns whether the hub has every field of the saved login. An import cannot remove fields.
fn login_matches(saved: &Value, current: &Value) -> bool {
    let mut fields = saved["mqtt"].as_object().into_iter().flatten();
    fields.all(|(name, value)| value.is_null() || current["mqtt"][name] == *value)
}

/// Returns the parent's id rather than its scope, which differs once the parent has been registered again.
fn parent(line: &Value) -> Option<String> {
    let scope = line["parentScopes"][0].as_str()?;
    Some(EdgeScope::parse(scope).map_or_else(|_| scope.to_owned(), |edge| edge.device.to_string()))
}

fn without_metadata(section: &Value) -> Value {
    let fields = section.as_object().into_iter().flatten();
    let fields = fields.filter(|(name, _)| !matches!(name.as_str(), "$metadata" | "$version"));
    Value::Object(
        fields
            .map(|(name, value)| (name.clone(), value.clone()))
            .collect(),
    )
}

#[cfg(test)]
mod tests;
