//! Measurements in the table, in histories and in rules. The hub is not shared, because a preview samples all its devices.

use reqwest::Method;
use serde_json::{Value, json};

use super::alarm_handling::Site;

#[tokio::test]
async fn a_measurement_serves_the_table_the_history_and_rules() {
    let site = Site::start("measurements").await;
    for round in 0..2 {
        for (probe, value) in [("=top", 12), ("bottom", 3)] {
            site.send(
                &site.gateway,
                json!({"probe": probe, "temperature": value + round}),
            )
            .await;
        }
    }
    site.send(
        &site.room,
        json!({"env": {"Temperature": "5.25"}, "tempF": 41}),
    )
    .await;
    Box::pin(warn_of_plain_fields(&site)).await;
    Box::pin(define_and_read(&site)).await;
    Box::pin(refuse_bad_definitions(&site)).await;
    Box::pin(raise_and_delete(&site)).await;
}

async fn warnings(site: &Site, condition: &str) -> String {
    let rule = json!({"raiseWhen": condition});
    let found: Value = site
        .hub
        .owner()
        .call(Method::PUT, "/alarms/rules/warm?dryRun=true", Some(&rule))
        .await
        .unwrap();
    found["warnings"].to_string()
}

async fn warn_of_plain_fields(site: &Site) {
    let found = warnings(site, "$body.temperature > 8").await;
    assert!(
        found.contains("several values of probe") && found.contains("env.Temperature of room"),
        "{found}"
    );
    assert_eq!(warnings(site, "$body.tempF > 50").await, "null");
}

async fn define_and_read(site: &Site) {
    let printed = site
        .run("measurement set temperature --unit °C --decimals 1 --max 125 --sensor probe")
        .await;
    assert!(
        printed.contains("2 of 2 sampled devices")
            && printed.contains(r#"{"path":"tempF","name":"tempF"}"#),
        "{printed}"
    );
    let table = site
        .run("fleet --measurement temperature --sort temperature --descending")
        .await;
    let rows = Vec::from_iter(
        table
            .lines()
            .skip(1)
            .map(|line| Vec::from_iter(line.split_whitespace().take(2)).join(" ")),
    );
    assert_eq!(rows, ["gateway =top", "room -", "gateway bottom"]);
    assert!(table.contains("13.0 °C"), "{table}");

    let csv = site
        .run("telemetry gateway room --measurement temperature --csv")
        .await;
    assert_eq!(csv.lines().count(), 6, "{csv}");
    assert!(
        csv.starts_with("deviceId,sensor,time,value\ngateway,'=top,") && csv.ends_with(",5.25\n"),
        "{csv}"
    );
    let steps = site
        .run("telemetry gateway --measurement temperature --step 366d --csv")
        .await;
    assert!(steps.ends_with(",3.5,3.0,4.0,2\n"), "{steps}");
}

async fn refuse_bad_definitions(site: &Site) {
    let before = site.run("measurement show temperature").await;
    for (line, cause) in [
        (
            "measurement set temperature --min 200",
            "min must not be greater",
        ),
        (
            r#"measurement set temperature --file {"sources":[]}"#,
            "needs sources",
        ),
        (
            r#"measurement set temperature --file {"sources":[{"pth":"t"}]}"#,
            "pth",
        ),
        ("measurement set pressure", "no sampled device"),
        ("measurement set a/b", "the name of a measurement"),
        (
            "fleet --measurement temprature",
            "did you mean temperature?",
        ),
        (
            "telemetry room --measurement temprature",
            "did you mean temperature?",
        ),
    ] {
        let error = site.try_run(line).await.unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
    assert_eq!(site.run("measurement show temperature").await, before);
}

async fn raise_and_delete(site: &Site) {
    assert!(
        warnings(site, "measurement('temperature') > 800")
            .await
            .contains("at most 125")
    );
    assert_eq!(
        warnings(site, "measurement('temperature') > 8").await,
        "null"
    );
    site.run("alarm rule create warm --when measurement('temperature')>5 --raise-existing")
        .await;
    site.until_shown("fleet --measurement temperature --alarms --csv", "room")
        .await;
    let alarms = site
        .run("fleet --measurement temperature --alarms --csv")
        .await;
    assert!(
        alarms.contains("=top") && !alarms.contains("bottom"),
        "{alarms}"
    );

    site.run("alarm mute gateway --rule warm --sensor bottom --for 1h")
        .await;
    for (prefix, count) in [("gate", 1), ("x", 0)] {
        let path = format!("/alarms?devicePrefix={prefix}");
        let page: Value = site
            .hub
            .owner()
            .call(Method::GET, &path, None)
            .await
            .unwrap();
        assert_eq!(page["total"], count);
    }

    Box::pin(change_while_in_use(site)).await;
    let error = site
        .try_run("measurement delete temperature --yes")
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains("first: alarm rule warm"), "{error}");
    site.run("alarm rule delete warm --yes").await;
    site.run("measurement delete temperature --yes").await;
    assert_eq!(site.json("measurement list").await, json!([]));
}

async fn change_while_in_use(site: &Site) {
    let before = site.run("measurement show temperature").await;
    for (options, cause) in [
        ("--unit K", "--relabel"),
        ("--scale 0.1", "--force"),
        ("--max 20", "--force"),
    ] {
        let error = site
            .try_run(&format!("measurement set temperature {options}"))
            .await
            .unwrap_err()
            .to_string();
        assert!(
            error.contains(cause) && error.contains("alarm rule warm"),
            "{error}"
        );
    }
    assert_eq!(site.run("measurement show temperature").await, before);
    site.run("measurement set temperature --max 200 --decimals 2")
        .await;
    site.run("measurement set temperature --unit degC --relabel")
        .await;
    assert_eq!(site.json("alarm list").await[0]["unit"], "°C");
    site.run("measurement set temperature --scale 0.1 --force")
        .await;
    site.until_shown("alarm history --json", "measurementChanged")
        .await;
}
