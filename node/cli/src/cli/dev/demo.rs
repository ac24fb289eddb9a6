//! The fleet of `roost dev --demo`. Each start creates missing resources, and preserves the user's changes.

mod alarms;
mod meters;

use std::time::Duration;

use anyhow::Context as _;
use reqwest::Method;
use roost::clock;
use roost::output::{note, reasons};
use roost_admin::Route;
use roost_model::DeviceId;
use serde_json::{Value, json};

use self::meters::METERS;
use super::owner;
use crate::cli::input;
use crate::dev::{DevError, Manifest};
use crate::service::{ServiceClient, endpoint_named, route_position};
use crate::simulate::{ColdRoom, Fleet, Probe, SimulationError};

/// The number of simulated cold rooms. The last one runs on a battery, and soon falls silent.
const ROOMS: u64 = 24;
/// The room whose compressor keeps failing.
const WARM_ROOM: u64 = 7;
const STOPPING_PROBE_ROOM: u64 = 12;
const BROKEN_PROBE_ROOM: u64 = 18;
const GATEWAY: &str = "freezer-gateway";
const SITES: [&str; 3] = ["hamburg", "lyon", "porto"];
const MESSAGES_PER_SECOND: f64 = 0.5;
const ENDPOINT: &str = "door-log";
const ROUTE: &str = "open-doors";
const ROLLOUT: &str = "cold-room-fw-1.1";

/// Populates the hub, and returns the running fleet.
///
/// # Errors
/// The hub refuses a request, or cannot be reached.
pub(super) async fn start(manifest: &Manifest) -> Result<Fleet, DevError> {
    let fleet = populate(manifest)
        .await
        .map_err(|error| DevError::Demo(reasons(&error)))?;
    note!(
        "Demo: cold-room-01 to cold-room-{ROOMS} and {GATEWAY} are sending. See the route {ROUTE} and the rollout {ROLLOUT}.\n\
         `roost fleet` shows their values. Within a minute, `roost alarm list` shows that room {WARM_ROOM} is too warm.\n\
         `roost report energy --aggregate increase --by site --step 1month` adds up meter-1 to meter-{METERS}.\n\n"
    );
    Ok(fleet)
}

async fn populate(manifest: &Manifest) -> anyhow::Result<Fleet> {
    let target = owner::target(manifest)?;
    let client = ServiceClient::new(&target)?;
    create_route(&client)
        .await
        .context("cannot create the route")?;
    let new_rules = alarms::create_rules(&client)
        .await
        .context("cannot create the alarm rules")?;
    let mut fleet = Fleet::new(&target, MESSAGES_PER_SECOND)?;
    for (id, room, tags) in devices() {
        match fleet.add(&client, DeviceId::parse(&id)?, room).await {
            Err(error @ SimulationError::NoKey(_)) => input::warn(&error.to_string()),
            added => added?,
        }
        let path = ["twins", id.as_str()];
        let twin: Value = client.get(&path, &[]).await?.json().await?;
        if twin["tags"]["kind"].is_null() {
            let patch = json!({"tags": tags});
            client.send_json(Method::PATCH, &path, &patch).await?;
        }
    }
    match meters::create_all(&client).await {
        Ok(()) => fleet.spawn(meters::keep_sending(ServiceClient::new(&target)?)),
        Err(error) => input::warn(&format!("the demo lacks its meters: {error:#}")),
    }
    create_rollout(&client)
        .await
        .context("cannot create the rollout")?;
    if new_rules.contains(&alarms::FREEZER_RULE)
        && let Err(error) = alarms::add_mute_and_note(&client).await
    {
        input::warn(&format!("the demo lacks its note or mute: {error:#}"));
    }
    Ok(fleet)
}

/// Returns the id, the behaviour and the tags of each device.
fn devices() -> Vec<(String, ColdRoom, Value)> {
    let gateway = ColdRoom::new(0, false).with_probe(Probe::Freezers);
    let tags = json!({"kind": "gateway", "site": SITES[0], "power": "mains"});
    let mut devices = vec![(GATEWAY.to_owned(), gateway, tags)];
    for (number, site) in (1..=ROOMS).zip(SITES.into_iter().cycle()) {
        let is_on_battery = number == ROOMS;
        let room = ColdRoom::new(number, is_on_battery);
        let room = match number {
            WARM_ROOM => room.with_faulty_compressor(clock::after(Duration::ZERO)),
            STOPPING_PROBE_ROOM => room.with_probe(Probe::Stopping),
            BROKEN_PROBE_ROOM => room.with_probe(Probe::Broken),
            _ => room,
        };
        let power = if is_on_battery { "battery" } else { "mains" };
        let tags = json!({"kind": "cold-room", "site": site, "power": power});
        devices.push((format!("cold-room-{number:02}"), room, tags));
    }
    devices
}

/// Creates a resource unless it exists. Returns whether it did.
async fn create(client: &ServiceClient, path: &[&str], body: &Value) -> anyhow::Result<bool> {
    match client.get(path, &[]).await {
        Ok(_) => return Ok(false),
        Err(error) if error.is_not_found() => {}
        Err(error) => return Err(error.into()),
    }
    client.send_json(Method::PUT, path, body).await?;
    Ok(true)
}

async fn create_route(client: &ServiceClient) -> anyhow::Result<()> {
    client
        .change_routing(|routing| {
            if endpoint_named(routing, ENDPOINT).is_err() {
                let endpoint = serde_json::from_value(json!({
                    "name": ENDPOINT,
                    "url": format!("folder://{ENDPOINT}"),
                    "encoding": "JSON",
                    "batchFrequencyInSeconds": 30,
                }))?;
                routing
                    .endpoints
                    .entry("objects".to_owned())
                    .or_default()
                    .push(endpoint);
            }
            if route_position(routing, ROUTE).is_err() {
                let mut route = Route::new(ROUTE);
                route.condition = Some("$body.doorOpen = true".to_owned());
                route.endpoint_names.push(ENDPOINT.to_owned());
                routing.routes.push(route);
            }
            Ok(())
        })
        .await
}

async fn create_rollout(client: &ServiceClient) -> anyhow::Result<()> {
    let jobs = client.list_jobs("").await?;
    if jobs.iter().any(|job| job["jobId"] == ROLLOUT) {
        return Ok(());
    }
    // The job is created again once its record has expired, so it skips rooms that have a desired version and could be
    // downgraded.
    let condition = "tags.kind = 'cold-room' AND tags.power = 'mains' AND NOT IS_DEFINED(properties.desired.fw.version)";
    let job = json!({
        "type": "scheduleUpdateTwin",
        "queryCondition": condition,
        "updateTwin": {"properties": {"desired": {"fw": {"version": "1.1"}}}},
        "rollout": {
            "waves": ["2", "25%", "50%", "100%"],
            "soakSeconds": 120,
            "abort": {"failedPercent": 10},
            "succeedWhen": "properties.reported.fw.version = '1.1'",
        },
    });
    client
        .send_json(Method::PUT, &["jobs", "v2", ROLLOUT], &job)
        .await?;
    Ok(())
}
