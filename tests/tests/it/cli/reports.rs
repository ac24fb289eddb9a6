//! Reports across partitions, and after a restore into more of them.

use reqwest::Method;
use serde_json::{Value, json};

use super::alarm_handling::Site;
use super::path_in;

/// Midnight before 1 January 2026 in Berlin.
const NEW_YEAR: u64 = 1_767_222_000;
const BY_MONTH: &str = "report kwh --aggregate increase,count --by site --step 1month --from 2026-01-01 --to 2026-03-01 --time-zone Europe/Berlin";
const EXPECTED: &str = "\
time,site,increase (kWh),count,sensors,resets,complete
2026-01-01T00:00:00+01:00,,46.5,31,1,0,true
2026-01-01T00:00:00+01:00,'=north,232.5,155,5,0,true
2026-02-01T00:00:00+01:00,,42.0,28,1,0,true
2026-02-01T00:00:00+01:00,'=north,210.0,140,5,0,true
";

/// Has six meters send two months, partly twice and out of order, and defines the measurement.
async fn send_readings(site: &Site) {
    let days = (0..=60).map(|day: u32| json!({"ts": NEW_YEAR + u64::from(day) * 86_400, "kwh": 1000.0 + f64::from(day) * 1.5}));
    let days = Vec::from_iter(days);
    for number in 0..6 {
        let meter = site.hub.device(&format!("meter-{number}")).await;
        if number > 0 {
            site.run(&format!(
                r#"twin update meter-{number} --tags {{"site":"=north"}}"#
            ))
            .await;
        }
        for batch in [&days[30..], &days[..40], &days[..5]] {
            site.send(&meter, json!({"readings": batch})).await;
        }
    }
    site.run("measurement set kwh --unit kWh").await;
}

/// Replaces the hub's data by a backup that is taken with these options.
async fn restore(site: &mut Site, options: &str, partitions: &str) {
    let backup = path_in(site.hub.folder(), &format!("{partitions}.backup"));
    let config = path_in(site.hub.folder(), "node-1.toml");
    site.run(format!("backup {backup} {options}").trim_end())
        .await;
    site.hub.kill(1);
    std::fs::remove_dir_all(site.hub.folder().join("node-1")).unwrap();
    let restore = [
        "restore",
        &backup,
        "--config",
        &config,
        "--partitions",
        partitions,
    ];
    site.hub.operator(1).run_locally(&restore).await.unwrap();
    site.hub.start_node(1);
    site.hub.until_ready().await;
}

#[tokio::test]
async fn a_monthly_report_counts_each_reading_once_also_after_a_restore() {
    let mut site = Site::start("reports").await;
    send_readings(&site).await;
    assert_eq!(site.run(&format!("{BY_MONTH} --csv")).await, EXPECTED);
    let sheet = site
        .run(&format!("{BY_MONTH} --spreadsheet --decimal-comma"))
        .await;
    assert!(sheet.contains(";'=north;232,5;"), "{sheet}");
    let selected = site
        .json(&format!("{BY_MONTH} --where tags.site='=north'"))
        .await;
    assert_eq!(selected["rows"].as_array().unwrap().len(), 2);

    println!("a device's steps and its export agree with the report");
    let month = "telemetry meter-0 --measurement kwh --from 2026-01-01 --to 2026-02-01 --time-zone Europe/Berlin --csv";
    assert_eq!(site.run(month).await.lines().count(), 1 + 31);
    let last = site
        .run(&format!("{month} --step 1month --aggregate last"))
        .await;
    assert!(
        last.ends_with(",2026-01-01T00:00:00+01:00,1045.0\n"),
        "{last}"
    );

    for (options, cause) in [
        (
            "--step 1s --from 2026-01-01 --aggregate increase",
            "at most 100000 rows",
        ),
        ("--time-zone Europe/Berln", "Europe/Berln"),
        ("--from 2026-02-01 --to 2026-01-01", "not be after"),
        ("--where tags.site=", "invalid condition"),
    ] {
        let error = site
            .try_run(&format!("report kwh {options}"))
            .await
            .unwrap_err()
            .to_string();
        assert!(error.contains(cause), "{error}");
    }

    restore(&mut site, "", "8").await;
    assert_eq!(site.run(&format!("{BY_MONTH} --csv")).await, EXPECTED);

    println!("a deleted device's readings are left out, with a warning");
    site.run("device delete meter-0 --yes").await;
    let report = site.json(BY_MONTH).await;
    assert_eq!(report["rows"].as_array().unwrap().len(), 2);
    assert_eq!(report["rows"][0]["complete"], false);
    assert!(
        report["warnings"].to_string().contains("deleted devices"),
        "{report}"
    );
}

#[tokio::test]
async fn a_kept_measurement_outlives_its_events_and_restores_into_more_partitions() {
    let mut site = Site::start("summaries").await;
    send_readings(&site).await;
    let report = format!("{BY_MONTH} --csv");

    println!(
        "keeping begins with the stored events, also those that a restore has left in other partitions"
    );
    restore(&mut site, "", "8").await;
    let saved = site.run("measurement set kwh --keep 10years").await;
    assert!(saved.contains("in steps of 5m"), "{saved}");
    assert_eq!(site.run(&report).await, EXPECTED);
    site.until_shown("measurement list", "2025-12-31  0 seconds")
        .await;

    println!("the summaries move with their devices, and need no events");
    restore(&mut site, "--no-events", "12").await;
    assert_eq!(site.run("telemetry meter-0 --json").await, "");
    assert_eq!(site.run(&report).await, EXPECTED);
    let single = "/devices/meter-0/readings?measurement=kwh&from=2026-01-01";
    let page: Value = site
        .hub
        .owner()
        .call(Method::GET, single, None)
        .await
        .unwrap();
    assert!(
        page["warnings"].to_string().contains("single readings"),
        "{page}"
    );
    let everything = site.json("report kwh --aggregate count").await;
    assert_eq!(everything["rows"][0]["count"], 6 * 61, "{everything}");
    let twice = site
        .json(&format!("{BY_MONTH} --device meter-0 --device meter-0"))
        .await;
    assert_eq!(twice["rows"][0]["count"], 31);

    for (options, cause) in [
        ("set kwh --keep 1year", "--force"),
        ("set kwh --keep off", "all its summaries"),
        ("set kwh --scale 2", "its summaries"),
        ("set kwh --keep 10years --keep-step 1h", "cannot change"),
        ("set kwh --keep 11years", "10years"),
        ("set kwh --keep 1h --dry-run", "1day"),
        ("delete kwh", "--force"),
    ] {
        let error = site
            .try_run(&format!("measurement {options}"))
            .await
            .unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
    }
    site.run(r#"measurement set kwh --file {"unit":"kWh","sources":[{"path":"readings[*].kwh","time":"ts"}]}"#).await;
    assert_eq!(site.run(&report).await, EXPECTED);

    println!("a deleted device leaves the rows incomplete until it is forgotten");
    site.run("device delete meter-0 --yes").await;
    assert_eq!(site.json(BY_MONTH).await["rows"][0]["complete"], false);
    let erased = site.run("measurement forget kwh --device meter-0").await;
    assert_eq!(erased, "erased 61 summaries of meter-0\n");
    assert_eq!(site.json(BY_MONTH).await["rows"][0]["complete"], true);

    println!("keeping it again does not bring back the deleted summaries");
    site.run("measurement set kwh --keep off --force").await;
    site.run("measurement set kwh --keep 10years").await;
    assert_eq!(site.json(BY_MONTH).await["rows"], json!([]));
}
