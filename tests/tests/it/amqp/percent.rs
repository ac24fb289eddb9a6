//! Ids with a percent sign: `x%3Ay` and `x:y` are different devices with every SDK.

use crate::fixture::{file, node};
use crate::sdk::{node_js, python};

#[tokio::test]
async fn a_node_js_device_is_identified_by_its_literal_id() {
    let arguments = [
        ("owner", file().connection_strings.iothubowner.clone()),
        ("host", node(1).address.to_string()),
        ("prefix", "percent-npm".to_owned()),
    ];
    let arguments = arguments
        .each_ref()
        .map(|(name, value)| (*name, value.as_str()));
    node_js::run("amqp_percent.js", &arguments).await.unwrap();
}

#[tokio::test]
async fn a_message_of_the_pypi_service_sdk_goes_to_the_device_that_it_names() {
    let arguments = [
        "--owner".to_owned(),
        file().connection_strings.iothubowner.clone(),
        "--prefix".into(),
        "percent-pypi".into(),
    ];
    let output = python::run("amqp_percent.py", &arguments).await.unwrap();
    assert_eq!(output.trim(), "ok");
}
