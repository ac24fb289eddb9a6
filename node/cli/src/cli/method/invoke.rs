//! `roost method invoke`

use std::time::{Duration, Instant};

use anyhow::ensure;
use clap::Args;
use reqwest::Method;
use roost::output::{Paint, json, outln, pretty_json};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use crate::cli::duration;
use crate::cli::identity::IdentityArgs;
use crate::cli::input;
use crate::service::{ServiceClient, TargetArgs};

const EXAMPLES: &str = "\
Examples:
  roost method invoke thermostat-1 reboot
  roost method invoke thermostat-1 setInterval --payload '{\"seconds\": 10}'
  roost method invoke gateway --module filter reset --connect-timeout 1m
  echo '[1, 2]' | roost method invoke thermostat-1 calibrate --payload -

A device is called at most once. The exit code is 1 when it is not online within the connect timeout
or does not answer within the response timeout; whatever status the device answers with is printed.
With --fail, the exit code is also 1 when that status is 400 or higher.";

/// The lowest status that is a failure, as in rollouts.
const MIN_FAILURE_STATUS: i32 = 400;

/// Invoke a direct method on a device, and print its response
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct InvokeArgs {
    #[command(flatten)]
    identity: IdentityArgs,

    /// The method's name
    method: String,

    /// JSON for the device, or a file with it; `-` is standard input. A string needs its own quotes: '"text"'. Without
    /// it the device gets an empty body
    #[arg(long, value_name = "JSON")]
    payload: Option<String>,

    /// How long to wait for a device that is not online, up to 5m, in whole seconds
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "0s")]
    connect_timeout: Duration,

    /// How long the device may take to answer, 5s to 5m, in whole seconds
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "30s")]
    response_timeout: Duration,

    /// Exit with code 1 if the device answers with a status of 400 or higher
    #[arg(long)]
    fail: bool,

    /// Print the response as JSON
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Request<'a> {
    method_name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    payload: Option<&'a RawValue>,
    connect_timeout_in_seconds: u64,
    response_timeout_in_seconds: u64,
}

#[derive(Debug, Deserialize, Serialize)]
struct MethodResponse {
    status: i32,
    payload: Box<RawValue>,
}

impl InvokeArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let payload = self.payload.as_deref();
        let payload = payload.map(|text| input::json("the payload", text));
        let payload = payload.transpose()?;
        let request = Request {
            method_name: &self.method,
            payload: payload.as_deref(),
            connect_timeout_in_seconds: self.connect_timeout.as_secs(),
            response_timeout_in_seconds: self.response_timeout.as_secs(),
        };
        let identity = self.identity.identity();
        let path = self.identity.twin_path(&["methods"]);
        let started = Instant::now();
        let timeout = self.connect_timeout + self.response_timeout + Duration::from_secs(15);
        let response = client
            .send_json_within(Method::POST, &path, &request, timeout)
            .await?;
        let response: MethodResponse = response.json().await?;
        if self.json {
            outln!("{}", json(&response)?);
        } else {
            let paint = Paint::stdout();
            let elapsed_ms = started.elapsed().as_millis();
            outln!(
                "{} answered {} after {elapsed_ms} ms",
                identity,
                paint.strong(&response.status)
            );
            let payload: serde_json::Value = serde_json::from_str(response.payload.get())?;
            if !payload.is_null() {
                outln!("{}", pretty_json(&payload)?);
            }
        }
        ensure!(
            !self.fail || response.status < MIN_FAILURE_STATUS,
            "the method failed with status {}",
            response.status
        );
        Ok(())
    }
}
