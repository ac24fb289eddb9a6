//! A device that authenticates with a certificate chain.

use std::sync::Arc;

use futures::future::BoxFuture;
use rcgen::{CertificateParams, KeyPair};
use reqwest::Method;
use roost_model::limits::MAX_CHAIN_CERTIFICATES;
use roost_model::x509::thumbprints;
use roost_mqtt::client::{Client, ConnectOptions};
use rustls::client::Resumption;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use serde_json::json;

use crate::neighbours::https::Https;
use crate::neighbours::node::Node;
use crate::neighbours::request::{Request, Size};

const DEVICE: &str = "longest-chain";
/// The number of host names per certificate, which makes each certificate about 6 KB. Ten such certificates approach
/// the TLS size limit.
const NAMES: usize = 95;

/// A request that opens and closes an MQTT connection.
#[derive(Debug)]
pub(super) struct Connect(ConnectOptions);

pub(super) async fn connect(node: &Node, size: Size) -> anyhow::Result<Connect> {
    let (leaf, key) = certificate()?;
    let [thumbprint, _] = thumbprints(&leaf);
    let mut chain = vec![leaf];
    while chain.len() < size.of(MAX_CHAIN_CERTIFICATES) {
        chain.push(certificate()?.0);
    }
    let device = json!([{ "id": DEVICE, "importMode": "createOrUpdate",
        "authentication": { "type": "selfSigned",
            "x509Thumbprint": { "primaryThumbprint": thumbprint } } }]);
    let create = Https::new(node, Method::POST, "/devices").json(&device);
    create.send().await?;

    let mut config = (*node.trust.config()).clone();
    let key = config
        .crypto_provider()
        .key_provider
        .load_private_key(key)?;
    let resolver = SingleCertAndKey::from(CertifiedKey::new(chain, key));
    config.client_auth_cert_resolver = Arc::new(resolver);
    // A resumed session presents no certificates.
    config.resumption = Resumption::disabled();
    Ok(Connect(node.certificate_options(DEVICE, config)?))
}

/// Returns a self-signed certificate and its key.
fn certificate() -> anyhow::Result<(CertificateDer<'static>, PrivateKeyDer<'static>)> {
    let names = (0..NAMES).map(|number| format!("{number:0>50}.example"));
    let params = CertificateParams::new(names.collect::<Vec<_>>())?;
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let certificate = params.self_signed(&key)?.der().clone();
    let key = PrivatePkcs8KeyDer::from(key.serialize_der());
    Ok((certificate, PrivateKeyDer::Pkcs8(key)))
}

impl Request for Connect {
    fn execute(&mut self) -> BoxFuture<'_, anyhow::Result<()>> {
        Box::pin(async {
            let client = Client::connect(self.0.clone()).await?;
            client.disconnect().await;
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests {
    use roost_model::limits::MAX_CHAIN_BYTES;

    use super::*;

    #[test]
    fn a_chain_is_close_to_the_size_limit() {
        let chain = certificate().unwrap().0.len() * MAX_CHAIN_CERTIFICATES;
        assert!(
            (MAX_CHAIN_BYTES / 10 * 9..MAX_CHAIN_BYTES).contains(&chain),
            "{chain}"
        );
    }
}
