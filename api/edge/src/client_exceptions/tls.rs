//! Exceptions in the TLS handshake.

use crate::opening::DetectedProtocol;
use crate::proxy::Arrival;

/// Returns whether a client of the AMQP port gets TLS 1.2, although it may also offer 1.3.
///
/// Version 1 of the Java SDKs offers both if the application supplies the JVM's default `SSLContext`, but its
/// Proton-J 0.30 stalls after a TLS 1.3 handshake. It is recognized by the missing server name, as is any other client
/// that dials an IP address. A client that could not complete a TLS 1.2 handshake keeps 1.3.
///
/// Source: azure-iot-sdk-java at `abae2c8`. `AmqpsIotHubConnection.onConnectionBound` and
/// `AmqpConnectionHandler.onConnectionBound` start TLS without the peer's name.
pub fn needs_tls12(arrival: &Arrival) -> bool {
    matches!(
        arrival.opening,
        DetectedProtocol::Tls(hello) if hello.lacks_server_name && hello.can_use_tls12()
    )
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use roost_model::x509::tls_provider;
    use rustls::crypto::ring::cipher_suite;
    use rustls::version::TLS13;
    use rustls::{
        ALL_VERSIONS, ClientConfig, ClientConnection, RootCertStore, SupportedProtocolVersion,
    };

    use super::*;

    fn hello(
        host: &'static str,
        versions: &[&'static SupportedProtocolVersion],
        has_ecdsa: bool,
    ) -> Vec<u8> {
        let mut provider = tls_provider();
        if !has_ecdsa {
            provider.cipher_suites = vec![
                cipher_suite::TLS13_AES_128_GCM_SHA256,
                cipher_suite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
            ];
        }
        let config = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_protocol_versions(versions)
            .unwrap()
            .with_root_certificates(RootCertStore::empty())
            .with_no_client_auth();
        let mut client = ClientConnection::new(Arc::new(config), host.try_into().unwrap()).unwrap();
        let mut bytes = Vec::new();
        client.write_tls(&mut bytes).unwrap();
        bytes
    }

    #[test]
    fn only_a_client_without_a_server_name_that_can_use_tls12_gets_it() {
        let gets_tls12 = |bytes: &[u8]| {
            needs_tls12(&Arrival {
                client: "192.0.2.7:1".parse().unwrap(),
                opening: DetectedProtocol::read(bytes),
            })
        };
        let unnamed = hello("10.0.0.1", ALL_VERSIONS, true);
        assert!(gets_tls12(&unnamed));
        assert!(!gets_tls12(&unnamed[..unnamed.len() - 1]));
        assert!(!gets_tls12(&hello("hub.example", ALL_VERSIONS, true)));
        assert!(!gets_tls12(&hello("10.0.0.1", &[&TLS13], true)));
        assert!(!gets_tls12(&hello("10.0.0.1", ALL_VERSIONS, false)));
    }
}
