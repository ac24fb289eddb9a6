//! Reads the data that hubs store since 0.3: files, jobs, configurations, plain MQTT and provisioning.
//!
//! The keys of the result match those of the release's `stored.json`.

use std::time::Duration;

use anyhow::{Context, ensure};
use reqwest::Method;
use ring::digest::{SHA256, digest};
use roost_harness::{DevFile, ServiceClient, Trust, from_now, until};
use roost_model::SymmetricKey;
use serde_json::{Map, Value, json};
use tokio::task::block_in_place;

use crate::fixture::{Connect, Packet, RawMqtt, WAIT_TIMEOUT};

/// The credentials of the recorded enrollments and plain MQTT devices.
const ENROLLMENT_KEY: &str = "c3RvcmVkLWtleS1vZi1hbi1vbGRlci1yZWxlYXNlLTE=";
const PASSWORD: &str = "stored-password-of-a-release";

pub(super) type Entries = Map<String, Value>;

/// Logs in and registers as devices, which changes the hub: read everything else first.
pub(super) async fn read(hub: &ServiceClient, cluster: &DevFile) -> anyhow::Result<Entries> {
    let mut entries = Map::new();
    read_files(hub, &mut entries).await?;
    read_jobs(hub, &mut entries).await?;
    read_configurations(hub, &mut entries).await?;
    read_plain_mqtt(hub, cluster, &mut entries).await?;
    read_provisioning(hub, &mut entries).await?;
    Ok(entries)
}

async fn read_files(hub: &ServiceClient, entries: &mut Entries) -> anyhow::Result<()> {
    for (name, mut file) in keyed_by("name", &get(hub, "/admin/files").await?["value"]) {
        let request = hub.authorized(Method::GET, &format!("/admin/files/{name}"));
        let content = request.send().await?.error_for_status()?.bytes().await?;
        let hash = digest(&SHA256, &content);
        let hex = hash.as_ref().iter().map(|byte| format!("{byte:02x}"));
        file["read"] = hex.collect::<String>().into();
        entries.insert(format!("file {name}"), file);
    }
    Ok(())
}

async fn read_jobs(hub: &ServiceClient, entries: &mut Entries) -> anyhow::Result<()> {
    for (id, mut job) in keyed_by("jobId", &get(hub, "/jobs/v2/query").await?) {
        let select = format!("SELECT * FROM devices.jobs WHERE jobId = '{id}'");
        job["records"] = keyed_by("deviceId", &query(hub, "devices", &select).await?).into();
        entries.insert(format!("job {id}"), job);
    }
    entries.insert("import and export jobs".into(), get(hub, "/jobs").await?);
    Ok(())
}

async fn read_configurations(hub: &ServiceClient, entries: &mut Entries) -> anyhow::Result<()> {
    for (id, _) in keyed_by("id", &get(hub, "/configurations").await?) {
        let configuration = get(hub, &format!("/configurations/{id}")).await?;
        entries.insert(format!("configuration {id}"), configuration);
    }
    let mut applied = json!({});
    for device in ["sensor-1", "sensor-4", "gateway"] {
        applied[device] = get(hub, &format!("/twins/{device}/configurations")).await?;
    }
    entries.insert("configured".into(), applied);
    Ok(())
}

async fn read_plain_mqtt(
    hub: &ServiceClient,
    cluster: &DevFile,
    entries: &mut Entries,
) -> anyhow::Result<()> {
    entries.insert("profile".into(), get(hub, "/admin/profiles/plant").await?);
    let mut retained = get(hub, "/messages/retained").await?;
    entries.insert("retained".into(), retained["value"].take());
    let mut connection = get(hub, "/devices/lamp/connection").await?;
    entries.insert("history".into(), connection["history"].take());
    for (device, queued) in [("app", 2), ("pump", 1), ("lamp", 0)] {
        let mut login = get(hub, &format!("/devices/{device}/mqtt")).await?;
        block_in_place(|| resume_session(cluster, device, queued, &mut login))
            .with_context(|| format!("cannot resume the session of {device}"))?;
        entries.insert(format!("login {device}"), login);
    }
    Ok(())
}

/// Connects as a plain MQTT device without a clean session. Returns the connection and its CONNACK.
pub(super) fn log_in(cluster: &DevFile, device: &str) -> anyhow::Result<(RawMqtt, Packet)> {
    let trust = Trust::from_pem(&cluster.trust()?)?;
    let mut client = RawMqtt::open_with(&cluster.nodes[0], trust.config())?;
    let connect = Connect {
        protocol_level: 4,
        client_id: device.into(),
        username: Some(device.into()),
        password: Some(PASSWORD.into()),
        keep_alive: 0,
        will: None,
    };
    client.send(&connect.bytes());
    let connack = client.receive()?.context("no CONNACK")?;
    Ok((client, connack))
}

/// Adds the CONNACK and the queued messages to `login`. No route shows passwords or persistent sessions.
fn resume_session(
    cluster: &DevFile,
    device: &str,
    queued: usize,
    login: &mut Value,
) -> anyhow::Result<()> {
    let (mut client, connack) = log_in(cluster, device)?;
    login["session"] = connack.body[0].into();
    login["connack"] = connack.body[1].into();
    if login["session"] == 0 {
        login["waiting"] = json!([]);
        return Ok(());
    }
    login["waiting"] = (0..queued)
        .map(|_| client.expect_message())
        .map(|message| json!([message.topic, String::from_utf8_lossy(&message.payload)]))
        .collect();
    Ok(())
}

async fn read_provisioning(hub: &ServiceClient, entries: &mut Entries) -> anyhow::Result<()> {
    let status = get(hub, "/admin/provisioning").await?;
    let page = get(hub, "/admin/provisioning/registrations").await?;
    let registrations = keyed_by("registrationId", &page["registrations"]);
    entries.insert("registrations".into(), registrations.into());
    for (kind, id_field) in [
        ("enrollments", "registrationId"),
        ("enrollmentGroups", "enrollmentGroupId"),
    ] {
        for (id, enrollment) in keyed_by(id_field, &query(hub, kind, "*").await?) {
            let path = format!("/{kind}/{id}/attestationmechanism");
            let attestation: Value = hub.call(Method::POST, &path, None).await?;
            entries.insert(format!("{kind} {id}"), json!([enrollment, attestation]));
        }
    }
    let scope = status["idScope"].as_str().context("no idScope")?;
    let key = SymmetricKey::from_base64(ENROLLMENT_KEY)?;
    let individual = register(hub, scope, "single", &key).await?;
    let in_group = register(hub, scope, "made-1", &key.sign(b"made-1").into()).await?;
    entries.insert("registers again".into(), json!([individual, in_group]));
    entries.insert("provisioning".into(), status);
    Ok(())
}

/// Registers as a device and returns the assigned device id.
async fn register(
    hub: &ServiceClient,
    scope: &str,
    id: &str,
    key: &SymmetricKey,
) -> anyhow::Result<Value> {
    let resource = format!("{scope}%2Fregistrations%2F{id}");
    let expiry = from_now(Duration::from_secs(3600));
    let token = roost_model::sign(&resource, key, expiry, Some("registration"));
    let request = |method, action: &str| {
        let path = format!("/{scope}/registrations/{id}/{action}?api-version=2019-03-31");
        hub.request(method, &path).header("Authorization", &token)
    };
    let put = request(Method::PUT, "register").json(&json!({ "registrationId": id }));
    let started: Value = put.send().await?.error_for_status()?.json().await?;
    let operation = started["operationId"].as_str().context("no operationId")?;
    until("a finished registration", WAIT_TIMEOUT, async || {
        let poll = request(Method::GET, &format!("operations/{operation}"));
        let response: Value = poll.send().await?.error_for_status()?.json().await?;
        ensure!(response["status"] != "assigning", "{response}");
        Ok(response["registrationState"]["deviceId"].clone())
    })
    .await
}

pub(super) async fn get(hub: &ServiceClient, path: &str) -> anyhow::Result<Value> {
    let response = hub.call(Method::GET, path, None).await;
    response.with_context(|| format!("GET {path}"))
}

pub(super) async fn query(
    hub: &ServiceClient,
    collection: &str,
    query: &str,
) -> anyhow::Result<Value> {
    let path = format!("/{collection}/query");
    let body = json!({ "query": query });
    hub.call(Method::POST, &path, Some(&body)).await
}

/// Indexes an array of objects by one of their string fields.
pub(super) fn keyed_by(field: &str, array: &Value) -> Entries {
    let entry = |object: &Value| (object[field].as_str().unwrap().to_owned(), object.clone());
    array.as_array().unwrap().iter().map(entry).collect()
}
