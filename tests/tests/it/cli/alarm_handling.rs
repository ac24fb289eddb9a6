//! Sensors, notes, mutes and the fleet's table. The hub is not shared, because `--all` and a restore affect all of it.

use reqwest::Method;
use roost_harness::until;
use serde_json::{Value, json};

use super::path_in;
use crate::fixture::{TestCluster, TestDevice, WAIT_TIMEOUT};

pub(super) struct Site {
    pub(super) hub: TestCluster,
    pub(super) gateway: TestDevice,
    pub(super) room: TestDevice,
}

#[tokio::test]
async fn the_alarms_of_sensors_are_handled_and_survive_a_restore() {
    let mut site = Site::start("alarm-handling").await;
    Box::pin(site.raise_per_sensor()).await;
    Box::pin(site.refuse_bad_input()).await;
    Box::pin(site.show_fleet()).await;
    Box::pin(site.acknowledge_and_clear()).await;
    Box::pin(site.mute_and_restore()).await;
    Box::pin(site.change_rule()).await;
    Box::pin(site.load_shown_documents()).await;
}

impl Site {
    pub(super) async fn start(name: &str) -> Self {
        let hub = TestCluster::start(name, 1, &[]).await;
        let (gateway, room) = (hub.device("gateway").await, hub.device("room").await);
        Self { hub, gateway, room }
    }

    async fn raise_per_sensor(&self) {
        println!("a reading from before the rule raises an alarm on request");
        self.send(&self.room, json!({"id": "r", "t": 30, "=A1": "@SUM(A1)"}))
            .await;
        self.run("alarm rule create warm --when $body.t>8 --per $body.id")
            .await;
        self.until_shown("alarm rule show warm", r#""meetingDevices": 1"#)
            .await;
        assert_eq!(
            self.run("alarm raise warm").await,
            "raised alarms for 1 device\n"
        );

        println!("a normal sensor does not clear the alarms of the others");
        for (id, t) in [("a", 20), ("c", 3), ("b", 9)] {
            self.send(&self.gateway, json!({"id": id, "t": t})).await;
        }
        self.until_open("alarm list", &["a", "b", "r"]).await;
        self.until_open("alarm list --severity critical", &[]).await;

        let broken = self.hub.device("broken").await;
        self.send(&broken, json!({"id": "x", "t": "ERR"})).await;
        self.until_shown("alarm unjudged warm", "wrongType").await;
    }

    async fn refuse_bad_input(&self) {
        let long_note = format!("alarm ack --all --note {}", "x".repeat(501));
        for (line, cause) in [
            (long_note.as_str(), "at most 500 bytes"),
            ("alarm clear", "required"),
            ("alarm clear --all --rule=", "--rule is empty"),
            ("alarm clear gateway broken", "broken has no open alarm"),
            ("alarm clear gateway --sensor c", "no open alarm"),
            ("alarm note --all", "--note"),
            ("alarm mute gateway", "required"),
            ("alarm mute gateway --for 31d", "must end in the future"),
            (
                "alarm mute gateway --until 2020-01-01",
                "must end in the future",
            ),
            ("alarm mute --rule wram --for 1h", "there is no alarm rule"),
            ("alarm unmute 99", "there is no mute"),
            ("alarm rule update warm --per .id", "use single quotes"),
            ("fleet --where tags.site=", "invalid condition"),
        ] {
            let error = self.try_run(line).await.unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
        self.until_open("alarm list --unacknowledged", &["a", "b", "r"])
            .await;
        assert_eq!(self.json("alarm mutes").await, json!([]));

        println!("a mistyped sensor causes a warning, unlike one that may merely have no alarm");
        let warning = "no open alarm or measurement has the sensor A, did you mean a?";
        for (sensor, warnings) in [("A", json!([warning])), ("z", Value::Null)] {
            let mute = self
                .json(&format!("alarm mute gateway --sensor {sensor} --for 1h"))
                .await;
            assert_eq!(mute["warnings"], warnings);
            self.run(&format!("alarm unmute {}", mute["id"])).await;
        }
    }

    async fn show_fleet(&self) {
        self.until_shown("fleet", "30 (").await;
        for (options, expected) in [
            ("--sort t", "gateway room broken"),
            ("--sort t --descending", "room gateway broken"),
            ("--sort alarms --alarms", "room gateway"),
            ("--where deviceId='room'", "room"),
        ] {
            for length in ["--all", "--max 10"] {
                let rows = self.json(&format!("fleet {options} {length}")).await;
                assert_eq!(
                    column(&rows, "deviceId").join(" "),
                    expected,
                    "{options} {length}"
                );
            }
        }
        let csv = self.run("fleet --csv --field =A1").await;
        assert!(csv.contains(",'=A1,'=A1 (time)\n"), "{csv}");
        let csv = self.run("fleet --csv").await;
        assert!(csv.contains(",'@SUM(A1),"), "{csv}");
    }

    async fn acknowledge_and_clear(&self) {
        assert_eq!(
            self.run("alarm ack gateway --rule warm").await,
            "acknowledged 2 alarms\n"
        );
        self.until_open("alarm list --unacknowledged", &["r"]).await;
        assert_eq!(
            self.json("alarm note --all --note <b>ice</b>").await["done"],
            3
        );
        self.until_shown("alarm list", "<b>ice</b>").await;
        self.run("alarm clear room --note replaced").await;
        self.until_open("alarm list", &["a", "b"]).await;
        let past = self.json("alarm history").await;
        assert_eq!(column(&past, "clearedBy"), ["policy iothubowner"]);
        assert_eq!(
            column(&past[0]["notes"], "text"),
            ["<b>ice</b>", "replaced"]
        );
    }

    async fn mute_and_restore(&mut self) {
        println!("an alarm of a muted sensor is listed, but has no event");
        let mute = self.json("alarm mute gateway --sensor c --for 1h").await;
        self.send(&self.gateway, json!({"id": "c", "t": 25})).await;
        self.until_open("alarm list", &["a", "b", "c"]).await;
        for action in [
            "raise existing alarms",
            "acknowledge alarms",
            "add note to alarms",
            "clear alarms",
            "mute alarms",
        ] {
            self.until_shown("events --category=Administrative --since=1h", action)
                .await;
        }

        println!("notes, acknowledgements and the mute survive a restore");
        let before = self.hub.call(Method::GET, "/alarms", None).await;
        let [backup, config] =
            ["hub.backup", "node-1.toml"].map(|name| path_in(self.hub.folder(), name));
        self.hub
            .operator(1)
            .run(&["backup", &backup])
            .await
            .unwrap();
        self.hub.kill(1);
        std::fs::remove_dir_all(self.hub.folder().join("node-1")).unwrap();
        let restore = ["restore", &backup, "--config", &config];
        self.hub.operator(1).run_locally(&restore).await.unwrap();
        self.hub.start_node(1);
        self.hub.until_ready().await;
        assert_eq!(self.hub.call(Method::GET, "/alarms", None).await, before);
        assert_eq!(self.json("alarm mutes").await[0], mute);
        assert_eq!(self.raised_events().await, 2);

        println!("the event follows when the last mute expires");
        self.run("alarm mute --rule warm --for 2s").await;
        self.run(&format!("alarm unmute {}", mute["id"])).await;
        let announced = until("the third event", WAIT_TIMEOUT, || async {
            let count = self.raised_events().await;
            (count == 3).then_some(()).ok_or(count)
        });
        announced.await.unwrap();
    }

    async fn change_rule(&self) {
        println!("a new condition keeps the alarms that still meet it");
        self.run("alarm rule update warm --when $body.t>15").await;
        self.until_open("alarm list", &["a", "c"]).await;
        self.until_open("alarm list --unacknowledged", &["c"]).await;
        assert_eq!(self.json("alarm rule show warm").await["per"], "$body.id");
        let replaced = self
            .json("alarm rule create warm --replace --when $body.t>15")
            .await;
        assert_eq!(replaced["per"], Value::Null);
    }

    async fn load_shown_documents(&self) {
        let file = path_in(self.hub.folder(), "shown.json");
        let save = async |line: &str| {
            let shown = self.json(line).await;
            std::fs::write(&file, shown.to_string()).unwrap();
            shown
        };
        println!("a rule is copied, and an option overrides the file");
        self.run("alarm rule update warm --for 5m --per $body.id")
            .await;
        let shown = save("alarm rule show warm").await;
        let copy = self
            .json(&format!("alarm rule create copy --file {file} --for 6m"))
            .await;
        assert_eq!(
            [&copy["raiseWhen"], &copy["per"]],
            [&shown["raiseWhen"], &shown["per"]]
        );
        assert_eq!(copy["for"], "6m");

        println!("a configuration is copied with its condition");
        self.run(r#"configuration create base --where * --priority 3 --content {"a":1}"#)
            .await;
        let shown = save("configuration show base").await;
        let copy = self
            .json(&format!("configuration create copy --file {file}"))
            .await;
        for field in ["targetCondition", "priority", "content"] {
            assert_eq!(copy[field], shown[field]);
        }
        let error = self
            .try_run(r#"configuration create all --content {"a":1}"#)
            .await;
        assert!(error.unwrap_err().to_string().contains("--where"));

        println!("the hub's settings are loaded again");
        let shown = save("hub show").await;
        self.run("hub set limits.max_twin_depth=12").await;
        self.run(&format!("hub set --file {file}")).await;
        assert_eq!(self.json("hub show").await, shown);

        println!("the dry run of a routing changes nothing");
        let routing =
            json!({"endpoints": {"http": [{"name": "hook", "url": "https://127.0.0.1:1/"}]}});
        std::fs::write(&file, routing.to_string()).unwrap();
        let text = self.run(&format!("route import {file} --dry-run")).await;
        assert!(text.contains("would create endpoint hook"), "{text}");
        assert!(!self.run("route export").await.contains("hook"));
        assert_eq!(self.json("enrichment list").await, json!([]));
    }

    pub(super) async fn send(&self, device: &TestDevice, body: Value) {
        let request = device.post(&self.hub.owner()).body(body.to_string());
        request.send().await.unwrap().error_for_status().unwrap();
    }

    pub(super) async fn try_run(&self, line: &str) -> anyhow::Result<String> {
        let words = Vec::from_iter(line.split(' '));
        self.hub.operator(1).run(&words).await
    }

    pub(super) async fn run(&self, line: &str) -> String {
        self.try_run(line).await.unwrap()
    }

    pub(super) async fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.run(&format!("{line} --json")).await).unwrap()
    }

    pub(super) async fn until_shown(&self, line: &str, part: &str) {
        let poll = || async move {
            let shown = self.run(line).await;
            shown.contains(part).then_some(()).ok_or(shown)
        };
        until(part, WAIT_TIMEOUT, poll).await.unwrap();
    }

    /// Waits until a command lists exactly the alarms of these sensors, in any order.
    async fn until_open(&self, line: &str, sensors: &[&str]) {
        let poll = || async move {
            let alarms = self.json(line).await;
            let mut listed = column(&alarms, "sensor");
            listed.sort_unstable();
            (listed == sensors).then_some(()).ok_or(alarms)
        };
        until(line, WAIT_TIMEOUT, poll).await.unwrap();
    }

    /// Counts the gateway's `alarmRaised` events.
    async fn raised_events(&self) -> usize {
        let events = self
            .hub
            .owner()
            .events(self.gateway.partition, 0)
            .await
            .unwrap();
        events
            .iter()
            .filter(|event| event.property("opType") == Some("alarmRaised"))
            .map(|event| serde_json::from_slice::<Value>(&event.body().unwrap()).unwrap())
            .filter(|body| body["deviceId"] == "gateway")
            .count()
    }
}

fn column(rows: &Value, name: &str) -> Vec<String> {
    let rows = rows.as_array().unwrap().iter();
    Vec::from_iter(rows.map(|row| row[name].as_str().unwrap().to_owned()))
}
