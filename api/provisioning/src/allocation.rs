//! Chooses the hub of a device.

use ring::digest;
use roost_edge::Edge;
use roost_model::ErrorCode;

use crate::assignment::Assignment;
use crate::enrollment::{AllocationPolicy, Enrollment};
use crate::error::Error;
use crate::id::Id;
use crate::settings::{HubRef, Settings};
use crate::site::Presence;

/// Returns the hubs to which a device may be assigned; never empty. Fails with 503001 if only the other site has one.
pub(crate) fn candidates(
    own_hub: &Edge,
    settings: &Settings,
    enrollment: &Enrollment,
    current: Option<&Assignment>,
) -> Result<Vec<HubRef>, Error> {
    let current = current.filter(|current| settings.has_hub(own_hub, &current.hub));
    if let Some(current) = current.filter(|_| !enrollment.may_change_hub) {
        return Ok(vec![current.hub.clone()]);
    }
    let configured = match enrollment.hubs.as_slice() {
        [] => enrollment.only_hub.as_slice(),
        configured => configured,
    };
    let mut hubs = match configured {
        [] if enrollment.policy == AllocationPolicy::Static => vec![HubRef::Own],
        [] => settings.hubs(),
        configured => configured.to_vec(),
    };
    hubs.retain(|hub| settings.presence(own_hub, hub) == Presence::Present);
    if hubs.is_empty() {
        if let Err(error) = settings.check_not_missing(own_hub, configured) {
            return current
                .map(|current| vec![current.hub.clone()])
                .ok_or(error);
        }
        let names: Vec<String> = configured.iter().map(|hub| hub.name(own_hub)).collect();
        let cause = format!(
            "none of the enrollment's hubs is linked: {}",
            names.join(", ")
        );
        return Err(Error::new(
            ErrorCode::CustomAllocationIotHubNotSpecified,
            cause,
        ));
    }
    Ok(hubs)
}

/// Selects a hub by rendezvous hashing: a new hub takes a share of the devices from each existing hub, and no other
/// device moves.
pub(crate) fn by_hash(id: &Id, hubs: Vec<HubRef>) -> HubRef {
    let weight = |hub: &HubRef| {
        let name = match hub {
            HubRef::Own => "",
            HubRef::Linked(name) => name,
        };
        let text = format!("{name}/{}", id.key());
        digest::digest(&digest::SHA256, text.as_bytes())
            .as_ref()
            .to_vec()
    };
    hubs.into_iter().max_by_key(weight).unwrap_or(HubRef::Own)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adding_a_hub_moves_devices_only_to_that_hub() {
        let linked = |name: &str| HubRef::Linked(name.to_owned());
        let mut moved = 0;
        for number in 0..3000 {
            let id = Id::parse("id", &format!("pump-{number}")).unwrap();
            let before = by_hash(&id, vec![HubRef::Own, linked("a")]);
            let after = by_hash(&id, vec![linked("b"), linked("a"), HubRef::Own]);
            assert!(after == before || after == linked("b"));
            moved += usize::from(after != before);
        }
        assert!((900..1100).contains(&moved), "{moved}");
    }
}
