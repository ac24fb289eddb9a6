//! The fields of an identity that are printed only to a terminal, or with `--no-keys`.

use roost::output::value_text;
use roost_model::{EdgeScope, Identity};

use crate::service::{Device, ServiceClient};
use crate::style;

const MAX_CHILDREN: usize = 20;

/// Returns labels with their values, which are empty where a field does not apply.
pub(super) async fn read(
    client: &ServiceClient,
    identity: &Identity,
    device: &Device,
) -> Vec<(&'static str, String)> {
    let document = &device.document;
    let mut lines = vec![
        ("last message", style::time(device.text("lastMessageTime"))),
        ("managed by", value_text(&document["managedBy"])),
    ];
    if let Some(scope) = document["parentScopes"][0].as_str() {
        lines.push(match EdgeScope::parse(scope) {
            Ok(parent) => ("parent", parent.device.to_string()),
            Err(_) => ("scope", scope.to_owned()),
        });
    }
    if document["capabilities"]["iotEdge"] == true {
        lines.push(("IoT Edge", "yes".to_owned()));
        lines.push((
            "children",
            children(client, device.text("deviceScope")).await,
        ));
    } else if identity.module.is_none() {
        lines.push(("IoT Edge", "no".to_owned()));
    }
    let thumbprints = &document["authentication"]["x509Thumbprint"];
    lines.extend([
        ("thumbprint", value_text(&thumbprints["primaryThumbprint"])),
        (
            "2nd thumbprint",
            value_text(&thumbprints["secondaryThumbprint"]),
        ),
    ]);
    lines
}

/// Lists up to `MAX_CHILDREN` of a gateway's children. An error is returned as text, so that a caller without
/// permission to query still sees the other fields.
async fn children(client: &ServiceClient, scope: &str) -> String {
    let scope = scope.replace('\'', "''");
    let query =
        format!("SELECT deviceId FROM devices WHERE ARRAY_CONTAINS(parentScopes, '{scope}')");
    let mut names = Vec::new();
    let mut token = None::<String>;
    while names.len() <= MAX_CHILDREN {
        let page = match client
            .query(&query, MAX_CHILDREN + 1, token.as_deref())
            .await
        {
            Ok(page) => page,
            Err(error) => return format!("unknown: {error}"),
        };
        names.extend(page.rows.iter().map(|row| value_text(&row["deviceId"])));
        token = page.continuation;
        if token.is_none() {
            break;
        }
    }
    names.sort();
    match names.len() {
        0 => "none".to_owned(),
        1..=MAX_CHILDREN => names.join(", "),
        _ => format!("{} and more", names[..MAX_CHILDREN].join(", ")),
    }
}
