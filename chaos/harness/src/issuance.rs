//! Devices that obtain certificates and lose them again. The `mixed` scenario and the simulation run the same steps.
//!
//! ```text
//!  enroll ─► renew ─► both certificates connect ─► end them ─► neither connects nor renews, at any node, ever again
//! ```

use std::time::Duration;

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rcgen::{CertificateParams, DnType, KeyPair};
use roost_model::x509::certificate_to_pem;
use roost_model::{CertificateFacts, SymmetricKey};

/// The name of the issuing CA, which the caller creates.
pub const CA: &str = "chaos";
const NODES: u64 = 3;
const MAX_ATTEMPTS: u64 = 600;
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// A request about one device.
#[derive(Debug, Clone)]
pub enum Request {
    /// Creates its individual enrollment, with `key` as both its keys, or replaces it if `replaces`.
    PutEnrollment {
        key: SymmetricKey,
        replaces: bool,
    },
    /// Sends `csr` over EST, with this value of `Authorization`.
    Enroll {
        authorization: String,
        csr: String,
    },
    /// Sends `csr` over EST, with this client certificate.
    Renew {
        held: Certificate,
        csr: String,
    },
    Connect(Certificate),
    Revoke,
    Delete,
    /// Creates it with CA authentication.
    Create,
}

#[derive(Debug, Clone)]
pub struct Certificate {
    pub der: Vec<u8>,
    key_pem: String,
}

/// A cluster of three nodes.
#[expect(
    async_fn_in_trait,
    reason = "callers know the implementation, and so whether its futures are `Send`"
)]
pub trait Hub {
    /// Sends a request once, and returns the HTTP status and the body, or `None` if the node does not respond.
    async fn send(&mut self, node: u64, device: &str, request: Request) -> Option<(u16, String)>;

    async fn sleep(&mut self, duration: Duration);
}

/// The client, with the certificates whose end the hub has acknowledged.
#[derive(Debug)]
pub struct Workload<H> {
    pub hub: H,
    requests: u64,
    ended: Vec<(String, Certificate)>,
}

impl<H: Hub> Workload<H> {
    pub fn new(hub: H) -> Self {
        Self {
            hub,
            requests: 0,
            ended: Vec::new(),
        }
    }

    /// Runs the steps for a new device. Three consecutive numbers cover all ways to end a certificate.
    pub async fn run_device(&mut self, number: u64) -> anyhow::Result<()> {
        let device = &format!("certified-{number}");
        let first = self.enroll(device, [1; 32].into()).await?;
        let held = first.clone();
        let second = self
            .obtain(device, |csr| Request::Renew { held, csr })
            .await?;
        for held in [&first, &second] {
            self.expect(device, Request::Connect(held.clone()), &[200])
                .await?;
        }
        match number % 3 {
            0 => {
                self.expect(device, Request::Delete, &[204, 404]).await?;
                self.expect(device, Request::Create, &[200, 409]).await?;
            }
            1 => drop(self.expect(device, Request::Revoke, &[204]).await?),
            _ => {
                let successor = self.enroll(device, [2; 32].into()).await?;
                self.expect(device, Request::Connect(successor), &[200])
                    .await?;
            }
        }
        for held in [first, second] {
            self.check_ended(device, &held, NODES).await?;
            self.ended.push((device.clone(), held));
        }
        Ok(())
    }

    /// Checks again that no ended certificate is accepted.
    pub async fn audit(&mut self) -> anyhow::Result<()> {
        for (device, held) in std::mem::take(&mut self.ended) {
            self.check_ended(&device, &held, 1).await?;
        }
        Ok(())
    }

    async fn check_ended(
        &mut self,
        device: &str,
        held: &Certificate,
        nodes: u64,
    ) -> anyhow::Result<()> {
        let renewal = Request::Renew {
            held: held.clone(),
            csr: csr(
                device,
                &KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?,
            )?,
        };
        for request in [Request::Connect(held.clone()), renewal] {
            for _ in 0..nodes {
                // A deletion whose response was lost may have removed the device again.
                let refused = self.expect(device, request.clone(), &[401, 404]).await;
                refused.context("an ended certificate was not refused")?;
            }
        }
        Ok(())
    }

    async fn enroll(&mut self, device: &str, key: SymmetricKey) -> anyhow::Result<Certificate> {
        let password = format!("{device}:{}", key.to_base64());
        let authorization = format!("Basic {}", STANDARD.encode(password));
        for (replaces, statuses) in [(false, &[200, 409][..]), (true, &[200])] {
            let key = key.clone();
            self.expect(device, Request::PutEnrollment { key, replaces }, statuses)
                .await?;
        }
        self.obtain(device, |csr| Request::Enroll { authorization, csr })
            .await
    }

    async fn obtain(
        &mut self,
        device: &str,
        request: impl FnOnce(String) -> Request,
    ) -> anyhow::Result<Certificate> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let bundle = self
            .expect(device, request(csr(device, &key)?), &[200])
            .await?;
        let bundle = STANDARD.decode(bundle)?;
        // Only the empty set of signers, of two bytes, follows the one certificate.
        let end = bundle.len().saturating_sub(2);
        let mut candidates = (0..end).map(|start| &bundle[start..end]);
        let der = candidates.find(|der| CertificateFacts::read(der).is_ok());
        Ok(Certificate {
            der: der.context("the response has no certificate")?.to_vec(),
            key_pem: key.serialize_pem(),
        })
    }

    /// Sends a request to the nodes in turn until one serves it. Fails unless it responds with one of `statuses`.
    async fn expect(
        &mut self,
        device: &str,
        request: Request,
        statuses: &[u16],
    ) -> anyhow::Result<String> {
        for _ in 0..MAX_ATTEMPTS {
            self.requests += 1;
            let node = self.requests % NODES + 1;
            let response = self.hub.send(node, device, request.clone()).await;
            if let Some((status, body)) = response.filter(|(status, _)| *status != 503) {
                ensure!(
                    statuses.contains(&status),
                    "{device}: node {node} responds to {request:?} with {status} {body}"
                );
                return Ok(body);
            }
            self.hub.sleep(RETRY_DELAY).await;
        }
        anyhow::bail!("{device}: no node serves {request:?}")
    }
}

impl Certificate {
    /// Returns the certificate and its private key.
    pub fn to_pem(&self) -> String {
        certificate_to_pem(&self.der) + &self.key_pem
    }
}

/// Returns the document of [`Request::PutEnrollment`].
pub fn enrollment(key: &SymmetricKey) -> serde_json::Value {
    let keys = serde_json::json!({"primaryKey": key.to_base64(), "secondaryKey": key.to_base64()});
    serde_json::json!({"attestation": {"symmetricKey": keys}, "certificateAuthorityName": CA})
}

fn csr(device: &str, key: &KeyPair) -> anyhow::Result<String> {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, device);
    Ok(STANDARD.encode(params.serialize_request(key)?.der()))
}
