//! Devices that register again after every failover. Some are assigned to a linked hub that only site B has.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use reqwest::{Method, StatusCode};
use roost_model::SymmetricKey;
use serde_json::{Value, json};

use super::sites::{Site, Sites};
use crate::harness::{ServiceClient, from_now, until};
use crate::mixed::WAIT_TIMEOUT;

/// Also the prefix of the ids, whose hashes assign four devices to each hub.
const GROUP: &str = "series";
const DEVICES: usize = 8;
const TOKEN_LIFETIME: Duration = Duration::from_secs(3600);

#[derive(Debug)]
pub(super) struct Device {
    id: String,
    scope: String,
    key: SymmetricKey,
    is_in_linked_hub: bool,
    is_disabled: bool,
    /// The last acknowledged tags.
    tags: Value,
}

/// Links the first hub of site B, which must be the primary. Registers the devices, and disables one in each hub.
pub(super) async fn enroll(sites: &Sites) -> anyhow::Result<Vec<Device>> {
    let linked = sites.fleet(Site::B);
    let owner = sites.owner();
    let linked_owner = sites.owner();
    let linked_owner = linked_owner.with_connection_string(linked.connection_string());
    let mut words = vec!["provisioning", "link", linked.hub()];
    words.extend(["--target-connection-string", linked.connection_string()]);
    owner.run(&words).await?;
    owner
        .run(&["enrollment", "create", GROUP, "--group"])
        .await?;
    let hub = sites.service(Site::B, 1)?;
    let settings: Value = hub.call(Method::GET, "/admin/provisioning", None).await?;
    let scope = settings["idScope"].as_str().context("no id scope")?;

    let mut devices: Vec<Device> = Vec::new();
    for number in 0..DEVICES {
        let id = format!("{GROUP}-{number}");
        let key = owner.run(&["enrollment", "derive-key", GROUP, &id]).await?;
        let mut device = Device {
            id,
            scope: scope.to_owned(),
            key: SymmetricKey::from_base64(key.trim())?,
            is_in_linked_hub: false,
            is_disabled: false,
            tags: Value::Null,
        };
        let state = until("a registration", WAIT_TIMEOUT, || device.register(&hub)).await?;
        let is_linked = state["assignedHub"] == linked.hub();
        device.is_in_linked_hub = is_linked;
        device.is_disabled = devices.iter().all(|it| it.is_in_linked_hub != is_linked);
        if device.is_disabled {
            let owner = if is_linked { &linked_owner } else { &owner };
            owner.run(&["device", "disable", &device.id]).await?;
        }
        device.tag(sites, 0).await?;
        devices.push(device);
    }
    let count = devices.iter().filter(|it| it.is_in_linked_hub).count();
    println!("  {count} of {DEVICES} devices are assigned to the linked hub");
    ensure!(
        count.min(DEVICES - count) >= 2,
        "a hub got no enabled device"
    );
    Ok(devices)
}

impl Device {
    /// Registers at the primary, checks that the device has kept its hub, status and tags, and changes the tags.
    pub(super) async fn check(&mut self, sites: &Sites, failover: usize) -> anyhow::Result<()> {
        let id = &self.id;
        let hub = sites.service(sites.primary(), 1)?;
        if self.is_in_linked_hub && sites.primary() == Site::A {
            let outcome = self.register(&hub).await;
            ensure!(
                outcome.is_err(),
                "{id} registered without its hub: {outcome:?}"
            );
        } else {
            until("a registration", WAIT_TIMEOUT, || self.register(&hub)).await?;
        }
        let path = format!("/twins/{id}");
        if self.is_in_linked_hub {
            let status = hub.authorized(Method::GET, &path).send().await?.status();
            ensure!(
                status == StatusCode::NOT_FOUND,
                "the wrong hub answered {status} for {id}"
            );
        }
        let twin = self.call_twin(sites, Method::GET, None).await?;
        ensure!(
            twin["tags"] == self.tags && (twin["status"] == "disabled") == self.is_disabled,
            "{id} has lost its tags or its status: {twin}"
        );
        self.tag(sites, failover).await
    }

    async fn tag(&mut self, sites: &Sites, failover: usize) -> anyhow::Result<()> {
        self.tags = json!({"failover": failover});
        let patch = json!({"tags": self.tags});
        self.call_twin(sites, Method::PATCH, Some(&patch)).await?;
        Ok(())
    }

    /// Sends a request for the twin to the device's own hub.
    async fn call_twin(
        &self,
        sites: &Sites,
        method: Method,
        body: Option<&Value>,
    ) -> anyhow::Result<Value> {
        let hub = if self.is_in_linked_hub {
            sites.fleet(Site::B).service(1)?
        } else {
            sites.service(sites.primary(), 1)?
        };
        let path = format!("/twins/{}", self.id);
        until(&path, WAIT_TIMEOUT, || {
            hub.call::<Value>(method.clone(), &path, body)
        })
        .await
    }

    /// Returns the registration's final state, unless it was refused or has failed.
    async fn register(&self, hub: &ServiceClient) -> anyhow::Result<Value> {
        let resource = format!("{}/registrations/{}", self.scope, self.id);
        let token = roost_model::sign(
            &resource.replace('/', "%2F"),
            &self.key,
            from_now(TOKEN_LIFETIME),
            Some("registration"),
        );
        let request = |method: Method, path: &str| {
            hub.request(method, &format!("/{resource}/{path}"))
                .header("Authorization", token.as_str())
        };
        let begin = request(Method::PUT, "register").json(&json!({"registrationId": self.id}));
        let begun: Value = begin.send().await?.error_for_status()?.json().await?;
        let operation = begun["operationId"].as_str().context("no operation")?;
        let path = format!("operations/{operation}");
        let response = until("an assignment", WAIT_TIMEOUT, async || {
            let response = request(Method::GET, &path).send().await?;
            ensure!(response.status() != StatusCode::ACCEPTED, "still assigning");
            Ok::<_, anyhow::Error>(response)
        })
        .await?;
        let mut ended: Value = response.error_for_status()?.json().await?;
        ensure!(ended["status"] != "failed", "{ended}");
        Ok(ended["registrationState"].take())
    }
}
