//! Devices that accept, reject and abandon messages out of order over AMQP and HTTPS while their leader dies.

use std::collections::BTreeSet;

use reqwest::Method;
use roost_amqp::codec::Role;
use roost_amqp::codec::delivery_state::{DeliveryState, Rejected};
use roost_amqp::codec::message::{Body, Message};
use roost_amqp::codec::performative::{Disposition, Performative};
use roost_chaos::harness::amqp::frames;
use roost_chaos::harness::{ServiceClient, until};
use roost_model::Settlement;
use serde_json::Value;

use super::{PATIENCE, leader_and_other};
use crate::fixture::{RawAmqp, TestCluster, TestDevice};

const MANY: usize = 1_000;
/// The device receives this many messages, then settles them in reverse order.
const GROUP: usize = 40;
const LINK: u32 = 20;

/// A hub, a device with a full queue, and the settlements so far. Each message's body is its number.
struct Story {
    hub: TestCluster,
    device: TestDevice,
    /// The leader of the device's partition, while it lives.
    leader: Option<u64>,
    /// The node that the device talks to, and the hub's owner there.
    edge: u64,
    client: ServiceClient,
    abandoned: BTreeSet<usize>,
    /// Accepted or rejected.
    ended: BTreeSet<usize>,
}

impl Story {
    async fn begin(name: &str) -> Self {
        let room = MANY.to_string();
        let settings = [("LIMITS__MAX_DEVICEBOUND_MESSAGES", room.as_str())];
        let hub = TestCluster::start(name, 3, &settings).await;
        let device = hub.device(name).await;
        let owner = hub.owner();
        let path = format!("/devices/{}/messages/devicebound", device.id);
        for number in 0..MANY {
            let request = owner.authorized(Method::POST, &path);
            let answer = request.body(number.to_string()).send().await;
            assert_eq!(answer.unwrap().status(), 201);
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

    /// Messages that are still to come.
    fn left(&self) -> usize {
        MANY - self.ended.len()
    }

    /// Rejects one message of a hundred, abandons one of them once, and accepts the others.
    fn run_message(&mut self, body: &[u8]) -> Settlement {
        let number: usize = std::str::from_utf8(body).unwrap().parse().unwrap();
        if number % 100 == 1 && self.abandoned.insert(number) {
            return Settlement::Abandon;
        }
        assert!(self.ended.insert(number), "message {number} runs twice");
        match number % 100 {
            2 => Settlement::Reject,
            _ => Settlement::Complete,
        }
    }

    fn kill_leader_halfway(&mut self) {
        if self.left() <= MANY / 2
            && let Some(leader) = self.leader.take()
        {
            self.hub.kill(leader);
        }
    }

    /// A request of the device about its messages, repeated while there is no leader.
    async fn request(&self, method: Method, end: &str) -> reqwest::Response {
        let path = format!("/devices/{}/messages/devicebound{end}", self.device.id);
        let answer = until("a leader", PATIENCE, async || {
            let request = self.client.request(method.clone(), &path);
            let request = request.header("Authorization", self.device.credential.token());
            let answer = request.send().await.unwrap();
            match answer.status().as_u16() {
                503 => Err("there is none"),
                _ => Ok(answer),
            }
        });
        answer.await.unwrap()
    }

    /// The device's `queue` or `deadletters`.
    async fn list(&self, which: &str) -> Vec<Value> {
        let path = format!("/devices/{}/messages/{which}", self.device.id);
        self.client.call(Method::GET, &path, None).await.unwrap()
    }

    async fn assert_only_the_rejected_are_left(&self) {
        let empty = until("an empty queue", PATIENCE, async || {
            match self.list("queue").await.len() {
                0 => Ok(()),
                waiting => Err(format!("{waiting} wait")),
            }
        });
        empty.await.unwrap();
        let letters = self.list("deadletters").await;
        assert_eq!(letters.len(), MANY / 100);
        assert!(letters.iter().all(|letter| letter["reason"] == "Rejected"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_message_that_was_settled_over_amqp_runs_twice() {
    let mut story = Story::begin("settled-amqp").await;
    let node = story.hub.node(story.edge);
    let mut peer = RawAmqp::device_with(&node, &story.device, story.hub.trust().config());
    let address = format!("/devices/{}/messages/devicebound", story.device.id);
    let attach = frames::attach(LINK, Role::Receiver, &address);
    peer.attached(&attach).unwrap();
    peer.say(&frames::credit(LINK, 0, 10_000)).unwrap();
    while story.left() > 0 {
        let mut group = Vec::new();
        for _ in 0..story.left().min(GROUP) {
            let said = peer.await_said("a delivery", |said| {
                matches!(said.performative, Performative::Transfer(_))
            });
            let said = said.unwrap();
            let Body::Data(sections) = Message::decode(&said.payload).unwrap().body else {
                panic!("no data");
            };
            let Performative::Transfer(transfer) = said.performative else {
                panic!("no transfer");
            };
            let how = story.run_message(&sections[0]);
            group.push((transfer.delivery_id.unwrap(), how));
        }
        story.kill_leader_halfway();
        for (delivery, how) in group.into_iter().rev() {
            let state = match how {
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
    story.assert_only_the_rejected_are_left().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_message_that_was_settled_over_https_runs_twice() {
    let mut story = Story::begin("settled-https").await;
    while story.left() > 0 {
        let mut group = Vec::new();
        for _ in 0..story.left().min(GROUP) {
            let answer = story.request(Method::GET, "").await;
            assert_eq!(answer.status(), 200);
            let lock = answer.headers()["etag"].to_str().unwrap().replace('"', "");
            let body = answer.bytes().await.unwrap();
            group.push((lock, story.run_message(&body)));
        }
        story.kill_leader_halfway();
        for (lock, how) in group.into_iter().rev() {
            let (method, end) = match how {
                Settlement::Complete => (Method::DELETE, ""),
                Settlement::Reject => (Method::DELETE, "?reject"),
                Settlement::Abandon => (Method::POST, "/abandon"),
            };
            let answer = story.request(method, &format!("/{lock}{end}")).await;
            assert_eq!(answer.status(), 204);
            if how == Settlement::Abandon {
                let late = story.request(Method::DELETE, &format!("/{lock}")).await;
                assert_eq!(late.status(), 412, "the lock is lost");
            }
        }
    }
    story.assert_only_the_rejected_are_left().await;
}
