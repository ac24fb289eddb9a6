//! A device that passes back and forth between two customers, and sends one message for each owner. Whichever node is
//! killed, the owner must see that message and no earlier one, and the other customer nothing.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use reqwest::{Method, RequestBuilder};
use roost_model::{SymmetricKey, encode_resource, sign};
use serde_json::{Value, json};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use super::back_end::{BackEnd, if_match};
use super::journal::Outcome;
use crate::harness::{Fleet, ServiceClient, Timeout, from_now};
use crate::load::AUDITED_BY_SENDER;

const DEVICE: &str = "mixed-handover";
const CUSTOMERS: [&str; 2] = ["even", "odd"];
const INTERVAL: Duration = Duration::from_millis(200);
const MIN_HANDOVERS: usize = 3;
const WAIT_TIMEOUT: Timeout = Timeout::seconds(180);

/// The running workload.
#[derive(Debug)]
pub(super) struct Handovers {
    stop: oneshot::Receiver<()>,
    task: JoinSet<anyhow::Result<()>>,
}

struct Client {
    back_end: BackEnd,
    /// One for each customer.
    tokens: Vec<String>,
    /// The rounds whose message was not acknowledged. It may be stored at any later time.
    uncertain: BTreeSet<u64>,
}

impl Handovers {
    /// Creates the device and a policy for each customer, and starts the handovers.
    pub(super) async fn start(fleet: &Fleet, nodes: u64) -> anyhow::Result<Self> {
        let owner = fleet.service(1)?;
        owner.create_device(&DEVICE.parse()?).await?;
        let mut tokens = Vec::new();
        for name in CUSTOMERS {
            let body = json!({"roles": ["reader"], "customers": [name]});
            let policy: Value = owner
                .call(Method::PUT, &format!("/admin/policies/{name}"), Some(&body))
                .await?;
            let key = SymmetricKey::from_base64(policy["primaryKey"].as_str().unwrap_or_default())?;
            let expiry = from_now(Duration::from_hours(24));
            tokens.push(sign(
                &encode_resource(owner.hub(), &[]),
                &key,
                expiry,
                Some(name),
            ));
        }
        let services: anyhow::Result<Arc<[_]>> = (1..=nodes).map(|id| fleet.service(id)).collect();
        let back_end = BackEnd::new(services?, 0);
        let mut client = Client {
            back_end,
            tokens,
            uncertain: BTreeSet::new(),
        };
        let (running, stop) = oneshot::channel();
        let mut task = JoinSet::new();
        task.spawn(async move {
            for round in (0..).take_while(|it| *it < MIN_HANDOVERS || !running.is_closed()) {
                let work = tokio::time::timeout(WAIT_TIMEOUT.limit, client.hand_over(round));
                work.await?
                    .with_context(|| format!("{DEVICE}: handover {round}"))?;
            }
            Ok(())
        });
        Ok(Self { stop, task })
    }

    /// Stops the handovers, and describes the violation, if there is one.
    pub(super) async fn finish(self) -> Option<String> {
        drop(self.stop);
        let error = self.task.join_all().await.pop()?.err()?;
        Some(format!("{error:#}"))
    }
}

impl Client {
    async fn hand_over(&mut self, round: usize) -> anyhow::Result<()> {
        let (twin_path, owner) = (format!("/twins/{DEVICE}"), CUSTOMERS[round % 2]);
        // Each write is conditional, so one whose response was lost cannot apply after the next.
        loop {
            let twin = self
                .until_acked(|node| node.authorized(Method::GET, &twin_path))
                .await;
            if twin["tags"]["customer"] == owner {
                break;
            }
            let patch = json!({"tags": {"customer": owner}});
            let request = |node: &ServiceClient| {
                if_match(node, Method::PATCH, &twin_path, &twin["etag"]).json(&patch)
            };
            self.back_end.send_request(request).await;
        }
        let send = |node: &ServiceClient| {
            node.authorized(Method::POST, &format!("/devices/{DEVICE}/messages/events"))
                .header(format!("iothub-app-{AUDITED_BY_SENDER}"), "true")
                .body(json!({"round": round}).to_string())
        };
        tokio::time::sleep(INTERVAL).await;
        if !matches!(self.back_end.send_request(send).await, Outcome::Acked(_)) {
            self.uncertain.insert(round as u64);
        }
        let path = format!("/devices/{DEVICE}/telemetry?fields=true");
        let read = |token: String| {
            let path = &path;
            move |node: &ServiceClient| {
                node.request(Method::GET, path)
                    .header("Authorization", &token)
            }
        };
        let former = read(self.tokens[(round + 1) % 2].clone());
        let response = self.back_end.send_request(former).await;
        ensure!(
            !matches!(response, Outcome::Acked(_)),
            "the former customer got {response:?}"
        );
        let seen = self.until_acked(read(self.tokens[round % 2].clone())).await;
        let events = seen["events"].as_array().into_iter().flatten();
        let rounds = BTreeSet::from_iter(events.filter_map(|it| it["fields"]["round"].as_u64()));
        ensure!(
            &rounds - &self.uncertain == &BTreeSet::from([round as u64]) - &self.uncertain,
            "the new customer sees {seen}"
        );
        Ok(())
    }

    async fn until_acked(&mut self, request: impl Fn(&ServiceClient) -> RequestBuilder) -> Value {
        loop {
            if let Outcome::Acked(reply) = self.back_end.send_request(&request).await {
                return reply.body;
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }
}
