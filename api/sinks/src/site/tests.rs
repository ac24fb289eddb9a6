use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt as _;
use roost_model::routing::Secret;
use roost_model::x509::tls_provider;
use rustls::ServerConfig;
use rustls_pki_types::PrivatePkcs8KeyDer;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::*;

const TOKEN: &str = "valid";

/// Starts a site with a self-signed certificate for `name`, and returns a call to it.
async fn site(name: &str) -> SiteCall {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
    let params = rcgen::CertificateParams::new([name.to_owned()]).unwrap();
    let certificate = params.self_signed(&key).unwrap();
    let provider = Arc::new(tls_provider());
    let key = PrivatePkcs8KeyDer::from(key.serialize_der());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], key.into())
        .unwrap();
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(acceptor.clone(), stream));
        }
    });
    SiteCall {
        hub: name.parse().unwrap(),
        address,
        ca: Some(certificate.pem()),
        token: Secret::new(TOKEN),
        body: Bytes::new(),
        needs_new_connection: false,
    }
}

/// Answers one request with a chunk that holds its SNI and its `Host`.
async fn serve(acceptor: TlsAcceptor, stream: TcpStream) -> io::Result<()> {
    let stream = acceptor.accept(stream).await?;
    let sni = stream.get_ref().1.server_name().unwrap_or("-").to_owned();
    let mut stream = BufReader::new(stream);
    let mut head = String::new();
    while stream.read_line(&mut head).await? > "\r\n".len() {}
    let header = |prefix: &str| head.lines().find_map(|line| line.strip_prefix(prefix));
    let (status, body) = if header("authorization: ") == Some(TOKEN) {
        let chunk = format!("{sni} {}", header("host: ").unwrap());
        let length = (chunk.len() as u32).to_le_bytes();
        (200, [&length[..], chunk.as_bytes(), &[0; 4][..]].concat())
    } else {
        let error = r#"{"Message":"ErrorCode:IotHubUnauthorized;wrong key"}"#;
        (401, error.as_bytes().to_vec())
    };
    let length = body.len();
    let head =
        format!("HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n");
    stream
        .write_all(&[head.into_bytes(), body].concat())
        .await?;
    stream.shutdown().await
}

async fn send(call: &SiteCall) -> Result<Vec<Bytes>, SiteFailure> {
    let clients = SiteClients::default();
    Ok(clients.call(call).await?.try_collect().await.unwrap())
}

#[tokio::test]
async fn a_site_is_dialed_at_its_address_under_the_name_of_the_hub() {
    for (name, expected) in [
        ("hub.invalid", "hub.invalid hub.invalid"),
        ("localhost", "localhost localhost"),
        ("127.0.0.9", "- 127.0.0.9"),
    ] {
        assert_eq!(send(&site(name).await).await.unwrap(), [expected]);
    }
}

#[tokio::test]
async fn a_certificate_for_the_address_or_of_another_issuer_is_refused() {
    for hub in ["hub.invalid", "127.0.0.9"] {
        let mut call = site("127.0.0.1").await;
        call.hub = hub.parse().unwrap();
        let error = send(&call).await.unwrap_err().reason;
        assert!(error.contains("not valid for name"), "{error}");
    }
    let mut call = site("hub.invalid").await;
    call.ca = site("hub.invalid").await.ca;
    let failure = send(&call).await.unwrap_err();
    assert!(failure.is_refusal);
    assert!(failure.reason.contains("unknown issuer"), "{failure:?}");
}

#[tokio::test]
async fn a_refused_token_is_reported_with_the_status_and_the_message() {
    let mut call = site("hub.invalid").await;
    call.token = Secret::new("revoked");
    let failure = send(&call).await.unwrap_err();
    assert!(failure.is_unauthorized && failure.is_refusal);
    let reason = failure.reason;
    assert!(
        reason.starts_with("401 Unauthorized: wrong key"),
        "{reason}"
    );
}

#[tokio::test]
async fn a_closed_port_is_reported_with_its_address() {
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let mut call = site("hub.invalid").await;
    call.address = closed.local_addr().unwrap().to_string();
    let error = send(&call).await.unwrap_err().reason;
    let expected = format!("cannot connect to {}: Connection refused", call.address);
    assert!(error.starts_with(&expected), "{error}");
}

#[tokio::test]
async fn clients_are_reused_and_their_number_is_bounded() {
    let clients = SiteClients::default();
    let mut call = site("hub.invalid").await;
    for number in 1..=MAX_CLIENTS + 1 {
        call.hub = format!("hub-{number}.invalid").parse().unwrap();
        clients.client(&call).unwrap();
        clients.client(&call).unwrap();
        assert_eq!(clients.0.lock().unwrap().len(), number.min(MAX_CLIENTS));
    }
}
