//! An event keeps the offset at which any replica of either site has stored it.

use std::collections::BTreeMap;

use roost_model::HubId;

use crate::event::{EventPosition, StoredEvent};
use crate::streams::Streams;
use crate::world::World;

/// Compares the events that were `seen` during the run with those that are `stored` at its end.
pub(crate) fn check<'a>(
    seen: impl Iterator<Item = &'a StoredEvent>,
    stored: &BTreeMap<EventPosition, StoredEvent>,
) -> Vec<String> {
    let violation = |event: &StoredEvent| {
        let (partition, sequence) = event.position;
        let found = stored.get(&event.position).map(|event| event.number);
        (found != Some(event.number)).then(|| {
            format!(
                "events keep their offsets: {partition}-{sequence} was event {}, and is now {found:?}",
                event.number
            )
        })
    };
    seen.filter_map(violation).collect()
}

/// Reads the telemetry that a hub's replicas hold now. This also works where the hub refuses clients.
pub(crate) fn stored_events(
    world: &World,
    hub: HubId,
) -> anyhow::Result<BTreeMap<EventPosition, StoredEvent>> {
    let mut streams = Streams::default();
    loop {
        let known = streams.events(hub).count();
        streams.follow_replicas(&world.nodes, world.time.now())?;
        if streams.events(hub).count() == known {
            let events = streams.events(hub);
            return Ok(events.map(|one| (one.position, one.clone())).collect());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariant::testing::Fixture;

    #[test]
    fn an_event_that_is_gone_or_replaced_is_a_violation() {
        let fixture = Fixture::new();
        let seen = fixture.stored(2).events;
        assert_eq!(check(seen.values(), &fixture.stored(3).events), [""; 0]);
        assert_eq!(check(seen.values(), &fixture.stored(1).events).len(), 1);
        let mut shifted = seen.clone();
        shifted.values_mut().for_each(|event| event.number += 1);
        assert_eq!(check(seen.values(), &shifted).len(), 2);
    }
}
