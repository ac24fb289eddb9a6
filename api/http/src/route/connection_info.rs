//! `/admin/connection-info`: what a device needs to connect.

use roost_admin::ConnectionInfo;
use roost_model::CertificateFacts;
use roost_model::x509::{certificate_to_pem, is_within_authority};
use roost_service::prelude::*;

use crate::call::Call;
use crate::respond::{self, HandlerResult};

/// Returns the ports, the CA that devices must trust, and whether the hub has a CA for their certificates.
/// Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/connection-info", operation_id = "getConnectionInfo",
    params(("host" = Option<String>, Query, description = "The name that devices dial; the hub's name when absent")),
    responses((status = 200, body = ConnectionInfo), (status = 503))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let (configuration, _) = call.hub().configuration()?;
    let requested = call.query.get("host")?.unwrap_or_default();
    let host = configuration
        .hosts()
        .find(|host| host.as_str().eq_ignore_ascii_case(requested))
        .unwrap_or(&configuration.name);
    let admin = &call.state().admin;
    let tls = call.edge().server_tls();
    let last = tls.and_then(|tls| tls.last_certificate(host.as_str()));
    let cas = call.hub().authorities();

    let info = ConnectionInfo {
        host: host.to_string(),
        ports: admin.client_ports(),
        ca_certificate: last
            .and_then(|last| root(&last, admin.cluster_cas()).map(certificate_to_pem)),
        device_cas: cas.len(),
        verified_device_cas: cas.iter().filter(|ca| ca.verified).count(),
    };
    respond::document(&info)
}

/// Returns the last certificate of a chain if it is self-signed, or else the one of `known` that signed it.
fn root<'a>(last: &'a [u8], known: &'a [Vec<u8>]) -> Option<&'a [u8]> {
    if CertificateFacts::read(last).is_ok_and(|facts| facts.subject == facts.issuer) {
        return Some(last);
    }
    let mut known = known.iter().map(Vec::as_slice);
    known.find(|ca| is_within_authority(last, ca))
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
    use roost_model::x509::certificate_from;

    use super::*;

    /// Returns a CA's certificate, and a server certificate that it has signed.
    fn ca_and_server(name: &str) -> (Vec<u8>, Vec<u8>) {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let ca = params.self_signed(&key).unwrap();
        let server = CertificateParams::new(["hub.example".to_owned()]).unwrap();
        let server = server.signed_by(
            &KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap(),
            &Issuer::new(params, key),
        );
        (ca.der().to_vec(), server.unwrap().der().to_vec())
    }

    #[test]
    fn only_the_ca_that_signed_the_chain_is_offered() {
        let (ca, server) = ca_and_server("cluster");
        let (other_ca, other_server) = ca_and_server("other");
        let known = [other_ca.clone(), ca.clone()];
        assert_eq!(root(&server, &known), Some(ca.as_slice()));
        assert_eq!(root(&other_server, &known[1..]), None);
        assert_eq!(root(&other_ca, &[]), Some(other_ca.as_slice()));
        assert_eq!(certificate_from(certificate_to_pem(&ca).as_bytes()), Ok(ca));
    }
}
