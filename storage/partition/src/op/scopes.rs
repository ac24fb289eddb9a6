//! Scopes: the relation of a device to its parent.

use roost_model::limits::MAX_PARENT_SCOPES;
use roost_model::{DeviceId, EdgeScope, Generation};

use crate::rejection::Rejection;
use crate::rules::ApplyRules;

/// `deviceScope` and `parentScopes` of a device.
///
/// The proposer must check that the parents exist, because they are in other partitions.
///
/// Source: IoT Hub developer guide, identity registry; the service SDK's description of the two.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Scopes {
    pub(super) own: Option<String>,
    pub(super) parents: Vec<String>,
}

impl Scopes {
    /// Returns a leaf device's scopes: both are its parent's scope, or free text.
    pub(super) fn of_leaf(
        device: &DeviceId,
        requested: Option<String>,
        rules: ApplyRules,
    ) -> Result<Self, Rejection> {
        if let Some(parent) = &requested
            && (!rules.allows_free_text_scopes || !EdgeScope::is_free_text(parent))
        {
            check_parent(device, parent)?;
        }
        Ok(Self {
            parents: requested.iter().cloned().collect(),
            own: requested,
        })
    }

    /// Returns an Edge device's scopes. Its own scope never changes, and may be imported from another hub.
    pub(super) fn of_edge(
        device: &DeviceId,
        generation: Generation,
        existing_scope: Option<&str>,
        requested: Option<String>,
        parents: Vec<String>,
    ) -> Result<Self, Rejection> {
        if parents.len() > MAX_PARENT_SCOPES {
            return Err(Rejection::InvalidScope);
        }
        for parent in &parents {
            check_parent(device, parent)?;
        }
        let own = match (existing_scope, requested) {
            (Some(existing_scope), Some(requested)) if existing_scope != requested => {
                return Err(Rejection::InvalidScope);
            }
            (Some(existing_scope), _) => existing_scope.to_owned(),
            (None, None) => EdgeScope::new(device.clone(), generation).to_string(),
            (None, Some(requested)) => match EdgeScope::parse(&requested) {
                Ok(scope) if scope.device == *device => requested,
                _ => return Err(Rejection::InvalidScope),
            },
        };
        Ok(Self {
            own: Some(own),
            parents,
        })
    }
}

fn check_parent(device: &DeviceId, parent: &str) -> Result<(), Rejection> {
    match EdgeScope::parse(parent) {
        Ok(scope) if scope.device != *device => Ok(()),
        _ => Err(Rejection::InvalidScope),
    }
}

#[cfg(test)]
mod tests {
    use roost_model::Level;

    use super::*;

    const PARENT: &str = "ms-azure-iot-edge://parent-1";

    fn id(text: &str) -> DeviceId {
        text.parse().unwrap()
    }

    fn edge(
        existing_scope: Option<&str>,
        requested: Option<&str>,
        parents: &[&str],
    ) -> Result<Scopes, Rejection> {
        let parents = parents.iter().map(ToString::to_string).collect();
        let requested = requested.map(str::to_owned);
        Scopes::of_edge(
            &id("edge"),
            Generation(7),
            existing_scope,
            requested,
            parents,
        )
    }

    #[test]
    fn a_leafs_parent_scope_is_in_both_fields() {
        let scopes = Scopes::of_leaf(&id("leaf"), Some(PARENT.into()), ApplyRules::FLOOR).unwrap();
        assert_eq!(scopes.own.as_deref(), Some(PARENT));
        assert_eq!(scopes.parents, [PARENT]);
        let none = Scopes::of_leaf(&id("leaf"), None, ApplyRules::FLOOR).unwrap();
        assert_eq!((none.own, none.parents.len()), (None, 0));
    }

    #[test]
    fn a_leaf_devices_scope_may_be_free_text_from_level_7() {
        let leaf = |scope: &str, level| {
            Scopes::of_leaf(&id("leaf"), Some(scope.into()), ApplyRules::at(level))
        };
        assert_eq!(leaf("hall-4", Level::V0_4).unwrap().parents, ["hall-4"]);
        assert!(leaf("hall-4", Level::DOCUMENTS).is_err());
        assert!(leaf("ms-azure-iot-edge://parent", Level::V0_4).is_err());
    }

    #[test]
    fn no_device_is_its_own_parent() {
        let own = "ms-azure-iot-edge://edge-7";
        assert_eq!(
            Scopes::of_leaf(&id("parent"), Some(PARENT.into()), ApplyRules::FLOOR),
            Err(Rejection::InvalidScope)
        );
        assert_eq!(edge(None, None, &[own]), Err(Rejection::InvalidScope));
    }

    #[test]
    fn an_edge_scope_is_generated_or_imported() {
        let own = |requested| edge(None, requested, &[]).unwrap().own;
        assert_eq!(own(None).as_deref(), Some("ms-azure-iot-edge://edge-7"));
        let imported = "ms-azure-iot-edge://edge-637";
        assert_eq!(own(Some(imported)).as_deref(), Some(imported));
        for wrong in ["edge-637", "ms-azure-iot-edge://other-637"] {
            assert_eq!(edge(None, Some(wrong), &[]), Err(Rejection::InvalidScope));
        }
    }

    #[test]
    fn an_edge_device_keeps_its_scope() {
        let existing_scope = "ms-azure-iot-edge://edge-637";
        assert_eq!(
            edge(Some(existing_scope), None, &[])
                .unwrap()
                .own
                .as_deref(),
            Some(existing_scope)
        );
        assert!(edge(Some(existing_scope), Some(existing_scope), &[PARENT]).is_ok());
        let other = "ms-azure-iot-edge://edge-638";
        assert_eq!(
            edge(Some(existing_scope), Some(other), &[]),
            Err(Rejection::InvalidScope)
        );
    }

    #[test]
    fn an_edge_device_has_one_parent_at_most() {
        assert!(edge(None, None, &[PARENT]).is_ok());
        let other = "ms-azure-iot-edge://other-2";
        assert_eq!(
            edge(None, None, &[PARENT, other]),
            Err(Rejection::InvalidScope)
        );
    }
}
