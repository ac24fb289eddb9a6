//! The data of a release, opened by this one.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::{fs, io};

use reqwest::Method;
use roost_harness::{DevCluster, ServiceClient, ServiceRefusal, roost_binary};
use roost_model::duration;
use serde_json::{Map, Value, json};

use super::{RELEASES, access, fleet, folder, jobs, sensors};
use crate::fixture::scratch;

/// The entry for the devices of a second hub, in releases that have several.
const SECOND_HUB: &str = "hub b.local";
/// An entry that only the data of 0.3 and later has.
const PROVISIONING: &str = "provisioning";
/// An entry that only the data of 0.4 and later has.
const ROLES: &str = "role list";
/// Fields that describe live state rather than stored data.
const VOLATILE_FIELDS: [&str; 4] = [
    "connectionState",
    "connectionStateUpdatedTime",
    "lastActivityTime",
    "lastMessageTime",
];

#[tokio::test(flavor = "multi_thread")]
async fn data_stored_by_a_release_is_read_unchanged() {
    for (release, address) in RELEASES {
        let _lock = tokio::task::block_in_place(|| lock_address(address));
        let copy = ReleaseData::of(release, "data");
        let data = copy.path();
        let cluster = tokio::task::spawn_blocking(move || DevCluster::open(&data, address));
        let cluster = cluster.await.unwrap().unwrap();
        let hub = ServiceClient::owner(cluster.file(), &cluster.file().nodes[0]).unwrap();
        let mut current = read_all(&hub).await.unwrap();
        assert_history_has_the_oldest_message(&hub).await;
        let recorded = copy.recorded();
        if recorded.contains_key(ROLES) {
            current.extend(
                access::read(&hub, cluster.file(), &copy.path(), &recorded)
                    .await
                    .unwrap(),
            );
        }
        if recorded.contains_key(sensors::OPEN_ALARMS) {
            current.extend(sensors::read(&hub, address, &copy.path()).await.unwrap());
        }
        if recorded.contains_key(sensors::MEASUREMENT) {
            current.extend(sensors::read_measurement(&hub).await.unwrap());
            let refusal = sensors::keep_measurement(&hub).await.unwrap_err();
            assert!(
                refusal.to_string().contains("kept measurements"),
                "{refusal}"
            );
        }
        if recorded.contains_key(SECOND_HUB) {
            current.insert(SECOND_HUB.to_owned(), export_of_second_hub(&copy.path()));
        }
        if recorded.contains_key(PROVISIONING) {
            for command in ["hub ceiling b.local", "cluster healing"] {
                let output = roost(&copy.path(), &format!("{command} --json"));
                current.insert(command.to_owned(), serde_json::from_slice(&output).unwrap());
            }
            current.extend(fleet::read(&hub, cluster.file()).await.unwrap());
            roost(&copy.path(), "backup verify ../first-hub.backup");
            assert_upgrade_is_announced(&hub, &copy.path()).await;
            jobs::finish_paused_rollout(&hub).await.unwrap();
        }
        if recorded.contains_key(sensors::MEASUREMENT) {
            sensors::assert_old_events_are_summarized(&hub)
                .await
                .unwrap();
        }
        let mut lost = Vec::new();
        compare(
            "",
            &Value::Object(recorded),
            &Value::Object(current),
            &mut lost,
        );
        assert!(lost.is_empty(), "of {release}:\n{}", lost.join("\n"));
    }
}

/// Finishes the upgrade, and checks that least privilege begins only then, as the dry run has said.
async fn assert_upgrade_is_announced(hub: &ServiceClient, data: &Path) {
    let is_enforced = async || {
        let settings = fleet::get(hub, "/admin/hub").await.unwrap();
        settings["access"]["least_privilege"] == true
    };
    let changes = String::from_utf8(roost(data, "cluster upgrade --dry-run")).unwrap();
    for subject in [
        "profile unrestricted",
        "profile tasmota",
        "profile shelly",
        "setting retention.partition_size",
    ] {
        assert!(changes.contains(&format!("{subject}: ")), "{changes}");
    }
    assert!(changes.contains("routed by the routes"), "{changes}");
    let rules = String::from_utf8(roost(data, "alarm rule list")).unwrap();
    let names_rule = changes.contains("alarm rule too-warm: only the topic");
    assert_eq!(names_rule, rules.contains("too-warm"), "{changes}");
    let of_first_hub = changes
        .lines()
        .skip(1)
        .take_while(|line| line.starts_with(' '));
    let is_named = Vec::from_iter(of_first_hub)
        .concat()
        .contains("policy service: ");
    assert_ne!(is_named, is_enforced().await, "{changes}");
    roost(data, "cluster upgrade");
    assert!(is_enforced().await);
}

/// Checks that a device's history includes events that were stored without an index.
async fn assert_history_has_the_oldest_message(hub: &ServiceClient) {
    let path = "/messages/events/merged?last=1000&source=Telemetry";
    let stream: Value = hub.call(Method::GET, path, None).await.unwrap();
    let mut events = stream["events"].as_array().unwrap().iter();
    let event = events
        .find(|event| event["systemProperties"]["iothub-connection-module-id"].is_null())
        .unwrap();
    let device = event["systemProperties"]["iothub-connection-device-id"]
        .as_str()
        .unwrap();
    let path = format!("/devices/{device}/telemetry");
    let history: Value = hub.call(Method::GET, &path, None).await.unwrap();
    assert!(
        history["events"].as_array().unwrap().contains(event),
        "{history}"
    );
}

/// Waits until no other test listens on the address that a release's data names.
pub(super) fn lock_address(address: Ipv4Addr) -> fs::File {
    let path = scratch(&format!("released-{address}.lock"));
    let file = fs::File::create(path).unwrap();
    file.lock().unwrap();
    file
}

/// A release's folder, unpacked for one test.
pub(super) struct ReleaseData(PathBuf);

impl ReleaseData {
    /// Unpacks the stopped hub with its backups.
    pub(super) fn of(release: &str, purpose: &str) -> Self {
        Self::unpack(release, purpose, &["data.tar.gz"])
    }

    pub(super) fn unpack(release: &str, purpose: &str, records: &[&str]) -> Self {
        let name = format!("released-{release}-{purpose}");
        let to = scratch(&name);
        if let Err(error) = fs::remove_dir_all(&to) {
            assert_eq!(error.kind(), io::ErrorKind::NotFound, "{error}");
        }
        fs::create_dir(&to).unwrap();
        for record in records {
            let archive = folder(release).join(record);
            let mut tar = Command::new("tar");
            let status = tar.arg("-xzf").arg(archive).arg("-C").arg(&to).status();
            assert!(status.unwrap().success(), "{record} of {release}");
        }
        Self(to)
    }

    /// The folder of `roost dev`.
    pub(super) fn path(&self) -> PathBuf {
        self.0.join("data")
    }

    pub(super) fn responses(&self, file: &str) -> Map<String, Value> {
        serde_json::from_slice(&fs::read(self.0.join(file)).unwrap()).unwrap()
    }

    /// Returns the responses of the stopped hub. Fields that describe live state are removed from its devices.
    pub(super) fn recorded(&self) -> Map<String, Value> {
        let mut recorded = self.responses("stored.json");
        for (_, device) in recorded
            .iter_mut()
            .filter(|(name, _)| name.starts_with("device "))
        {
            remove_volatile_fields(&mut device["identity"]);
            remove_volatile_fields(&mut device["twin"]);
        }
        recorded
    }
}

const RAISED_DEFAULTS: [&str; 2] = ["mqtt/max_subscriptions", "mqtt/max_stream_sessions"];

/// Appends missing or changed values to `lost`. Additions are ignored.
pub(super) fn compare(location: &str, recorded: &Value, current: &Value, lost: &mut Vec<String>) {
    match (recorded, current) {
        (Value::Object(recorded), Value::Object(current)) => {
            for (name, value) in recorded {
                let current = current.get(name).unwrap_or(&Value::Null);
                compare(&format!("{location}/{name}"), value, current, lost);
            }
        }
        (Value::Array(recorded), Value::Array(current)) if recorded.len() <= current.len() => {
            for (index, (recorded, current)) in recorded.iter().zip(current).enumerate() {
                compare(&format!("{location}/{index}"), recorded, current, lost);
            }
        }
        (recorded, current) if recorded == current => {}
        // Earlier releases showed a job with a later start as queued.
        (recorded, current) if recorded == "queued" && current == "scheduled" => {}
        // Earlier releases wrote a long duration in years and months.
        (Value::String(recorded), Value::String(current))
            if recorded.contains("years")
                && duration::parse(recorded).is_ok_and(|it| duration::to_text(it) == *current) => {}
        // The former default size counts as unset.
        (recorded, current)
            if location.ends_with("/partition_size") && recorded == "4 GiB" && current == "0 B" => {
        }
        // Defaults that the hub never changed may rise.
        (recorded, current)
            if RAISED_DEFAULTS.iter().any(|name| location.ends_with(name))
                && current.as_u64() > recorded.as_u64() => {}
        (recorded, current) => lost.push(format!("{location} was {recorded} and is {current}")),
    }
}

/// Reads everything that a hub stores, keyed as in the release's record.
pub(super) async fn read_all(hub: &ServiceClient) -> anyhow::Result<Map<String, Value>> {
    let get = async |path: &str| hub.call::<Value>(Method::GET, path, None).await;
    let mut all = Map::new();
    let devices: Vec<Value> = hub.call(Method::GET, "/devices?top=1000", None).await?;
    for mut identity in devices {
        let name = identity["deviceId"].as_str().unwrap_or_default().to_owned();
        let mut twin = get(&format!("/twins/{name}")).await?;
        remove_volatile_fields(&mut identity);
        remove_volatile_fields(&mut twin);
        let mut modules = Map::new();
        let module_list = get(&format!("/devices/{name}/modules")).await?;
        for module in module_list.as_array().into_iter().flatten() {
            let id = module["moduleId"].as_str().unwrap_or_default();
            let twin = get(&format!("/twins/{name}/modules/{id}")).await?;
            let stored = json!([module["authentication"], twin["properties"]]);
            modules.insert(id.to_owned(), stored);
        }
        let stored = json!({
            "identity": identity,
            "twin": twin,
            "modules": modules,
            "waiting": get(&format!("/devices/{name}/messages/queue")).await?,
            "dead": get(&format!("/devices/{name}/messages/deadletters")).await?,
        });
        all.insert(format!("device {name}"), stored);
    }
    for partition in 0..hub.partition_count().await? {
        all.insert(
            format!("events {partition:02}"),
            events(hub, partition).await?,
        );
        let location =
            format!("/messages/events/consumerGroups/analytics/partitions/{partition}/checkpoint");
        let checkpoint = match get(&location).await {
            Err(error) if is_missing(&error) => Value::Null,
            response => response?,
        };
        all.insert(format!("checkpoint {partition:02}"), checkpoint);
    }
    for (name, path) in [
        ("policies", "/admin/policies"),
        ("hub", "/admin/hub"),
        ("routing", "/admin/routing"),
        ("authorities", "/admin/certificates"),
    ] {
        all.insert(name.to_owned(), get(path).await?);
    }
    all.insert("found by tag".to_owned(), found_by_tag(hub).await?);
    Ok(all)
}

fn remove_volatile_fields(document: &mut Value) {
    let members = document.as_object_mut();
    if let Some(members) = members {
        members.retain(|name, _| !VOLATILE_FIELDS.contains(&name.as_str()));
    }
}

fn is_missing(error: &anyhow::Error) -> bool {
    let refusal = error.downcast_ref::<ServiceRefusal>();
    refusal.is_some_and(|refusal| refusal.status == 404)
}

pub(super) async fn events(hub: &ServiceClient, partition: u16) -> anyhow::Result<Value> {
    let mut all = Vec::new();
    let mut from = "from=earliest".to_owned();
    loop {
        let path = format!("/messages/events/partitions/{partition}?{from}&max=1000");
        let mut page: Value = hub.call(Method::GET, &path, None).await?;
        match page["events"].take() {
            Value::Array(events) if !events.is_empty() => all.extend(events),
            _ => return Ok(Value::Array(all)),
        }
        let next = page["next"].as_str().unwrap_or_default();
        let query = next.split_once('?').map_or("", |(_, query)| query);
        let location = query.split('&').filter(|part| !part.starts_with("max="));
        from = location.collect::<Vec<_>>().join("&");
    }
}

/// The devices that the release's index finds.
async fn found_by_tag(hub: &ServiceClient) -> anyhow::Result<Value> {
    let query = json!({ "query": "SELECT * FROM devices WHERE tags.site = 's1'" });
    let found: Vec<Value> = hub
        .call(Method::POST, "/devices/query", Some(&query))
        .await?;
    let mut names: Vec<&str> = found
        .iter()
        .filter_map(|twin| twin["deviceId"].as_str())
        .collect();
    names.sort_unstable();
    Ok(json!(names))
}

/// Runs a command in the folder of a development cluster.
pub(super) fn run(data: &Path, arguments: &str) -> Output {
    Command::new(roost_binary().unwrap().canonicalize().unwrap())
        .args(arguments.split(' '))
        .env("ROOST_DATA", data)
        .current_dir(data)
        .output()
        .unwrap()
}

/// Runs a command that must succeed, and returns its standard output.
pub(super) fn roost(data: &Path, arguments: &str) -> Vec<u8> {
    let output = run(data, arguments);
    assert!(output.status.success(), "roost {arguments}: {output:?}");
    output.stdout
}

/// The lines of `roost export`, ordered by id.
fn export_of_second_hub(data: &Path) -> Value {
    let output = roost(data, "export - --hub b.local");
    let lines = serde_json::Deserializer::from_slice(&output).into_iter();
    let mut lines: Vec<Value> = lines.map(Result::unwrap).collect();
    lines.sort_by_key(|line| line["id"].to_string());
    Value::Array(lines)
}
