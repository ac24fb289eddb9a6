//! Connection setup: the TLS version, the server certificate and its revocation list, and the PROXY protocol.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;
use std::sync::Arc;

use roost_harness::{DevNode, until};
use roost_model::x509::tls_provider;
use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::cipher_suite;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls::{ClientConfig, ClientConnection, RootCertStore};

use crate::fixture::{TestCluster, WAIT_TIMEOUT, cluster, file};

/// Returns the TLS configuration of a device without ECDSA support.
fn rsa_only() -> Arc<ClientConfig> {
    let authority = file().trust().unwrap();
    let mut roots = RootCertStore::empty();
    roots
        .add(CertificateDer::from_pem_slice(authority.as_bytes()).unwrap())
        .unwrap();
    let provider = CryptoProvider {
        cipher_suites: vec![cipher_suite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256],
        ..tls_provider()
    };
    let config = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    Arc::new(config)
}

fn ports(node: &DevNode) -> [u16; 3] {
    [node.mqtt, node.amqp, node.https]
}

fn handshake(node: &DevNode, port: u16) -> std::io::Result<()> {
    let mut socket = TcpStream::connect((node.address, port))?;
    let name = std::net::IpAddr::from(node.address).into();
    let mut tls = ClientConnection::new(rsa_only(), name).unwrap();
    while tls.is_handshaking() {
        tls.complete_io(&mut socket)?;
    }
    Ok(())
}

/// Connects with `openssl s_client`, and returns what it prints.
fn s_client(node: &DevNode, port: u16, options: &[&str]) -> String {
    let output = Command::new("openssl")
        .args([
            "s_client",
            "-connect",
            &format!("{}:{port}", node.address),
            "-CAfile",
        ])
        .arg(&file().ca)
        .args(options)
        .env_remove("http_proxy")
        .env_remove("HTTP_PROXY")
        .output()
        .unwrap();
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

/// Sends bytes and returns everything received until the connection closes.
fn exchange(node: &DevNode, port: u16, bytes: &[u8]) -> Vec<u8> {
    let mut socket = TcpStream::connect((node.address, port)).unwrap();
    // Below the hub's handshake timeout of 30 s, which closes connections too.
    socket
        .set_read_timeout(Some(WAIT_TIMEOUT.limit / 2))
        .unwrap();
    socket.write_all(bytes).unwrap();
    let mut response = Vec::new();
    let _ = socket.read_to_end(&mut response);
    response
}

#[tokio::test]
async fn rsa_only_devices_can_connect() {
    let node = &file().nodes[0];
    // The RSA key is generated after the cluster starts serving.
    let served = until("an RSA certificate", WAIT_TIMEOUT, async || {
        let mut ports = ports(node).into_iter();
        ports.try_for_each(|port| handshake(node, port))
    });
    served.await.unwrap();
}

#[tokio::test]
async fn an_unexpected_proxy_header_is_reported_with_the_setting_name() {
    let node = &file().nodes[0];
    for (number, port) in ports(node).into_iter().enumerate() {
        let response = exchange(node, port, b"PROXY TCP4 192.0.2.7 10.0.0.1 50000 8883\r\n");
        // A fatal alert of TLS.
        assert_eq!(
            response.get(..6),
            Some(&[21, 3, 3, 0, 2, 2][..]),
            "port {port}"
        );
        let logged = until("a line in the log", WAIT_TIMEOUT, async || {
            let log = cluster().node_log(node.id);
            let lines = log.lines().filter(|line| line.contains("`proxy.from`"));
            match lines.count() {
                count if count > number => Ok(()),
                count => Err(format!("{count} lines, after port {port}")),
            }
        });
        logged.await.unwrap();
    }
}

#[tokio::test]
async fn the_client_behind_a_load_balancer_is_logged() {
    let hub = TestCluster::start("balanced", 1, &[("PROXY__FROM", "127.0.0.1")]).await;
    let node = hub.node(1);
    for port in ports(&node) {
        let client = format!("192.0.2.7:{port}");
        let header = format!("PROXY TCP4 192.0.2.7 10.0.0.1 {port} 1\r\nGET / HTTP/1.1\r\n\r\n");
        exchange(&node, port, header.as_bytes());
        // A connection without the required PROXY header.
        exchange(&node, port, b"GET / HTTP/1.1\r\n\r\n");
        let logged = until("both lines in the log", WAIT_TIMEOUT, async || {
            let log = hub.log(1);
            let has = |words: [&str; 2]| {
                let mut lines = log.lines();
                lines.any(|line| words.iter().all(|word| line.contains(word)))
            };
            if has([&client, "without TLS"]) && has(["peer=127.0.0.1", "sent no PROXY header"]) {
                Ok(())
            } else {
                Err(log)
            }
        });
        logged.await.unwrap();
    }
}

#[test]
fn only_amqp_clients_without_a_server_name_are_held_to_tls_1_2() {
    let node = &file().nodes[0];
    for (port, options, expected) in [
        (node.amqp, &["-noservername"][..], "New, TLSv1.2"),
        (node.amqp, &["-noservername", "-tls1_3"], "New, TLSv1.3"),
        (node.amqp, &["-servername", "localhost"], "New, TLSv1.3"),
        (node.mqtt, &["-noservername"], "New, TLSv1.3"),
        (node.https, &["-noservername"], "New, TLSv1.3"),
    ] {
        let output = s_client(node, port, options);
        assert!(output.contains(expected), "{port} {options:?}: {output}");
    }
}

#[tokio::test]
async fn a_client_that_checks_revocation_accepts_both_server_certificates() {
    let node = &file().nodes[1];
    for cipher in [
        "ECDHE-ECDSA-AES128-GCM-SHA256",
        "ECDHE-RSA-AES128-GCM-SHA256",
    ] {
        let options = ["-crl_check", "-crl_download", "-tls1_2", "-cipher", cipher];
        // The RSA key is generated after the cluster starts serving.
        let accepted = until("a verified certificate", WAIT_TIMEOUT, async || {
            let output = s_client(node, node.mqtt, &options);
            let is_verified = output.contains(&format!("Cipher is {cipher}"))
                && output.contains("Verify return code: 0 (ok)");
            is_verified.then_some(()).ok_or(output)
        });
        accepted.await.unwrap();
    }
    for path in ["/crl/other.crl", "/devices"] {
        let request = format!("GET {path} HTTP/1.1\r\n\r\n");
        let response = exchange(node, node.https, request.as_bytes());
        assert!(!response.starts_with(b"HTTP"), "{path}");
    }
}
