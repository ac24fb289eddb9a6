//! Alarms on values: rules, warnings, acknowledgement, history and the dry run.

use reqwest::Method;
use roost_harness::{from_now, until};
use roost_model::{ErrorCode, Timestamp};
use serde_json::{Value, json};

use super::{assert_refused, roost, run};
use crate::fixture::{TestCluster, TestDevice, WAIT_TIMEOUT, owner, refused};

const TOO_WARM: &str = "$body.temperature > 8";

/// A device, and the name of a rule that watches only that device.
struct Room {
    name: &'static str,
    device: TestDevice,
}

impl Room {
    async fn create(name: &'static str) -> Self {
        let device = TestDevice::create(name).await;
        Self { name, device }
    }

    /// Sends a body without a content type.
    async fn send(&self, body: Value) {
        let request = self.device.post(&owner(1)).body(body.to_string());
        request.send().await.unwrap().error_for_status().unwrap();
    }

    /// Runs `roost alarm rule VERB` for the room, and returns its output and its warnings.
    async fn rule(&self, verb: &str, options: &[&str]) -> (String, String) {
        let target = format!("deviceId = '{}'", self.name);
        let mut line = vec!["alarm", "rule", verb, self.name];
        line.extend(options);
        if verb == "create" && !options.contains(&"--where") {
            line.extend(["--where", target.as_str()]);
        }
        let output = run(&line, b"").await;
        assert!(output.status.success(), "{line:?}: {output:?}");
        let [printed, warned] = [output.stdout, output.stderr].map(String::from_utf8);
        (printed.unwrap(), warned.unwrap())
    }

    fn rule_path(&self) -> String {
        format!("/alarms/rules/{}", self.name)
    }

    /// Waits until a list has exactly `count` alarms of the room's rule.
    async fn wait_for(&self, list: &str, count: usize) -> Vec<Value> {
        let path = format!("{list}?rule={0}&device={0}", self.name);
        let listed = until(&path, WAIT_TIMEOUT, async || {
            let page = get(&path).await;
            let alarms = page["alarms"].as_array().unwrap().clone();
            (alarms.len() == count).then_some(alarms).ok_or(page)
        });
        listed.await.unwrap()
    }
}

async fn get(path: &str) -> Value {
    owner(2).call(Method::GET, path, None).await.unwrap()
}

#[tokio::test]
async fn an_alarm_on_a_value_is_raised_acknowledged_cleared_and_remembered() {
    let room = Room::create("alarm-story").await;
    let name = room.name;
    let clear_when = "$body.temperature < 7";
    let options = [
        "--when",
        TOO_WARM,
        "--clear-when",
        clear_when,
        "--severity=critical",
    ];
    let (printed, warned) = room.rule("create", &options).await;
    assert_eq!(
        (printed.as_str(), warned.as_str()),
        ("created alarm-story\n", "")
    );
    assert!(!room.rule("show", &[]).await.0.contains("silentFor"));
    assert!(room.rule("show", &["--json"]).await.0.contains("silentFor"));
    let ack = ["alarm", "ack", name, "--rule", name];
    assert_refused(&ack, "no open alarm").await;

    println!("raised");
    room.send(json!({"temperature": 9.5})).await;
    let raised = room.wait_for("/alarms", 1).await.remove(0);
    assert_eq!(raised["values"], json!({"$body.temperature": 9.5}));
    assert_eq!(raised["severity"], "critical");
    assert_eq!(raised["raiseWhen"], TOO_WARM);
    let listed = roost(&["alarm", "list", "--rule", name]).await;
    assert!(listed.contains("$body.temperature = 9.5"), "{listed}");

    println!("acknowledged");
    let path = format!("{}/devices/{name}/acknowledge", room.rule_path());
    let earlier = owner(1).authorized(Method::POST, &format!("{path}?since=2020-01-01T00:00:00Z"));
    refused("an earlier alarm", earlier, ErrorCode::PreconditionFailed).await;
    assert!(roost(&ack).await.contains("by policy iothubowner"));
    let first = room.wait_for("/alarms", 1).await.remove(0);
    let path = format!("{path}?since={}", raised["since"].as_str().unwrap());
    let second: Value = owner(1).call(Method::POST, &path, None).await.unwrap();
    assert_eq!(first, second);

    println!("cleared only below the second threshold");
    for temperature in [
        json!(7.5),
        Value::Null,
        json!(9),
        json!(6),
        json!(10),
        json!(5),
    ] {
        room.send(json!({"temperature": temperature})).await;
    }
    let past = room.wait_for("/alarms/history", 2).await;
    assert_eq!(past[0]["values"]["$body.temperature"].as_f64(), Some(10.0));
    assert_eq!(past[0]["acknowledgedBy"], Value::Null);
    assert_eq!(past[1]["since"], raised["since"]);
    assert_eq!(past[1]["acknowledgedBy"], "policy iothubowner");
    assert_eq!(past[1]["reason"], "conditionCleared");
    room.wait_for("/alarms", 0).await;

    println!("the history outlives the rule");
    room.rule("delete", &[]).await;
    assert_history_is_paged_and_filtered(name, &past).await;
    let audited = until("the audit record", WAIT_TIMEOUT, async || {
        let changes = roost(&[
            "events",
            "--category=Administrative",
            "--since=1h",
            "--text",
            name,
        ])
        .await;
        changes
            .contains("acknowledge alarm")
            .then_some(())
            .ok_or(changes)
    });
    audited.await.unwrap();
}

async fn assert_history_is_paged_and_filtered(rule: &str, past: &[Value]) {
    let history = async |options: &[&str]| {
        let line = [&["alarm", "history", "--json", "--rule", rule][..], options].concat();
        serde_json::from_str::<Vec<Value>>(&roost(&line).await).unwrap()
    };
    let [newer, older] = [0, 1].map(|index| past[index]["clearedTime"].as_str().unwrap());
    assert_eq!(history(&["--limit", "1"]).await, past[..1]);
    assert_eq!(history(&["--since", older]).await, past);
    assert_eq!(history(&["--until", older]).await, past[..0]);
    let later = from_now(WAIT_TIMEOUT.limit).to_iso();
    assert_eq!(history(&["--since", &later]).await, past[..0]);
    assert_eq!(
        history(&["--since", newer, "--until", &later]).await[0],
        past[0]
    );

    let first = get(&format!("/alarms/history?rule={rule}&max=1")).await;
    let cursor = first["cursor"].as_str().unwrap();
    let rest = get(&format!("/alarms/history?rule={rule}&cursor={cursor}")).await;
    assert_eq!(rest["alarms"], json!([past[1]]));
    let other = owner(0).authorized(Method::GET, &format!("/alarms/history?cursor={cursor}"));
    refused("another filter", other, ErrorCode::ArgumentInvalid).await;
}

#[tokio::test]
async fn a_threshold_comes_from_the_twin_and_must_hold_for_some_time() {
    let room = Room::create("alarm-twin").await;
    let limit = json!({"tags": {"limit": 20}});
    let path = format!("/twins/{}", room.name);
    owner(0)
        .call::<Value>(Method::PATCH, &path, Some(&limit))
        .await
        .unwrap();
    let condition = "$body.temperature > $twin.tags.limit";
    room.rule("create", &["--when", condition, "--for", "1s"])
        .await;
    room.send(json!({"temperature": 15})).await;
    room.send(json!({"temperature": "21.5"})).await;
    room.send(json!({"humidity": 40})).await;
    let raised = room.wait_for("/alarms", 1).await.remove(0);
    assert_eq!(raised["values"]["$body.temperature"], "21.5");
    let [since, sent] = ["since", "lastMessageTime"]
        .map(|field| Timestamp::parse_iso(raised[field].as_str().unwrap()).unwrap());
    assert!(since.since(sent).as_secs() >= 1, "{raised}");
    room.rule("delete", &[]).await;
    assert_eq!(
        room.wait_for("/alarms/history", 1).await[0]["reason"],
        "ruleDeleted"
    );
}

/// A dry run has a time limit, so the hub must not have the events of other tests.
#[tokio::test]
async fn a_dry_run_shows_past_alarms_and_warns_of_fields_that_no_message_has() {
    let hub = TestCluster::start("alarm-dry-run", 1, &[]).await;
    let device = hub.device("room").await;
    for temperature in [4, 9, 12, 5, 11] {
        let body = json!({"temperature": temperature}).to_string();
        let request = device.post(&hub.owner()).body(body);
        request.send().await.unwrap().error_for_status().unwrap();
    }
    let operator = hub.operator(1);
    let dry_run = async |options: &[&str]| {
        let create = ["alarm", "rule", "create", "warm", "--dry-run", "--json"];
        let line = [&create[..], &["--where", "deviceId = 'room'"], options].concat();
        serde_json::from_str::<Value>(&operator.run(&line).await.unwrap()).unwrap()
    };
    let rule = dry_run(&["--when", TOO_WARM]).await;
    assert_eq!(rule["warnings"], Value::Null);
    let (run, alarms) = (&rule["dryRun"], &rule["dryRun"]["alarms"]);
    assert_eq!(
        json!([rule["matchedDevices"], run["events"], run["raised"]]),
        json!([1, 5, 2])
    );
    assert!(
        alarms[0]["clearedTime"].is_string() && alarms[1]["clearedTime"].is_null(),
        "{run}"
    );

    for (options, warning) in [
        (
            &["--when", "$body.temprature > 8"][..],
            "did you mean $body.temperature?",
        ),
        (
            &["--when", "as_number(temperature) > 8"],
            "$body.temperature",
        ),
        (&["--when", TOO_WARM, "--clear-when", TOO_WARM], "clearWhen"),
    ] {
        let warnings = dry_run(options).await["warnings"].to_string();
        assert!(warnings.contains(warning), "{options:?}: {warnings}");
    }
}

#[tokio::test]
async fn a_dry_run_saves_nothing_and_warns_of_a_rule_without_devices() {
    let room = Room::create("alarm-dry").await;
    for [option, value] in [["--when", TOO_WARM], ["--silent-for", "1h"]] {
        let options = [option, value, "--where", "tags.knd = 'room'", "--dry-run"];
        let (printed, warned) = room.rule("create", &options).await;
        assert!(printed.contains("nothing was saved"), "{printed}");
        assert!(warned.contains("no device matches"), "{option}: {warned}");
    }
    assert_refused(
        &["alarm", "rule", "show", room.name],
        "there is no alarm rule",
    )
    .await;
    let bare = [
        "alarm",
        "rule",
        "create",
        room.name,
        "--when",
        "temperature > 8",
    ];
    assert_refused(&bare, "$body.temperature").await;
    let expanded = [&bare[..5], &[".temperature > 8"]].concat();
    assert_refused(&expanded, "use single quotes").await;

    println!("a token for one rule reads no events");
    let token = owner(0).token(
        &["alarms", "rules", room.name],
        from_now(WAIT_TIMEOUT.limit),
    );
    let request = owner(0).request(Method::PUT, &format!("{}?dryRun=true", room.rule_path()));
    let request = request
        .header("Authorization", token)
        .json(&json!({"raiseWhen": TOO_WARM}));
    assert_eq!(request.send().await.unwrap().status(), 401);
}

#[tokio::test]
async fn a_rule_on_values_loses_no_field_unnoticed() {
    let room = Room::create("alarm-kept").await;
    let path = room.rule_path();
    let fields = async || {
        let rule = get(&path).await;
        json!(["silentFor", "raiseWhen", "for", "clearWhen", "severity"].map(|field| &rule[field]))
    };
    let options = [
        "--when",
        TOO_WARM,
        "--for=5m",
        "--clear-when=$body.ok = true",
        "--severity=critical",
    ];
    room.rule("create", &options).await;
    room.rule("update", &["--when", "$body.t > 9"]).await;
    let updated = json!(["", "$body.t > 9", "5m", "$body.ok = true", "critical"]);
    assert_eq!(fields().await, updated);
    let read = get(&path).await;
    owner(1)
        .call::<Value>(Method::PUT, &path, Some(&read))
        .await
        .unwrap();

    for (body, code) in [
        (json!({"silentFor": "15m"}), ErrorCode::GenericConflict),
        (
            json!({"silentFor": "", "targetCondition": ""}),
            ErrorCode::ArgumentInvalid,
        ),
        (
            json!({"silentFor": "15m", "raiseWhen": TOO_WARM}),
            ErrorCode::ArgumentInvalid,
        ),
        (
            json!({"silentFor": "15m", "for": "1m"}),
            ErrorCode::ArgumentInvalid,
        ),
        (
            json!({"raiseWhen": TOO_WARM, "for": "5"}),
            ErrorCode::ArgumentInvalid,
        ),
        (
            json!({"raiseWhen": TOO_WARM, "severity": "fatal"}),
            ErrorCode::ArgumentInvalid,
        ),
        (
            json!({"raiseWhen": TOO_WARM, "dryRun": true}),
            ErrorCode::ArgumentInvalid,
        ),
        (
            json!({"raiseWhen": "$body.t >"}),
            ErrorCode::ArgumentInvalid,
        ),
    ] {
        let request = owner(1).authorized(Method::PUT, &path).json(&body);
        refused(&body.to_string(), request, code).await;
    }
    room.rule("update", &["--for", "1m", "--dry-run"]).await;
    assert_eq!(fields().await, updated);

    room.rule("update", &["--clear-when", ""]).await;
    assert_eq!(
        fields().await,
        json!(["", "$body.t > 9", "5m", null, "critical"])
    );
    let (_, warned) = room
        .rule("create", &["--replace", "--when", TOO_WARM])
        .await;
    assert!(
        warned.contains("removed --for 5m") && warned.contains("--severity critical"),
        "{warned}"
    );
    assert_eq!(fields().await, json!(["", TOO_WARM, null, null, "warning"]));
    room.rule("delete", &[]).await;

    println!("a rule on silence keeps its severity, and is checked when it is saved");
    let options = [
        "--replace",
        "--silent-for=1h",
        "--severity=critical",
        "--where",
        "tags.knd = 'room'",
    ];
    // A busy hub may leave the check out.
    let checked = until("the warning", WAIT_TIMEOUT, async || {
        let (_, warned) = room.rule("create", &options).await;
        warned
            .contains("no device matches")
            .then_some(())
            .ok_or(warned)
    });
    checked.await.unwrap();
    let silence = json!({"silentFor": "2h", "targetCondition": "tags.knd = 'room'"});
    owner(1)
        .call::<Value>(Method::PUT, &path, Some(&silence))
        .await
        .unwrap();
    assert_eq!(fields().await, json!(["2h", null, null, null, "critical"]));
    room.rule("delete", &[]).await;
}
