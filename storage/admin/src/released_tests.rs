//! Checks that the responses of released nodes still parse, and that all their fields are still written.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{ClusterStatus, RoutingHealth};

const STATUS_0_1: &str = r#"
    {"answeredBy": 1, "metaLeader": 1, "name": "roost.local", "nodes": [{"address": "127.0.0.1:7600", "id": 1,
    "incarnation": 1, "leads": 1, "reachable": true, "replicas": 1}], "partitions": [{"appliedIndex": 8, "id": 0,
    "lastLogIndex": 8, "leader": 1, "purgedIndex": null, "replicas": [1], "replicated": {"1": 8}, "term": 1,
    "voters": [1]}]}"#;

const STATUS_0_2: &str = r#"
    {"answeredBy": 1, "clock": "agreed", "hub": "roost.local", "hubs": [{"addresses": {},
    "aliases": ["roost.local", "localhost", "127.0.0.1"], "home": [], "id": 0, "led": 1, "moving": null,
    "name": "roost.local", "nodes": [1], "partitions": 1, "replication": 3}], "level": 5, "metaLeader": 1,
    "name": "roost.local", "newestLevel": 5, "nodes": [{"address": "127.0.0.1:7600", "clockOffsetSeconds": 0.0,
    "id": 1, "incarnation": 1, "leads": 2, "needed": null, "newestLevel": 5, "reachable": true, "replicas": 2}],
    "notes": [], "partitions": [{"appliedIndex": 12, "copies": [1], "datedAheadSeconds": 0.0, "id": 0,
    "lastLogIndex": 12, "leader": 1, "purgedIndex": null, "replicas": [1], "replicated": {"1": 12}, "term": 1,
    "voters": [1]}], "problems": [], "time": "2026-12-26T20:55:24.7220000Z"}"#;

const ROUTING_HEALTH_0_2: &str = r#"
    {"value": [{"endpointId": "hook", "healthStatus": "unhealthy", "isPaused": true, "kind": "http",
    "lastKnownError": "Transient", "lastKnownErrorReason": "Connection refused",
    "lastKnownErrorTime": "Sat, 26 Dec 2026 20:55:20 GMT",
    "lastSendAttemptTime": "Sat, 26 Dec 2026 20:55:20 GMT", "lastSuccessfulSendAttemptTime": null,
    "partitions": [{"backlog": 3, "failingSince": "2026-12-26T20:55:19.2870000Z", "lostCount": 0,
    "nextSequenceNumber": 0, "partition": 0, "setAside": [], "setAsideCount": 0,
    "waitingSince": "2026-12-26T20:55:19.2780000Z"}]}]}"#;

fn assert_subset(released: &Value, written: &Value, path: &str) {
    match released {
        Value::Object(fields) => {
            for (name, value) in fields {
                let path = format!("{path}/{name}");
                assert!(written.get(name).is_some(), "{path} is gone");
                assert_subset(value, &written[name], &path);
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                assert_subset(item, &written[index], &format!("{path}/{index}"));
            }
        }
        _ => assert_eq!(released, written, "{path}"),
    }
}

fn round_trip<T: DeserializeOwned + Serialize>(response: &str) -> T {
    let document: T = serde_json::from_str(response).unwrap();
    let written = serde_json::to_value(&document).unwrap();
    assert_subset(&serde_json::from_str(response).unwrap(), &written, "");
    document
}

#[test]
fn the_cluster_status_of_releases_0_1_and_0_2_is_parsed() {
    assert_eq!(round_trip::<ClusterStatus>(STATUS_0_1).problems, None);
    let status: ClusterStatus = round_trip(STATUS_0_2);
    assert_eq!((status.problems, status.healing), (Some(Vec::new()), None));
}

#[test]
fn the_routing_health_of_release_0_2_is_parsed() {
    let health: RoutingHealth = round_trip(ROUTING_HEALTH_0_2);
    assert_eq!(health.value[0].health_status.as_str(), "unhealthy");
}
