//! What finishing the upgrade changes about a hub's retention, standby, imports, routes and alarm rules.

use roost_admin::UpgradeChange;
use roost_edge::Edge;
use roost_model::Level;
use roost_model::routing::{EndpointType, TwinUse};
use roost_service::prelude::*;

use super::change;
use crate::error::ApiError;

pub(super) fn changes(hub: &Edge) -> Result<Vec<UpgradeChange>, ApiError> {
    let client = hub.client();
    let mut changes = Vec::new();
    let mut add = |applies: bool, subject: &str, text: &str| {
        changes.extend(applies.then(|| change(hub, subject, text)));
    };
    let retention = client.configuration()?.0.retention;
    add(
        retention.partition_size.bytes() == 0,
        "setting retention.partition_size",
        "4 GiB counts as unset, so events stay for retention.age whatever their size; set it again to keep a limit",
    );
    add(
        true,
        "setting retention.age",
        "older events stay while a route or kept session has not read them, until disks are nearly full; \
         retention.max_age sets a hard limit",
    );
    add(
        client.cluster_hub().site().peer.is_some(),
        "standby",
        "a primary whose nodes were all down waits for the other site, or for `roost standby confirm`; \
         node.standby_check_timeout has no effect",
    );
    add(
        true,
        "imports",
        "lines that enable a device or replace credentials need --force, and POST /admin/import merges the tags of CSV",
    );
    let routing = client.routing();
    let twins = match routing.routes().twin_use {
        TwinUse::Nothing => "routes",
        _ => "routes and twins",
    };
    for (_, kind, endpoint) in routing.routed_endpoints(Level::FLOOR) {
        let subject = format!("endpoint {}", endpoint.name);
        add(
            kind == EndpointType::Mqtt,
            &subject,
            "a message without a subscriber waits or becomes a dead letter, unless the URL has ?subscribers=optional",
        );
        add(
            kind == EndpointType::Postgresql,
            &subject,
            "a row that a trigger or view skips becomes a dead letter; `roost endpoint test` says whether its user needs SELECT",
        );
        let text = format!(
            "messages are routed by the {twins} of their arrival, so a later change applies to them only in a replay"
        );
        add(true, &subject, &text);
    }
    for (name, rule) in client.alarm_rules()? {
        let Some(value) = &rule.value else { continue };
        let (subject, options) = (format!("alarm rule {name}"), &rule.options);
        let is_on_measurement = value.trigger.raise_when.contains("measurement(");
        add(
            !options.tests_every_item && options.selects_items(rule.trigger()),
            &subject,
            "tests every item that its field selects, instead of the last",
        );
        add(
            rule.trigger().is_some() && options.per.is_empty() && !is_on_measurement,
            &subject,
            "only the topic, module or component that has raised a new alarm clears it, unless clearWhen names another",
        );
        add(
            rule.trigger().is_some() && (is_on_measurement || !options.time_from.is_empty()),
            &subject,
            "skips a reading whose sensor and own time it has judged before",
        );
    }
    Ok(changes)
}
