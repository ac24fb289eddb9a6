//! Runs the workload of [issued certificates](crate::harness::issuance) over HTTPS.

use std::time::Duration;

use reqwest::{Method, RequestBuilder};
use serde_json::{Value, json};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

use crate::harness::issuance::{CA, Hub, Request, Workload, enrollment};
use crate::harness::{Fleet, ServiceClient};

const DEVICE_INTERVAL: Duration = Duration::from_secs(2);
const MIN_DEVICES: u64 = 3;

/// The running workload.
#[derive(Debug)]
pub(super) struct Certificates {
    stop: oneshot::Receiver<()>,
    task: JoinSet<anyhow::Result<()>>,
}

struct Nodes(Vec<ServiceClient>);

impl Certificates {
    /// Creates the CA, and starts the devices.
    pub(super) async fn start(fleet: &Fleet, nodes: u64) -> anyhow::Result<Self> {
        let path = format!("/admin/certificates/{CA}/issuance");
        let owner = fleet.service(1)?;
        owner
            .call::<Value>(Method::PUT, &path, Some(&json!({})))
            .await?;
        let services: anyhow::Result<_> = (1..=nodes).map(|id| fleet.service(id)).collect();
        let mut workload = Workload::new(Nodes(services?));
        let (running, stop) = oneshot::channel();
        let mut task = JoinSet::new();
        task.spawn(async move {
            for number in (0..).take_while(|number| *number < MIN_DEVICES || !running.is_closed()) {
                workload.run_device(number).await?;
                tokio::time::sleep(DEVICE_INTERVAL).await;
            }
            workload.audit().await
        });
        Ok(Self { stop, task })
    }

    /// Stops the devices, and describes the violation, if there is one.
    pub(super) async fn finish(self) -> Option<String> {
        drop(self.stop);
        let error = self.task.join_all().await.pop()?.err()?;
        Some(format!("{error:#}"))
    }
}

impl Hub for Nodes {
    async fn send(&mut self, node: u64, device: &str, request: Request) -> Option<(u16, String)> {
        let request = to_https(&self.0[node as usize - 1], device, request).ok()?;
        let response = request.send().await.ok()?;
        Some((response.status().as_u16(), response.text().await.ok()?))
    }

    async fn sleep(&mut self, duration: Duration) {
        tokio::time::sleep(duration).await;
    }
}

fn to_https(
    node: &ServiceClient,
    device: &str,
    request: Request,
) -> anyhow::Result<RequestBuilder> {
    let path = format!("/devices/{device}");
    let est = |client: &ServiceClient, csr: String| {
        let request = client.request(Method::POST, "/.well-known/est/simpleenroll");
        request.header("Host", node.hub().as_str()).body(csr)
    };
    Ok(match request {
        Request::PutEnrollment { key, replaces } => {
            let request = node
                .authorized(Method::PUT, &format!("/enrollments/{device}"))
                .json(&enrollment(&key));
            if replaces {
                request.header("If-Match", "*")
            } else {
                request
            }
        }
        Request::Enroll { authorization, csr } => {
            est(node, csr).header("Authorization", authorization)
        }
        Request::Renew { held, csr } => est(&node.with_certificate(&held.to_pem())?, csr),
        Request::Connect(held) => node
            .with_certificate(&held.to_pem())?
            .request(Method::GET, &format!("{path}/modules"))
            .header("Host", node.hub().as_str()),
        Request::Revoke => node.authorized(Method::POST, &format!("{path}/certificates/revoke")),
        Request::Delete => node.authorized(Method::DELETE, &path),
        Request::Create => node
            .authorized(Method::PUT, &path)
            .json(&json!({"deviceId": device, "authentication": {"type": "certificateAuthority"}})),
    })
}
