//! The fleet of `roost dev --demo`. Each start creates missing resources, and preserves the user's changes.

use std::time::Duration;

use anyhow::Context as _;
use reqwest::Method;
use roost::clock;
use roost::output::{note, reasons};
use roost_admin::Route;
use roost_model::{DeviceId, ErrorCode};
use serde_json::{Value, json};

use super::owner;
use crate::cli::input;
use crate::dev::{DevError, Manifest};
use crate::service::{ServiceClient, endpoint_named, route_position};
use crate::simulate::{ColdRoom, Fleet, SimulationError};

/// The number of simulated cold rooms. The last one runs on a battery, and soon falls silent.
const ROOMS: u64 = 24;
/// The room whose compressor keeps failing.
const WARM_ROOM: u64 = 7;
const SITES: [&str; 3] = ["hamburg", "lyon", "porto"];
const MESSAGES_PER_SECOND: f64 = 0.5;
const ENDPOINT: &str = "door-log";
const ROUTE: &str = "open-doors";
const ROLLOUT: &str = "cold-room-fw-1.1";
const SILENCE_RULE: &str = "silent-cold-rooms";
const TEMPERATURE_RULE: &str = "too-warm";

/// Populates the hub, and returns the running fleet.
///
/// # Errors
/// The hub refuses a request, or cannot be reached.
pub(super) async fn start(manifest: &Manifest) -> Result<Fleet, DevError> {
    let fleet = populate(manifest)
        .await
        .map_err(|error| DevError::Demo(reasons(&error)))?;
    note!(
        "Demo: cold-room-01 to cold-room-{ROOMS} are sending. See the route {ROUTE} and the rollout {ROLLOUT}.\n\
         Within a minute, room {WARM_ROOM} raises the alarm {TEMPERATURE_RULE}, and the last room {SILENCE_RULE}.\n\n"
    );
    Ok(fleet)
}

async fn populate(manifest: &Manifest) -> anyhow::Result<Fleet> {
    let target = owner::target(manifest)?;
    let client = ServiceClient::new(&target)?;
    create_route(&client)
        .await
        .context("cannot create the route")?;
    let mut fleet = Fleet::new(&target, MESSAGES_PER_SECOND)?;
    for (number, site) in (1..=ROOMS).zip(SITES.into_iter().cycle()) {
        let id = DeviceId::parse(&format!("cold-room-{number:02}"))?;
        let is_on_battery = number == ROOMS;
        let mut room = ColdRoom::new(number, is_on_battery);
        if number == WARM_ROOM {
            room = room.with_faulty_compressor(clock::after(Duration::ZERO));
        }
        match fleet.add(&client, id.clone(), room).await {
            Err(error @ SimulationError::NoKey(_)) => input::warn(&error.to_string()),
            added => added?,
        }
        let path = ["twins", id.as_str()];
        let twin: Value = client.get(&path, &[]).await?.json().await?;
        if twin["tags"]["kind"].is_null() {
            let power = if is_on_battery { "battery" } else { "mains" };
            let patch = json!({"tags": {"kind": "cold-room", "site": site, "power": power}});
            client.send_json(Method::PATCH, &path, &patch).await?;
        }
    }
    create_rollout(&client)
        .await
        .context("cannot create the rollout")?;
    create_alarm_rules(&client)
        .await
        .context("cannot create the alarm rules")?;
    Ok(fleet)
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

async fn create_alarm_rules(client: &ServiceClient) -> anyhow::Result<()> {
    let rooms = "tags.kind = 'cold-room'";
    let silence = json!({"silentFor": "15s", "targetCondition": rooms});
    // An open door warms a room above the threshold too, but for less than 30 s.
    let temperature = json!({
        "raiseWhen": "$body.temperature > 8",
        "for": "30s",
        "clearWhen": "$body.temperature < 7",
        "targetCondition": rooms,
        "severity": "critical",
    });
    for (name, rule) in [(SILENCE_RULE, silence), (TEMPERATURE_RULE, temperature)] {
        let path = ["alarms", "rules", name];
        let stored = match client.get(&path, &[]).await {
            Err(error) if error.is_not_found() => client.send_json(Method::PUT, &path, &rule).await,
            found => found,
        };
        match stored {
            // The folder of an earlier release has no rules on values until its upgrade is finished.
            Err(error) if error.is(ErrorCode::GenericConflict) => {
                input::warn(&format!("the demo has no rule {name}: {error}"));
            }
            stored => drop(stored?),
        }
    }
    Ok(())
}
