//! Requests with bearer tokens from an issuer that this process serves on a loopback port.

use std::io::{BufRead as _, BufReader, Write as _};
use std::sync::Arc;

use anyhow::anyhow;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures::future::BoxFuture;
use reqwest::Method;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use roost_harness::{ServiceClient, from_now};
use roost_model::x509::tls_provider;
use rustls::pki_types::PrivateKeyDer;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::json;
use tokio::net::TcpListener;
use tokio::task::block_in_place;

use crate::neighbours::https::Https;
use crate::neighbours::node::{Node, TIMEOUT};
use crate::neighbours::request::{Request, Size};

const NAME: &str = "neighbours";
const ISSUER_PATH: &str = "/admin/issuers/neighbours";
/// The number of entries in the `groups` claim that makes a token about 16 KiB long.
const GROUPS: usize = 305;
/// The number of requests that are timed together to compare two kinds of token.
const READS: usize = 1_000;

/// An issuer that the hub trusts. Executing it as a [`Request`] reads a twin with a new token, which the hub has not
/// cached.
#[derive(Debug)]
pub(super) struct Issuer {
    client: ServiceClient,
    url: String,
    key: EcdsaKeyPair,
    groups: usize,
    delete: Https,
}

/// Reads of a twin, all with the same token.
#[derive(Debug)]
pub(super) struct Reads {
    client: ServiceClient,
    authorization: String,
    count: usize,
    cleanup: Vec<Https>,
}

pub(super) async fn issuer(node: &Node, size: Size) -> anyhow::Result<Issuer> {
    node.device(NAME).await?;
    let pkcs8 = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?.serialize_der();
    let key = EcdsaKeyPair::from_pkcs8(
        &ECDSA_P256_SHA256_FIXED_SIGNING,
        &pkcs8,
        &SystemRandom::new(),
    );
    let key = key.map_err(|error| anyhow!("invalid signing key: {error}"))?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("https://{}", listener.local_addr()?);
    let (x, y) = key.public_key().as_ref()[1..].split_at(32);
    // One document is both the provider's metadata and its key set.
    let document = json!({"issuer": url, "jwks_uri": format!("{url}/keys"),
        "keys": [{"kty": "EC", "crv": "P-256", "alg": "ES256", "use": "sig", "kid": NAME,
            "x": URL_SAFE_NO_PAD.encode(x), "y": URL_SAFE_NO_PAD.encode(y)}]});
    let (ca, tls) = server_tls()?;
    let register = Https::new(node, Method::PUT, ISSUER_PATH)
        .json(&json!({"url": url, "audience": NAME, "caCertificate": ca}));
    tokio::select! {
        biased;
        registered = register.send() => registered?,
        failed = serve(listener, tls, document.to_string()) => failed?,
    }
    let grant = json!({"role": "reader", "issuer": NAME, "subject": NAME});
    Https::new(node, Method::POST, "/admin/roles")
        .json(&grant)
        .send()
        .await?;
    Ok(Issuer {
        client: node.owner.clone(),
        url,
        key,
        groups: size.of(GROUPS),
        delete: Https::new(node, Method::DELETE, ISSUER_PATH),
    })
}

pub(super) async fn sas_reads(node: &Node, size: Size) -> anyhow::Result<Reads> {
    node.device(NAME).await?;
    Ok(Reads {
        client: node.owner.clone(),
        authorization: node.owner.token(&[], from_now(TIMEOUT * 12)),
        count: size.of(READS),
        cleanup: Vec::new(),
    })
}

pub(super) async fn jwt_reads(node: &Node, size: Size) -> anyhow::Result<Reads> {
    let issuer = issuer(node, Size::Tenth).await?;
    Ok(Reads {
        client: node.owner.clone(),
        authorization: issuer.authorization()?,
        count: size.of(READS),
        cleanup: vec![issuer.delete],
    })
}

/// Returns the certificate of a new CA in PEM, and the configuration of a server that it has certified.
fn server_tls() -> anyhow::Result<(String, Arc<ServerConfig>)> {
    let mut ca = rcgen::CertificateParams::default();
    ca.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    ca.distinguished_name.push(rcgen::DnType::CommonName, NAME);
    let ca_key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let pem = ca.self_signed(&ca_key)?.pem();
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let leaf = rcgen::CertificateParams::new(["127.0.0.1".to_owned()])?
        .signed_by(&key, &rcgen::Issuer::new(ca, ca_key))?;
    let config = ServerConfig::builder_with_provider(Arc::new(tls_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(
            vec![leaf.der().clone()],
            PrivateKeyDer::Pkcs8(key.serialize_der().into()),
        )?;
    Ok((pem, Arc::new(config)))
}

/// Responds to every request with `document`.
async fn serve(
    listener: TcpListener,
    tls: Arc<ServerConfig>,
    document: String,
) -> anyhow::Result<()> {
    let response = format!(
        "HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{document}",
        document.len()
    );
    loop {
        let socket = listener.accept().await?.0.into_std()?;
        socket.set_nonblocking(false)?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        let mut stream = StreamOwned::new(ServerConnection::new(Arc::clone(&tls))?, socket);
        block_in_place(|| -> std::io::Result<()> {
            for line in BufReader::new(&mut stream).lines() {
                if line?.is_empty() {
                    break;
                }
            }
            stream.write_all(response.as_bytes())?;
            stream.conn.send_close_notify();
            stream.flush()
        })?;
    }
}

async fn read_twin(client: &ServiceClient, authorization: &str) -> anyhow::Result<()> {
    let request = client.request(Method::GET, &format!("/twins/{NAME}"));
    let response = request
        .header("authorization", authorization)
        .send()
        .await?;
    response.error_for_status()?.bytes().await?;
    Ok(())
}

impl Issuer {
    /// Returns the value of `Authorization` with a new token.
    fn authorization(&self) -> anyhow::Result<String> {
        let groups = Vec::from_iter((0..self.groups).map(|number| format!("{number:036}")));
        let claims = json!({"iss": self.url, "aud": NAME, "sub": NAME, "groups": groups,
            "exp": from_now(TIMEOUT * 12).0 / 1000, "jti": rand::random::<u64>().to_string()});
        let parts = [json!({"alg": "ES256", "kid": NAME}), claims];
        let signed = parts
            .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
            .join(".");
        let signature = self.key.sign(&SystemRandom::new(), signed.as_bytes());
        let signature = signature.map_err(|_| anyhow!("cannot sign a token"))?;
        Ok(format!(
            "Bearer {signed}.{}",
            URL_SAFE_NO_PAD.encode(signature)
        ))
    }
}

impl Request for Issuer {
    fn execute(&mut self) -> BoxFuture<'_, anyhow::Result<()>> {
        Box::pin(async { read_twin(&self.client, &self.authorization()?).await })
    }

    fn clean_up(&mut self) -> BoxFuture<'_, anyhow::Result<()>> {
        Box::pin(self.delete.send())
    }
}

impl Request for Reads {
    fn execute(&mut self) -> BoxFuture<'_, anyhow::Result<()>> {
        Box::pin(async {
            for _ in 0..self.count {
                read_twin(&self.client, &self.authorization).await?;
            }
            Ok(())
        })
    }

    fn clean_up(&mut self) -> BoxFuture<'_, anyhow::Result<()>> {
        Box::pin(Https::send_all(&self.cleanup))
    }
}
