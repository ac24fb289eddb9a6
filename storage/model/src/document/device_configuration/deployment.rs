//! Deployments of IoT Edge: configurations that set the twins of an Edge device's modules.
//!
//! Source: "Understand IoT Edge automatic deployments for single devices or at scale".

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use super::applied::{AppliedConfiguration, ConfigurationStatus};
use super::paths::{set, without_nulls};
use super::{Paths, invalid, read_paths};
use crate::document::InvalidDocument;
use crate::edge_scope::EDGE_AGENT;
use crate::id::ModuleId;
use crate::limits::Limits;
use crate::query::Program;
use crate::twin::{Object, Patch, TwinRef, TwinUpdate};

/// `modulesContent`: for each module, whether it replaces all desired properties, and the values that it sets.
#[derive(Debug, Clone, Default)]
pub struct ModulesContent(BTreeMap<ModuleId, (bool, Paths)>);

/// A compiled configuration with `modulesContent`.
#[derive(Debug, Clone)]
pub struct Deployment {
    pub id: String,
    pub instance: u64,
    pub priority: i32,
    /// `None` for a deployment without a target.
    pub condition: Option<Program>,
    pub(super) content: ModulesContent,
}

impl ModulesContent {
    /// # Errors
    /// Returns an error for the first module whose id or content is invalid.
    pub fn parse(json: &str) -> Result<Self, InvalidDocument> {
        let modules: BTreeMap<String, &RawValue> = serde_json::from_str(json)
            .map_err(|error| invalid(format!("invalid modulesContent: {error}")))?;
        if modules.is_empty() {
            return Err(invalid(
                "invalid modulesContent: it must name at least one module",
            ));
        }
        let each = modules.into_iter().map(|(id, content)| {
            let module = ModuleId::parse(&id).map_err(|error| of_module(&id, error))?;
            Ok((
                module,
                read_paths(content.get()).map_err(|error| of_module(&id, error))?,
            ))
        });
        each.collect::<Result<_, _>>().map(Self)
    }

    /// Checks that the content fits in empty twins.
    ///
    /// # Errors
    /// Same as [`ModulesContent::patch`].
    pub fn check(&self, limits: &Limits) -> Result<(), InvalidDocument> {
        let mut modules = self.modules();
        modules.try_for_each(|module| self.patch(module, &TwinRef::NEW, limits).map(drop))
    }

    pub fn modules(&self) -> impl Iterator<Item = &ModuleId> {
        self.0.keys()
    }

    /// Returns the merge patch that applies this content to a module's desired properties; empty if up to date.
    ///
    /// # Errors
    /// Returns an error for the first rule or limit of twins that the result breaks.
    pub fn patch(
        &self,
        module: &ModuleId,
        twin: &TwinRef<'_>,
        limits: &Limits,
    ) -> Result<Patch, InvalidDocument> {
        let current = Object::from(twin.desired);
        let mut wanted = current.clone();
        if let Some((is_whole, paths)) = self.0.get(module) {
            wanted.0.retain(|_, _| !is_whole);
            for (path, value) in paths {
                set(&mut wanted, path, Some(value.clone()));
            }
        }
        let patch = Patch::new(current.difference(without_nulls(wanted)), limits);
        let patch = patch.map_err(|error| of_module(module.as_str(), error))?;
        let fits = TwinUpdate::check_merge(twin, None, Some(&patch), limits.into());
        fits.map(|()| patch)
            .map_err(|error| of_module(module.as_str(), error))
    }

    /// Returns whether this sets all of the agent's desired properties. The wire format has no other marker that
    /// distinguishes a base deployment from a layer.
    fn is_base(&self) -> bool {
        let mut modules = self.0.iter();
        modules.any(|(module, (is_whole, _))| *is_whole && module.as_str() == EDGE_AGENT)
    }

    fn add_layer(&mut self, layer: &Self) {
        for (module, (is_whole, paths)) in &layer.0 {
            let own = self.0.entry(module.clone()).or_default();
            if *is_whole {
                *own = (true, Vec::new());
            }
            own.1.extend(paths.iter().cloned());
        }
    }
}

impl Deployment {
    /// Returns the status of each of `matches`, which are in descending priority. The highest-priority base applies, as
    /// do layers with a higher priority than that base.
    pub fn statuses(matches: &[&Self]) -> Vec<AppliedConfiguration> {
        let base = matches.iter().find(|one| one.content.is_base());
        let statuses = matches.iter().map(|one| {
            let applies = base
                .is_some_and(|base| base.instance == one.instance || one.priority > base.priority);
            AppliedConfiguration {
                id: one.id.clone(),
                instance: one.instance,
                status: if applies {
                    ConfigurationStatus::Applied
                } else {
                    ConfigurationStatus::Targeted
                },
                paths: Vec::new(),
                is_deployment: true,
            }
        });
        statuses.collect()
    }

    /// Merges the content of the deployments that apply. The result is empty without a base.
    pub fn combine(matches: &[&Self]) -> ModulesContent {
        let mut content = ModulesContent::default();
        for (one, applied) in matches.iter().zip(Self::statuses(matches)).rev() {
            if applied.status == ConfigurationStatus::Applied {
                content.add_layer(&one.content);
            }
        }
        content
    }
}

fn of_module(module: &str, error: impl std::fmt::Display) -> InvalidDocument {
    invalid(format!("modulesContent of {module:.130}: {error}"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn deployment(priority: i32, agent: Value) -> Deployment {
        let content = json!({"$edgeAgent": agent}).to_string();
        Deployment {
            id: priority.to_string(),
            instance: priority as u64,
            priority,
            condition: None,
            content: ModulesContent::parse(&content).unwrap(),
        }
    }

    #[test]
    fn the_highest_base_applies_with_the_layers_above_it() {
        let base = |priority, name: &str| {
            deployment(
                priority,
                json!({"properties.desired": {"modules": {name: 1}}}),
            )
        };
        let layer = |priority, name: &str| {
            deployment(
                priority,
                json!({format!("properties.desired.modules.{name}"): priority}),
            )
        };
        let all = [
            layer(5, "a"),
            layer(4, "a"),
            base(3, "b"),
            layer(2, "c"),
            base(1, "d"),
        ];
        let agent = ModuleId::parse(EDGE_AGENT).unwrap();
        let desired = |matches: &[Deployment]| {
            let content = Deployment::combine(&Vec::from_iter(matches));
            json!(
                content
                    .patch(&agent, &TwinRef::NEW, &Limits::default())
                    .unwrap()
            )
        };
        assert_eq!(desired(&all), json!({"modules": {"a": 5, "b": 1}}));
        assert_eq!(desired(&all[..2]), json!({}), "layers without a base");
    }
}
