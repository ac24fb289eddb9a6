//! Pasted connection strings and proxy settings.

use std::process::Output;

use super::command;
use crate::fixture::file;

async fn listed(variables: &[(&str, &str)]) -> Output {
    let mut command = command(&["device", "list", "--top", "1"]);
    command.envs(variables.iter().copied());
    command.output().await.unwrap()
}

#[tokio::test]
async fn a_pasted_connection_string_is_accepted() {
    let own = &file().connection_strings.iothubowner;
    for pasted in [
        format!("\"{own}\""),
        format!("{own}\r\n"),
        own.replace(';', "; "),
    ] {
        let output = listed(&[("ROOST_CONNECTION_STRING", &pasted)]).await;
        assert!(output.status.success(), "{pasted}: {output:?}");
    }
}

#[tokio::test]
async fn a_connection_string_error_is_reported_once() {
    let own = &file().connection_strings.iothubowner;
    let first = own.split(';').next().unwrap();
    let cut = own.strip_suffix('=').unwrap();
    for (pasted, expected) in [
        (first, "the shell truncates it at the first ;"),
        (cut, "a missing = at the end"),
        (&file().event_hub, "the Event Hubs-compatible endpoint"),
    ] {
        let output = listed(&[("ROOST_CONNECTION_STRING", pasted)]).await;
        let stderr = String::from_utf8(output.stderr).unwrap();
        assert_eq!(stderr.matches(expected).count(), 1, "{stderr}");
    }
}

#[tokio::test]
async fn a_local_hub_is_reached_without_the_proxy() {
    // Nothing listens there.
    let proxy = "http://127.0.10.9:9";
    let output = listed(&[("HTTPS_PROXY", proxy), ("ALL_PROXY", proxy)]).await;
    assert!(output.status.success(), "{output:?}");
}
