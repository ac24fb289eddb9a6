//! The Azure CLI with its extension `azure-iot`, where `ROOST_AZ` names an `az` that has both. It takes more than 700 MB
//! and two seconds for every command, so nothing here installs it.

use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, bail};
use serde_json::{Value, json};
use tokio::process::{Child, Command};

use crate::fixture::{FEEDBACK, TestDevice, file};

struct AzureCli(PathBuf);

impl AzureCli {
    fn from_environment() -> Self {
        let program = std::env::var_os("ROOST_AZ");
        Self(
            program
                .expect("ROOST_AZ must name an az with the extension azure-iot")
                .into(),
        )
    }

    /// A command for the shared hub, which is known by its connection string alone.
    fn command(&self, words: &str, values: &[&str]) -> Command {
        let mut command = Command::new(&self.0);
        let login = ["--login", &file().connection_strings.iothubowner];
        command
            .args(words.split(' '))
            .args(values)
            .args(login)
            // HTTPS reads its trusted CAs from the first variable, AMQP and MQTT from the second.
            .env("REQUESTS_CA_BUNDLE", &file().ca)
            .env("SSL_CERT_FILE", &file().ca)
            .env("AZURE_CORE_COLLECT_TELEMETRY", "no")
            .env("AZURE_CORE_ONLY_SHOW_ERRORS", "yes")
            .stdin(Stdio::null())
            .kill_on_drop(true);
        command
    }

    /// Runs a command and returns its output if it succeeds.
    async fn text(&self, words: &str, values: &[&str]) -> anyhow::Result<String> {
        let output = self.command(words, values).output().await;
        let output = output.with_context(|| self.0.display().to_string())?;
        if !output.status.success() {
            bail!("az {words}: {}", String::from_utf8_lossy(&output.stderr));
        }
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Like [`Self::text`], but parses the output as JSON. Empty output is null.
    async fn json(&self, words: &str, values: &[&str]) -> anyhow::Result<Value> {
        let text = self.text(words, values).await?;
        if text.trim().is_empty() {
            return Ok(Value::Null);
        }
        serde_json::from_str(&text).with_context(|| text)
    }

    /// A device that sends a message every second and answers every direct method.
    fn simulate(&self, device: &str) -> Child {
        let answer = ["--mrc", "201", "--mrp", r#"{"done":true}"#];
        let device = ["-d", device, "--msg-count", "300", "--msg-interval", "1"];
        let mut command = self.command("iot device simulate", &[&device[..], &answer].concat());
        let command = command.stdout(Stdio::null()).stderr(Stdio::null());
        command.spawn().expect("az can be started")
    }
}

#[tokio::test]
#[ignore = "needs ROOST_AZ: an az with the extension azure-iot"]
async fn the_azure_cli_manages_the_registry_and_twins() {
    let az = AzureCli::from_environment();
    let gateway = "az-gateway";
    let leaf = "az-leaf";
    let create = "iot hub device-identity create";
    az.json(create, &["-d", gateway, "--edge-enabled"])
        .await
        .unwrap();
    let made = az.json(create, &["-d", leaf]).await.unwrap();
    assert_eq!(made["authentication"]["type"], "sas");
    let parent = ["-d", leaf, "--parent-device-id", gateway];
    let set = az.json("iot hub device-identity parent set", &parent);
    set.await.unwrap();
    let list = "iot hub device-identity children list";
    let children = az.json(list, &["-d", gateway]).await.unwrap();
    assert_eq!(children, json!([leaf]));

    // The CLI lists Edge devices twice when renewing all keys.
    let renew = ["-n", "any", "-d", gateway, gateway, "--kt", "secondary"];
    let renewed = az.json("iot hub device-identity renew-key", &renew);
    let renewed = renewed.await.unwrap();
    assert_eq!(renewed["rotatedKeys"][0]["id"], gateway, "{renewed}");

    let twin = ["-d", leaf, "--tags", r#"{"site":"az"}"#, "--desired"];
    let twin = [&twin[..], &[r#"{"interval":10}"#]].concat();
    let updated = az.json("iot hub device-twin update", &twin).await.unwrap();
    assert_eq!(updated["properties"]["desired"]["interval"], 10);
    let query = ["-q", "SELECT deviceId FROM devices WHERE tags.site = 'az'"];
    let found = az.json("iot hub query", &query).await.unwrap();
    assert_eq!(found, json!([{ "deviceId": leaf }]));
}

#[tokio::test]
#[ignore = "needs ROOST_AZ: an az with the extension azure-iot"]
async fn the_azure_cli_acts_as_back_end_and_device() {
    let az = AzureCli::from_environment();
    let _alone = FEEDBACK.lock().await;
    let device = TestDevice::create("az-device").await;
    let id = device.id.as_str();
    let mut simulated = az.simulate(id);
    let call = ["-d", id, "--method-name", "reboot", "--method-payload"];
    let call = [&call[..], &[r#"{"delay":1}"#]].concat();
    let answer = az.json("iot hub invoke-device-method", &call);
    let expected = json!({ "status": 201, "payload": { "done": true } });
    assert_eq!(answer.await.unwrap(), expected);
    let watch = ["-d", id, "--message-count", "1", "--timeout", "5", "-y"];
    let told = az.text("iot hub monitor-events", &watch).await.unwrap();
    assert!(told.contains("\"origin\": \"az-device\""), "{told}");
    simulated.kill().await.unwrap();

    let send = ["-d", id, "--data", "heat", "--ack", "full", "--mid", "az-1"];
    az.json("iot device c2d-message send", &send).await.unwrap();
    let receive = ["-d", id, "--complete"];
    let received = az.json("iot device c2d-message receive", &receive);
    assert_eq!(received.await.unwrap()["data"], "heat");
    let wait = ["-d", id, "--wait-on-msg", "az-1", "-y"];
    let told = az.text("iot hub monitor-feedback", &wait).await.unwrap();
    assert!(told.contains("statusCode: Success"), "{told}");
}

#[tokio::test]
#[ignore = "needs ROOST_AZ: an az with the extension azure-iot"]
async fn the_azure_cli_sends_over_https() {
    let az = AzureCli::from_environment();
    let device = TestDevice::create("az-https").await;
    let send = ["-d", device.id.as_str(), "--protocol", "http"];
    let send = [&send[..], &["--msg-count", "1", "--msg-interval", "1"]].concat();
    az.json("iot device simulate", &send).await.unwrap();
    let events = device.wait_for_events(1).await;
    let body = String::from_utf8(events[0].body().unwrap()).unwrap();
    assert!(body.contains("Ping from Az CLI"), "{body}");
}
