//! `roost endpoint test`

use anyhow::{bail, ensure};
use clap::Args;
use roost::output::{Paint, one_line, outln, pretty_json};
use roost_admin::{CheckOutcome, EndpointCheck, EndpointTestResult};

use crate::cli::whoami::print_field;
use crate::service::{Received, ServiceClient, TargetArgs, endpoint_named};

/// Check an endpoint's address, certificate, credentials, target and access; fails if one is wrong
///
/// The node that answers connects to the endpoint's server; `--via` chooses that node.
#[derive(Debug, Args)]
pub(super) struct TestArgs {
    /// The endpoint
    name: String,
    /// Also deliver one message, from the device `roost-endpoint-test`; the endpoint's readers will get it
    #[arg(long)]
    send: bool,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    target: TargetArgs,
}

impl TestArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let client = ServiceClient::new(&self.target.resolve()?)?;
        let mut routing = client.routing().await?;
        let name = endpoint_named(&mut routing, &self.name)?.name.clone();
        let result: Received<EndpointTestResult> = client.test_endpoint(&name, self.send).await?;
        if self.json {
            outln!("{}", pretty_json(&result)?);
        } else {
            print_field("node", &result.node.to_string());
            result.checks.iter().for_each(print_check);
        }
        let first = |outcome| result.checks.iter().find(|check| check.outcome == outcome);
        if let Some(failed) = first(CheckOutcome::Failed) {
            bail!("the endpoint {name} fails its test: {}", explain(failed));
        }
        ensure!(result.passed, "the endpoint {name} fails its test");
        if !self.json && first(CheckOutcome::Skipped).is_some() {
            outln!("\nA test message checks the rest: roost endpoint test {name} --send");
        }
        Ok(())
    }
}

fn print_check(check: &EndpointCheck) {
    let paint = Paint::stdout();
    let outcome = match check.outcome {
        CheckOutcome::Passed => paint.good("ok     "),
        CheckOutcome::Warning => paint.strong("warning"),
        CheckOutcome::Failed => paint.bad("failed "),
        _ => paint.faint("skipped"),
    };
    outln!("{:<10}{outcome}  {}", one_line(&check.step), explain(check));
}

/// Returns a check's detail, followed by the options to change unless it names them itself.
fn explain(check: &EndpointCheck) -> String {
    let options = Vec::from_iter(check.settings.iter().map(|field| option_of(field)));
    let detail = one_line(&check.detail);
    if options.is_empty() || detail.contains(&options[0]) {
        return detail.into_owned();
    }
    format!("{detail} (check {})", one_line(&options.join(", ")))
}

/// Returns the option of `roost endpoint update` that sets a field of the routing document.
fn option_of(field: &str) -> String {
    let name = match field {
        "connectionString" => "endpointConnectionString",
        "headers" => "header",
        "maxMessageSizeInBytes" => "maxMessageSize",
        other => other,
    };
    let mut option = String::from("--");
    for character in name.chars() {
        if character.is_ascii_uppercase() {
            option.push('-');
        }
        option.push(character.to_ascii_lowercase());
    }
    option
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_named_by_its_option() {
        for (field, option) in [
            ("url", "--url"),
            ("caCertificate", "--ca-certificate"),
            ("connectionString", "--endpoint-connection-string"),
            ("headers", "--header"),
            ("maxMessageSizeInBytes", "--max-message-size"),
        ] {
            assert_eq!(option_of(field), option);
        }
    }
}
