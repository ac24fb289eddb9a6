//! Reassigns a device to another hub, and crashes or stalls a node after each write of that operation. In the end
//! exactly one hub must have an enabled identity with a complete twin, and the device's status poll must be answered.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use roost_actors::sink::Confinement;
use roost_cluster::blocking::InPlace;
use roost_cluster::{FIRST_HUB, PartitionHandle, Role};
use roost_edge::{Credential, Edge};
use roost_model::kv::{Key, Keyspace, MoveLock};
use roost_model::{
    ConnectionString, ETag, HubId, HubName, Identity, NodeId, Permissions, Precondition,
    SymmetricKey, Timestamp, partition_of, sign,
};
use roost_provisioning::{Administration, Applicant, DeviceAddress, EnrollmentKind, Webhook};
use roost_service::PolicyDraft;
use roost_service::prelude::*;
use serde_json::{Value, json};

use super::disk::Loss;
use super::hubs::{Schedule, SimHubs};
use super::node::PauseKind;
use super::plan::{HUB, PARTITIONS, SECOND_HUB};
use super::stories::{LIMIT, advance_time, done, formed};
use super::world::World;

const SCOPE: &str = "0sim";
const DEVICE: &str = "pump";
/// The number of writes in a reassignment: six to the registration, two to the old identity, one to its lock, and two
/// to the new identity.
const WRITES: usize = 11;

/// An allocation webhook that returns the stored hub name.
#[derive(Debug)]
struct Allocator(Mutex<&'static str>);

struct Scenario {
    /// Each node's client interface, including its provisioning service. Dropped first, because these hold the nodes'
    /// databases open.
    edges: Vec<(NodeId, Edge)>,
    world: World,
    second: HubId,
    allocator: Arc<Allocator>,
}

impl Webhook for Allocator {
    fn post<'a>(
        &'a self,
        _: &'a str,
        _: &'a str,
        _: usize,
        _: Option<Confinement>,
    ) -> BoxFuture<'a, Result<Vec<u8>, String>> {
        let response = json!({"iotHubHostName": *self.0.lock()});
        Box::pin(async move { Ok(response.to_string().into_bytes()) })
    }
}

fn key() -> SymmetricKey {
    [7; 32].into()
}

fn device() -> Identity {
    DEVICE.parse().unwrap()
}

fn applicant(edge: &Edge) -> Applicant {
    let resource = format!("{SCOPE}/registrations/{DEVICE}");
    let token = sign(
        &resource,
        &key(),
        Timestamp::from_secs(u32::MAX.into()),
        None,
    );
    Applicant::new(
        edge,
        DeviceAddress::parse(&resource).unwrap(),
        Credential::Sas(token),
    )
    .unwrap()
}

async fn enroll(edge: Edge) {
    let service = Administration::new(edge.pinned(), Permissions::ALL);
    let scope = serde_json::from_value(json!({"idScope": SCOPE}));
    service.configure(scope.unwrap()).await.unwrap();
    let draft = PolicyDraft {
        name: "link".to_owned(),
        permissions: Permissions::ALL,
        primary: None,
        secondary: None,
    };
    let second = edge.named(SECOND_HUB).unwrap();
    let owner = second
        .client()
        .put_policy(draft, Precondition::None)
        .await
        .unwrap();
    let text = ConnectionString::policy(
        HubName::parse(SECOND_HUB).unwrap(),
        &owner.name,
        owner.primary.clone(),
    );
    let link = serde_json::from_value(json!({"connectionString": text.to_string()}));
    service.link(SECOND_HUB, link.unwrap()).await.unwrap();
    let enrollment = serde_json::from_value(json!({
        "attestation": {"symmetricKey": {"primaryKey": key().to_base64()}},
        "initialTwin": {"tags": {"site": "north"}, "properties": {"desired": {"interval": 5}}},
        "customAllocationDefinition": {"webhookUrl": "https://allocator.invalid/"},
    }));
    let put = service.put_enrollment(
        EnrollmentKind::Individual,
        DEVICE,
        enrollment.unwrap(),
        Precondition::None,
    );
    put.await.unwrap();
}

impl Scenario {
    /// Creates a cluster with two hubs, and assigns the device to the first one.
    fn new(name: &str) -> Scenario {
        let mut world = formed(1, name);
        let schedule = Schedule {
            partitions: 3,
            created_after: 0,
            deleted_after: None,
            recreated: false,
        };
        let mut hubs = SimHubs::new(1, &world, Some(schedule)).unwrap();
        assert!(world.run_until(LIMIT, |world| hubs.set_up(world)).unwrap());
        let second = hubs.existing().nth(1).unwrap().id;
        advance_time(&mut world, 10_000);
        let allocator = Arc::new(Allocator(Mutex::new(HUB)));
        let mut scenario = Scenario {
            world,
            second,
            allocator,
            edges: Vec::new(),
        };
        for node in (1..=3).map(NodeId) {
            scenario.start_service(node);
        }
        scenario.run(NodeId(1), enroll);
        scenario.move_to(NodeId(1), HUB);
        scenario
    }

    fn start_service(&mut self, node: NodeId) {
        let edge = self.world.nodes[&node].services().unwrap().edge.clone();
        let edge = roost_provisioning::with_webhook(edge, self.allocator.clone());
        let resuming = roost_provisioning::resume_registrations(edge.clone(), Default::default());
        self.world.nodes[&node].spawn(resuming);
        self.edges.push((node, edge));
    }

    fn edge(&self, node: NodeId) -> Edge {
        self.edges
            .iter()
            .find(|(id, _)| *id == node)
            .unwrap()
            .1
            .clone()
    }

    fn run<T: Send + 'static, F: Future<Output = T> + Send + 'static>(
        &mut self,
        node: NodeId,
        task: impl FnOnce(Edge) -> F,
    ) -> T {
        let result = done(&self.world.nodes[&node], task(self.edge(node)));
        assert!(
            self.world
                .run_until(LIMIT, |_| result.lock().is_some())
                .unwrap()
        );
        result.lock().take().unwrap()
    }

    fn begin_move(&mut self, node: NodeId, hub: &'static str) {
        *self.allocator.0.lock() = hub;
        let edge = self.edge(node);
        self.world.nodes[&node].spawn(async move { drop(applicant(&edge).register(b"").await) });
    }

    fn move_to(&mut self, node: NodeId, hub: &'static str) {
        *self.allocator.0.lock() = hub;
        self.run(node, async |edge| {
            drop(applicant(&edge).register(b"").await.unwrap())
        });
        self.assert_assigned(node, hub, true);
    }

    /// Returns each node's ETags of the registration and of both identities.
    fn versions(&self) -> Vec<(NodeId, (usize, Option<ETag>))> {
        let mut versions = Vec::new();
        for (id, node) in &self.world.nodes {
            for (hub_index, hub) in [FIRST_HUB, self.second].into_iter().enumerate() {
                let replicas = node.replicas(hub);
                let home = partition_of(&device().device, replicas.len() as u16);
                let reader = replicas
                    .iter()
                    .find(|one| one.id() == home)
                    .unwrap()
                    .reader();
                versions.push((
                    *id,
                    (
                        hub_index,
                        reader.identity(&device()).unwrap().map(|one| one.etag),
                    ),
                ));
                if let Some(lock) = reader.entry(&MoveLock::key(&device().device)).unwrap() {
                    versions.push((*id, (3 + hub_index, Some(lock.etag))));
                }
                if hub == FIRST_HUB {
                    let row = reader
                        .entry(&Key::new(Keyspace::Registration, DEVICE))
                        .unwrap();
                    versions.push((*id, (2, row.map(|row| row.etag))));
                }
            }
        }
        versions
    }

    /// Begins a move at a node and runs until its `count`th write. Returns the node that applied that write first.
    fn move_until(&mut self, node: NodeId, hub: &'static str, count: usize) -> NodeId {
        let mut seen: BTreeSet<_> = self
            .versions()
            .into_iter()
            .map(|(_, version)| version)
            .collect();
        let before = seen.len();
        let end = self.world.time.now() + LIMIT.as_millis() as u64;
        self.begin_move(node, hub);
        loop {
            self.world.step().unwrap();
            assert!(
                self.world.time.now() < end,
                "a move has fewer than {count} writes"
            );
            for (node, version) in self.versions() {
                if seen.insert(version) && seen.len() == before + count {
                    return node;
                }
            }
        }
    }

    fn leader_of_registration(&mut self) -> NodeId {
        let home = partition_of(&device().device, PARTITIONS);
        let leads = |one: &PartitionHandle| {
            one.id() == home && matches!(*one.role().borrow(), Role::Leader { .. })
        };
        let leader = |world: &World| {
            let mut nodes = world.nodes.values();
            nodes
                .find(|node| node.replicas(FIRST_HUB).iter().any(leads))
                .map(|node| node.id())
        };
        assert!(
            self.world
                .run_until(LIMIT, |world| leader(world).is_some())
                .unwrap()
        );
        leader(&self.world).unwrap()
    }

    /// Waits for the reassignment to finish and checks the result. If `is_polled`, the device polls for it. Otherwise a
    /// back end reads the registration, which does not resume an interrupted operation.
    fn assert_assigned(&mut self, node: NodeId, hub: &'static str, is_polled: bool) {
        let identities = self.run(node, async move |edge| {
            let service = Administration::new(edge.pinned(), Permissions::ALL);
            let state = loop {
                let state = if is_polled {
                    applicant(&edge)
                        .poll("0")
                        .await
                        .map(|reply| reply.document().registration_state.clone())
                } else {
                    service.registration(DEVICE).await
                };
                match state {
                    Ok(state) if state.status != "assigning" => break state,
                    Err(error) if !error.is_transient() => panic!("{error}"),
                    _ => tokio::time::sleep(Duration::from_millis(200)).await,
                }
            };
            assert_eq!(state.assigned_hub.as_deref(), Some(hub), "{state:?}");
            let mut identities = Vec::new();
            for name in [HUB, SECOND_HUB] {
                match edge.named(name).unwrap().client().twin(&device()).await {
                    Ok(view) => {
                        identities.push((name, serde_json::to_value(view.document()).unwrap()))
                    }
                    Err(error) => assert_eq!(error.code().http_status(), 404, "{error}"),
                }
            }
            identities
        });
        let enabled: Vec<&(&str, Value)> = identities
            .iter()
            .filter(|(_, twin)| twin["status"] == "enabled")
            .collect();
        let [(name, twin)] = enabled.as_slice() else {
            panic!("{identities:?}");
        };
        assert_eq!((*name, &twin["tags"]["site"]), (hub, &json!("north")));
        assert_eq!(twin["properties"]["desired"]["interval"], 5);
    }
}

fn another(node: NodeId) -> NodeId {
    NodeId(node.0 % 3 + 1)
}

#[test]
fn a_change_of_hubs_ends_whole_when_a_leader_crashes_after_any_write() {
    let _in_place = InPlace::enter();
    let mut scenario = Scenario::new("provisioning-crash");
    for count in 1..=WRITES {
        for (hub, is_polled) in [(SECOND_HUB, true), (HUB, false)] {
            // Run the operation on the leader of the registration's partition, so that most crashes also interrupt it.
            let runner = scenario.leader_of_registration();
            let leader = scenario.move_until(runner, hub, count);
            scenario.edges.retain(|(node, _)| *node != leader);
            scenario.world.crash(leader, Loss::Unsynced).unwrap();
            scenario.assert_assigned(another(leader), hub, is_polled);
            scenario.world.start(leader).unwrap();
            assert!(
                scenario
                    .world
                    .run_until(LIMIT, |world| world.is_ready())
                    .unwrap()
            );
            scenario.start_service(leader);
            advance_time(&mut scenario.world, 2_000);
        }
    }
}

#[test]
fn a_node_that_stalls_after_any_write_does_no_harm_when_the_device_has_moved_back() {
    let _in_place = InPlace::enter();
    let mut scenario = Scenario::new("provisioning-stall");
    for count in 1..=WRITES {
        let late = another(scenario.leader_of_registration());
        scenario.move_until(late, SECOND_HUB, count);
        scenario
            .world
            .nodes
            .get_mut(&late)
            .unwrap()
            .set_pause(Some(PauseKind::Machine));
        scenario.assert_assigned(another(late), SECOND_HUB, true);
        scenario.move_to(another(late), HUB);
        scenario.world.nodes.get_mut(&late).unwrap().set_pause(None);
        advance_time(&mut scenario.world, 5_000);
        scenario.assert_assigned(another(late), HUB, true);
    }
}
