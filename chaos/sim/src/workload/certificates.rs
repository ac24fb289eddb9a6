//! Two devices with certificates: one valid throughout the run, and one expired.

use anyhow::Context as _;
use roost_actors::{HubClient, IdentityDraft};
use roost_edge::{Credential, Departure};
use roost_model::x509::{certificates_from, thumbprints};
use roost_model::{Authentication, CertificateChain, DeviceId, Identity, Thumbprints, Timestamp};

use super::{Client, telemetry};

/// Each device's name, certificate and certificate expiry.
const DEVICES: [(&str, &[u8], Timestamp); 2] = [
    (
        "valid",
        include_bytes!("certificates/valid.pem"),
        Timestamp::from_secs(1_750_032_000),
    ),
    (
        "expired",
        include_bytes!("certificates/expired.pem"),
        Timestamp::from_secs(1_749_859_200),
    ),
];

/// Connects both devices repeatedly.
pub(super) async fn run(mut client: Client) {
    let hub = client.services.system.hub();
    while !client.is_stopping() {
        let (name, pem, expires_at) = *client.random.pick(&DEVICES);
        if let Ok((identity, credential)) = register(&hub, name, pem).await {
            let attached = telemetry::connect(&client, &identity, credential, expires_at).await;
            if let Some(session) = attached {
                session.detach(Departure::Clean).await;
            }
        }
        client.idle(2_000).await;
    }
}

/// Registers a device, unless that was done before.
async fn register(
    hub: &HubClient,
    name: &str,
    pem: &[u8],
) -> anyhow::Result<(Identity, Credential)> {
    let identity = Identity::device(DeviceId::parse(name)?);
    let chain = certificates_from(pem)?;
    let [sha1, _] = thumbprints(chain.first().context("the chain is empty")?);
    let expected = Thumbprints::parse(Some(&sha1), None)?;
    if hub.identity(&identity).await.is_err() {
        let draft = IdentityDraft {
            authentication: Some(Authentication::SelfSigned(expected)),
            ..IdentityDraft::new(identity.clone())
        };
        hub.create_identity(draft).await?;
    }
    let chain = CertificateChain::from_der(chain)?;
    Ok((identity, Credential::Certificate(chain)))
}
