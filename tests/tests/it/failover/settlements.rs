//! Devices that accept, reject and abandon messages out of order over AMQP and HTTPS while their leader dies.

use std::collections::BTreeSet;

use reqwest::Method;
use roost_amqp::codec::Role;
use roost_amqp::codec::delivery_state::{DeliveryState, Rejected};
use roost_amqp::codec::message::{Body, Message};
use roost_amqp::codec::performative::{Disposition, Performative};
use roost_harness::amqp::frames;
use roost_harness::{ServiceClient, until};
use roost_model::Settlement;
use serde_json::Value;

use super::{TIMEOUT, leader_and_other};
use crate::fixture::{RawAmqp, TestCluster, TestDevice};

const MESSAGE_COUNT: usize = 1_000;
/// The device receives this many messages, then settles them in reverse order.
const GROUP: usize = 40;
const LINK: u32 = 20;

/// A hub, a device with a full queue, and the settlements so far. Each message's body is its number.
struct Scenario {
    hub: TestCluster,
    device: TestDevice,
    /// The leader of the device's partition, until it is killed.
    leader: Option<u64>,
    /// The node that the device and `client` connect to.
    edge: u64,
    client: ServiceClient,
    abandoned: BTreeSet<usize>,
    /// Accepted or rejected.
    ended: BTreeSet<usize>,
}

impl Scenario {
    async fn begin(name: &str) -> Self {
        let room = MESSAGE_COUNT.to_string();
        let settings = [("LIMITS__MAX_DEVICEBOUND_MESSAGES", room.as_str())];
        let hub = TestCluster::start(name, 3, &settings).await;
        let device = hub.device(name).await;
        let owner = hub.owner();
        let path = format!("/devices/{}/messages/devicebound", device.id);
        for number in 0..MESSAGE_COUNT {
            let request = owner.authorized(Method::POST, &path);
            let response = request.body(number.to_string()).send().await;
            assert_eq!(response.unwrap().status(), 201);
        }
        let (leader, edge) = leader_and_other(&hub, device.partition).await;
        let client = hub.owner_at(edge);
        Self {
            hub,
            device,
            leader: Some(leader),
            edge,
            client,
            abandoned: BTreeSet::new(),
            ended: BTreeSet::new(),
        }
    }

    /// Returns the number of messages that are neither accepted nor rejected.
    fn left(&self) -> usize {
        MESSAGE_COUNT - self.ended.len()
    }

    /// Of every hundred messages, rejects one, abandons another on its first delivery, and accepts the rest.
    fn choose_settlement(&mut self, body: &[u8]) -> Settlement {
        let number: usize = std::str::from_utf8(body).unwrap().parse().unwrap();
        if number % 100 == 1 && self.abandoned.insert(number) {
            return Settlement::Abandon;
        }
        assert!(
            self.ended.insert(number),
            "message {number} was redelivered"
        );
        match number % 100 {
            2 => Settlement::Reject,
            _ => Settlement::Complete,
        }
    }

    fn kill_leader_halfway(&mut self) {
        if self.left() <= MESSAGE_COUNT / 2
            && let Some(leader) = self.leader.take()
        {
            self.hub.kill(leader);
        }
    }

    /// A request of the device about its messages, repeated while there is no leader.
    async fn request(&self, method: Method, end: &str) -> reqwest::Response {
        let path = format!("/devices/{}/messages/devicebound{end}", self.device.id);
        let response = until("a leader", TIMEOUT, async || {
            let request = self.client.request(method.clone(), &path);
            let request = request.header("Authorization", self.device.credential.token());
            let response = request.send().await.unwrap();
            match response.status().as_u16() {
                503 => Err("no leader"),
                _ => Ok(response),
            }
        });
        response.await.unwrap()
    }

    /// The device's `queue` or `deadletters`.
    async fn list(&self, which: &str) -> Vec<Value> {
        let path = format!("/devices/{}/messages/{which}", self.device.id);
        self.client.call(Method::GET, &path, None).await.unwrap()
    }

    async fn assert_only_the_rejected_are_left(&self) {
        let empty = until("an empty queue", TIMEOUT, async || {
            match self.list("queue").await.len() {
                0 => Ok(()),
                waiting => Err(format!("{waiting} wait")),
            }
        });
        empty.await.unwrap();
        let letters = self.list("deadletters").await;
        assert_eq!(letters.len(), MESSAGE_COUNT / 100);
        assert!(letters.iter().all(|letter| letter["reason"] == "Rejected"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_message_that_was_settled_over_amqp_is_redelivered() {
    let mut scenario = Scenario::begin("settled-amqp").await;
    let node = scenario.hub.node(scenario.edge);
    let mut peer = RawAmqp::device_with(&node, &scenario.device, scenario.hub.trust().config());
    let address = format!("/devices/{}/messages/devicebound", scenario.device.id);
    let attach = frames::attach(LINK, Role::Receiver, &address);
    peer.attached(&attach).unwrap();
    peer.say(&frames::credit(LINK, 0, 10_000)).unwrap();
    while scenario.left() > 0 {
        let mut group = Vec::new();
        for _ in 0..scenario.left().min(GROUP) {
            let frame = peer.await_said("a delivery", |frame| {
                matches!(frame.performative, Performative::Transfer(_))
            });
            let frame = frame.unwrap();
            let Body::Data(sections) = Message::decode(&frame.payload).unwrap().body else {
                panic!("no data");
            };
            let Performative::Transfer(transfer) = frame.performative else {
                panic!("no transfer");
            };
            let settlement = scenario.choose_settlement(&sections[0]);
            group.push((transfer.delivery_id.unwrap(), settlement));
        }
        scenario.kill_leader_halfway();
        for (delivery, settlement) in group.into_iter().rev() {
            let state = match settlement {
                Settlement::Complete => DeliveryState::Accepted,
                Settlement::Reject => DeliveryState::Rejected(Box::new(Rejected { error: None })),
                Settlement::Abandon => DeliveryState::Released,
            };
            let disposition = Disposition {
                role: Role::Receiver,
                first: delivery,
                last: None,
                settled: true,
                state: Some(state),
                batchable: false,
            };
            peer.say(&disposition).unwrap();
        }
    }
    scenario.assert_only_the_rejected_are_left().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_message_that_was_settled_over_https_is_redelivered() {
    let mut scenario = Scenario::begin("settled-https").await;
    while scenario.left() > 0 {
        let mut group = Vec::new();
        for _ in 0..scenario.left().min(GROUP) {
            let response = scenario.request(Method::GET, "").await;
            assert_eq!(response.status(), 200);
            let lock = response.headers()["etag"]
                .to_str()
                .unwrap()
                .replace('"', "");
            let body = response.bytes().await.unwrap();
            group.push((lock, scenario.choose_settlement(&body)));
        }
        scenario.kill_leader_halfway();
        for (lock, settlement) in group.into_iter().rev() {
            let (method, end) = match settlement {
                Settlement::Complete => (Method::DELETE, ""),
                Settlement::Reject => (Method::DELETE, "?reject"),
                Settlement::Abandon => (Method::POST, "/abandon"),
            };
            let response = scenario.request(method, &format!("/{lock}{end}")).await;
            assert_eq!(response.status(), 204);
            if settlement == Settlement::Abandon {
                let late = scenario.request(Method::DELETE, &format!("/{lock}")).await;
                assert_eq!(late.status(), 412, "the lock is lost");
            }
        }
    }
    scenario.assert_only_the_rejected_are_left().await;
}
