//! Maximum-size jobs.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use futures::future::BoxFuture;
use reqwest::Method;
use roost_harness::ServiceClient;
use roost_model::Limits;
use roost_model::limits::MAX_JOB_DEVICE_IDS;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::documents::large_configuration;
use super::registry::section;
use crate::neighbours::https::Https;
use crate::neighbours::node::{Node, TIMEOUT};
use crate::neighbours::request::{Request, Size};

/// The number of 1 MB lines in a maximum-size `configurations.txt`.
const LINES: usize = 60;
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A request that creates a job and waits until the job has completed.
#[derive(Debug)]
pub(super) struct Job {
    client: ServiceClient,
    document: Value,
}

/// Builds a job that applies a large twin update to a long list of devices, only one of which exists.
pub(super) async fn twin(node: &Node, size: Size) -> anyhow::Result<Job> {
    node.device("targeted-0").await?;
    let devices =
        Vec::from_iter((0..size.of(MAX_JOB_DEVICE_IDS)).map(|number| format!("targeted-{number}")));
    let desired = section(size.of(Limits::default().max_desired_bytes));
    Ok(Job {
        client: node.owner.clone(),
        document: json!({"type": "scheduleUpdateTwin", "deviceIds": devices,
            "updateTwin": {"properties": {"desired": desired}}}),
    })
}

/// Builds an import job that writes one configuration repeatedly, and then deletes it.
pub(super) async fn import(node: &Node, size: Size) -> anyhow::Result<Job> {
    let mut line = large_configuration(Size::Full);
    line["id"] = "imported".into();
    let lines =
        format!("{line}\n").repeat(size.of(LINES)) + r#"{"id":"imported","importMode":"delete"}"#;
    for (name, text) in [
        ("devices.txt", "\n".to_owned()),
        ("configurations.txt", lines),
    ] {
        let path = format!("/admin/files/neighbours/{name}");
        Https::new(node, Method::PUT, path)
            .body(text)
            .send()
            .await?;
    }
    let hub: Value = node.owner.call(Method::GET, "/admin/hub", None).await?;
    let name = hub["name"].as_str().context("the hub has no name")?;
    let container = format!("https://{name}/files/neighbours");
    Ok(Job {
        client: node.owner.clone(),
        document: json!({"type": "import", "includeConfigurations": true,
            "inputBlobContainerUri": container, "outputBlobContainerUri": container}),
    })
}

impl Job {
    /// Creates the job, and returns its path.
    async fn create(&self) -> anyhow::Result<String> {
        let body = Some(&self.document);
        if self.document["type"] == "import" {
            let job: Value = self.client.call(Method::POST, "/jobs/create", body).await?;
            let id = job["jobId"].as_str().context("the job has no id")?;
            return Ok(format!("/jobs/{id}"));
        }
        let path = format!("/jobs/v2/longest-{}", rand::random::<u64>());
        self.client.call::<Value>(Method::PUT, &path, body).await?;
        Ok(path)
    }
}

impl Request for Job {
    fn execute(&mut self) -> BoxFuture<'_, anyhow::Result<()>> {
        Box::pin(async {
            let path = self.create().await?;
            let deadline = Instant::now() + TIMEOUT;
            loop {
                let job: Value = self.client.call(Method::GET, &path, None).await?;
                let status = job["status"].as_str().unwrap_or_default();
                if status == "completed" {
                    return Ok(());
                }
                ensure!(
                    status != "failed" && Instant::now() < deadline,
                    "{path} is {status}: {}",
                    job["failureReason"]
                );
                sleep(POLL_INTERVAL).await;
            }
        })
    }
}
