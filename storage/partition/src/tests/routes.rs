//! The routes and twins by which events are routed.

use roost_model::kv::{Key, Keyspace};
use roost_model::routing::{HubRouting, RouteWorkerId, RouteWorkerRecord, twin_for_conditions};
use roost_model::{Level, PartitionId, Precondition, SequenceNumber, partition_of};
use serde_json::json;

use super::repartition::restore_repartitioned;
use super::support::{Replica, all_hub_events, id, merge, one_shot, update_twin};
use crate::{DeleteIdentity, Reader, SaveRouteWorker, SetRoutes, StoredRouteWorker, UpdateTwin};

const BY_OWNER: &str = "$twin.tags.owner = 'a'";

struct Hub {
    replica: Replica,
    routing: HubRouting,
}

impl Hub {
    fn new(condition: &str) -> Self {
        let mut hub = Self {
            replica: Replica::new(),
            routing: HubRouting::default(),
        };
        hub.replica.level = Level::NEWEST;
        hub.replica.create("dev");
        hub.route(condition);
        hub
    }

    fn route(&mut self, condition: &str) {
        let document = json!({
            "endpoints": {"http": [{"name": "e", "url": "http://e"}]},
            "routes": [{"name": "r", "condition": condition, "endpointNames": ["e"]}],
        });
        let document = serde_json::from_value(document).unwrap();
        self.routing = self
            .routing
            .revise(document, self.replica.now, Level::NEWEST)
            .unwrap();
        self.replica.run(SetRoutes::new(&self.routing));
    }

    fn tag(&mut self, name: &str, owner: &str) {
        let tags = merge(&json!({"owner": owner}).to_string());
        self.replica.update_twin(UpdateTwin {
            tags,
            ..update_twin(name)
        });
    }

    fn send(&mut self, name: &str) {
        let record = self.replica.reader().identity(&id(name)).unwrap().unwrap();
        self.replica.append(&[one_shot(&record, "")]);
    }

    /// Stores the worker's cursor, and deletes what it has passed.
    fn pass(&mut self, next: u64) {
        let record = RouteWorkerRecord {
            next: SequenceNumber(next),
            ..Default::default()
        };
        let routing = self.routing.etag;
        self.replica.run(SaveRouteWorker(StoredRouteWorker {
            id: RouteWorkerId(1),
            routing,
            record,
        }));
        while let Some(trim) = self.replica.reader().unneeded_routes().unwrap() {
            self.replica.run(trim);
        }
    }

    fn count(&self, keyspace: Keyspace) -> usize {
        self.replica
            .reader()
            .entries(&Key::new(keyspace, ""), None, 99)
            .unwrap()
            .len()
    }
}

/// Returns the owner by which each event of the stream is routed, or `-`.
fn owners(reader: &Reader, name: &str) -> String {
    let owners = (0..reader.bounds().next.get()).map(|event| {
        let (twin, _) = reader.twin_at(&id(name), SequenceNumber(event)).unwrap();
        let twin = twin_for_conditions(twin.view());
        twin["tags"]["owner"].as_str().unwrap_or("-").to_owned()
    });
    owners.collect()
}

#[test]
fn an_event_keeps_the_twin_of_its_arrival_until_the_cursor_has_passed_it() {
    let mut hub = Hub::new(BY_OWNER);
    for owners in ["", "a", "xb", "c"] {
        owners
            .chars()
            .for_each(|owner| hub.tag("dev", &owner.to_string()));
        hub.send("dev");
    }
    hub.replica.run(DeleteIdentity {
        identity: id("dev"),
        precondition: Precondition::None,
    });
    hub.replica.create("dev");
    hub.tag("dev", "d");
    hub.send("dev");
    assert_eq!(owners(&hub.replica.reader(), "dev"), "-abcd");
    assert_eq!(hub.replica.reader().first_unrouted().unwrap().get(), 0);
    hub.pass(2);
    assert_eq!(owners(&hub.replica.reader(), "dev"), "bbbcd");
    hub.pass(5);
    assert_eq!(
        hub.count(Keyspace::PastTwin) + hub.count(Keyspace::PastTwinIndex),
        0
    );
}

#[test]
fn the_event_of_a_change_has_the_new_twin_and_that_of_a_deletion_the_last() {
    let mut hub = Hub::new(BY_OWNER);
    hub.replica.hub = Some(all_hub_events());
    hub.tag("dev", "a");
    hub.tag("dev", "b");
    hub.replica.run(DeleteIdentity {
        identity: id("dev"),
        precondition: Precondition::None,
    });
    assert_eq!(owners(&hub.replica.reader(), "dev"), "abb");
}

#[test]
fn no_twin_is_kept_for_a_change_that_no_route_can_see() {
    for (condition, kept) in [
        ("true", 0),
        (BY_OWNER, 1),
        ("$twin.properties.desired.on", 2),
    ] {
        let mut hub = Hub::new(condition);
        hub.tag("dev", "a");
        hub.send("dev");
        hub.replica.patch_desired("dev", r#"{"on": true}"#);
        assert_eq!(hub.count(Keyspace::PastTwin), kept, "{condition}");
    }
}

#[test]
fn former_routes_keep_their_events_and_their_twins() {
    let mut hub = Hub::new(BY_OWNER);
    let stale = SetRoutes::new(&hub.routing);
    hub.tag("dev", "a");
    hub.send("dev");
    hub.route("false");
    hub.replica.run(stale);
    hub.tag("dev", "b");
    hub.send("dev");
    let reader = hub.replica.reader();
    let condition = |event| {
        let (_, routes) = reader.routes_at(SequenceNumber(event)).unwrap().unwrap();
        serde_json::to_value(routes.document).unwrap()["routes"][0]["condition"].clone()
    };
    assert_eq!([0, 1].map(condition), [BY_OWNER, "false"]);
    assert_eq!(owners(&reader, "dev"), "ab");
    hub.pass(1);
    hub.tag("dev", "c");
    assert_eq!(
        [Keyspace::Routes, Keyspace::PastTwin].map(|it| hub.count(it)),
        [1, 0]
    );
}

#[test]
fn the_waiting_events_of_a_device_that_a_restore_moves_keep_their_twins() {
    let mut names = (0..).map(|number| format!("dev-{number}"));
    let name = names
        .find(|name| partition_of(&id(name).device, 2) == PartitionId(1))
        .unwrap();
    let mut hub = Hub::new(BY_OWNER);
    hub.pass(0);
    hub.replica.create(&name);
    for owner in ["a", "b"] {
        hub.tag(&name, owner);
        hub.send(&name);
    }
    let restored = restore_repartitioned(&[&hub.replica], 2);
    let reader = restored.partitions[0].reader();
    for (event, owner) in [(0, "a"), (1, "b")] {
        let (twin, _) = reader.twin_at(&id(&name), SequenceNumber(event)).unwrap();
        assert_eq!(twin_for_conditions(twin.view())["tags"]["owner"], owner);
    }
}
