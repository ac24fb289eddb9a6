//! The requests that `roost dev` makes as the owner of its hub.

use reqwest::Method;
use roost::output::reasons;
use serde_json::json;

use crate::dev::{DevError, Manifest};
use crate::service::{Credential, ServiceClient, Target};

pub(super) fn client(manifest: &Manifest) -> anyhow::Result<ServiceClient> {
    Ok(ServiceClient::new(&target(manifest)?)?)
}

pub(super) fn target(manifest: &Manifest) -> anyhow::Result<Target> {
    let addresses = manifest.nodes.iter().map(|node| node.address.to_string());
    Ok(Target {
        credential: Credential::Key(manifest.connection_strings.iothubowner.parse()?),
        ca: Some(manifest.ca.clone()),
        hosts: addresses.collect(),
        is_development: true,
    })
}

/// Returns whether this site refuses the hub's clients, because it is not the primary.
pub(super) async fn is_at_standby(manifest: &Manifest) -> bool {
    let Ok(client) = client(manifest) else {
        return false;
    };
    let Err(error) = client.at_primary(None).whoami().await else {
        return false;
    };
    matches!(error.refusal(), Some(refusal) if refusal.is_at_standby())
}

/// Turns on the hub's setting `mqtt.plaintext`, without which the hub refuses devices that connect without TLS.
pub(super) async fn allow_plaintext(manifest: &Manifest) -> Result<(), DevError> {
    let change = async {
        let setting = json!({"mqtt": {"plaintext": true}});
        let client = client(manifest)?;
        client
            .send_json(Method::PATCH, &["admin", "hub"], &setting)
            .await?;
        anyhow::Ok(())
    };
    change
        .await
        .map_err(|error| DevError::Plaintext(reasons(&error)))
}

/// Makes download links use the host of the connection strings, because the hub's name is usually not in DNS.
pub(super) async fn set_link_host(manifest: &Manifest) -> anyhow::Result<()> {
    let setting = json!({"jobs": {"link_host": manifest.hostname}});
    client(manifest)?
        .send_json(Method::PATCH, &["admin", "hub"], &setting)
        .await?;
    Ok(())
}
